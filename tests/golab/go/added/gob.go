// Added to Go's package encoding/gob. Each message has a new encoder and a new decoder, which would
// describe the same types, read the descriptions, and compile how to decode them. That is a fourth
// of the time of a test with many requests.

package gob

import (
	"bytes"
	"internal/race"
	"io"
	"maps"
	"reflect"
)

// golabKnowledge belongs to all decoders that have read the same descriptions in the same order.
type golabKnowledge struct {
	types    map[typeId]*wireType
	engines  map[reflect.Type]map[typeId]**decEngine
	ignorers map[typeId]**decEngine
	// The last of these descriptions, and the number of its type.
	description []byte
	id          typeId
	// Whether the description has ended its message. gob then accepts it without its last bytes.
	isLast bool
	// What a decoder knows after one more description.
	next []*golabKnowledge
}

// A stream with more types than this gets its knowledge for itself.
const golabMostSharedTypes = 64

var (
	golabIgnorance  = golabNewKnowledge(map[typeId]*wireType{})
	golabWireEngine **decEngine
)

func init() {
	golabWireEngine, _ = NewDecoder(nil).getDecEnginePtr(tWireType, wireTypeUserInfo)
}

func golabNewKnowledge(types map[typeId]*wireType) *golabKnowledge {
	return &golabKnowledge{
		types:    types,
		engines:  map[reflect.Type]map[typeId]**decEngine{},
		ignorers: map[typeId]**decEngine{},
	}
}

func (dec *Decoder) golabKnow(known *golabKnowledge) {
	dec.golab = known
	dec.wireType, dec.decoderCache, dec.ignorerCache = known.types, known.engines, known.ignorers
}

// golabBegin is called for each new decoder. The race detector would report shared knowledge.
func (dec *Decoder) golabBegin() {
	if race.Enabled {
		dec.golabKnow(golabNewKnowledge(map[typeId]*wireType{}))
	} else {
		dec.golabKnow(golabIgnorance)
	}
}

// golabReadType reads the description of a type.
func (dec *Decoder) golabReadType(id typeId) {
	unread := dec.buf.Bytes()
	for _, known := range dec.golab.next {
		hasSameEnd := !known.isLast || len(unread) == len(known.description)
		if known.id == id && hasSameEnd && bytes.HasPrefix(unread, known.description) {
			dec.buf.Drop(len(known.description))
			dec.golabKnow(known)
			return
		}
	}
	wire := new(wireType)
	if dec.decodeValue(tWireType, reflect.ValueOf(wire)); dec.err != nil {
		return
	}
	known := golabNewKnowledge(maps.Clone(dec.wireType))
	known.types[id], known.isLast = wire, dec.buf.Len() == 0
	known.id, known.description = id, bytes.Clone(unread[:len(unread)-dec.buf.Len()])
	if len(known.types) <= golabMostSharedTypes {
		dec.golab.next = append(dec.golab.next, known)
	}
	dec.golabKnow(known)
}

// golabEndValue is called after each value. An error may have left an engine half compiled.
func (dec *Decoder) golabEndValue() {
	if dec.err != nil && dec.err != io.EOF {
		clear(dec.golab.engines)
		clear(dec.golab.ignorers)
	}
}

func golabIsWireType(id typeId, info *userTypeInfo) bool {
	return golabWireEngine != nil && id == tWireType && info.base == wireTypeUserInfo.base
}

// golabDescribe writes the description of a type.
func (enc *Encoder) golabDescribe(buffer *encBuffer, info *typeInfo) {
	if info.golabDescription != nil {
		buffer.Write(info.golabDescription)
		return
	}
	start := buffer.Len()
	enc.encode(buffer, reflect.ValueOf(info.wire), wireTypeUserInfo)
	if !race.Enabled && enc.err == nil {
		info.golabDescription = bytes.Clone(buffer.data[start:])
	}
}
