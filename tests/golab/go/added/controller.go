// Appended to the file with the controller's Clerk.Query, in the program of the sharded store.

package controller

// GolabSkipsQuery makes the next Query return the first configuration, without a call.
var GolabSkipsQuery bool

func golabSkipsQuery() bool {
	skips := GolabSkipsQuery
	GolabSkipsQuery = false
	return skips
}
