// Added to Go's package encoding/gob. Each message has a new decoder, which would first compile how
// to read descriptions of types. That is a fifth of the time of a test with many requests.

package gob

var golabWireEngine **decEngine

func init() {
	golabWireEngine, _ = NewDecoder(nil).getDecEnginePtr(tWireType, wireTypeUserInfo)
}

func golabIsWireType(id typeId, info *userTypeInfo) bool {
	return golabWireEngine != nil && id == tWireType && info.base == wireTypeUserInfo.base
}
