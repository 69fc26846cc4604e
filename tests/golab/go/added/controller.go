// Added to the controller's package, so that the driver can make clerks of the store without a
// controller: see skipClerks.

package controller

// GolabQueriesToSkip is the number of calls of Query that return the first configuration at once.
var GolabQueriesToSkip int

func golabSkipsQuery() bool {
	GolabQueriesToSkip--
	return GolabQueriesToSkip >= 0
}
