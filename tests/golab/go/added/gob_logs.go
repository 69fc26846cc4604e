// Added to Go's package encoding/gob. A solution encodes its whole log in each persist, so the CPU
// time of a test would grow with the square of its operations. This keeps the encoding of each
// element of a long slice, and uses it again for as long as the element's memory is the same.
//
// Strings and the values in interfaces are immutable, so the same address means the same contents.
// Copies of the elements keep those addresses from being used for something else.

package gob

import (
	"bytes"
	"internal/bytealg"
	"internal/race"
	"reflect"
	"slices"
	"strings"
	"unsafe"
)

const (
	golabShortestLog = 32
	// All servers of a test may be in one process.
	golabMostLogs = 48
	// An element with more pointers and slices than this, or with a cycle, isn't kept.
	golabMostRegions = 16
)

var (
	// The least recently used one is first.
	golabLogs []*golabLog
	// The types that were found in interfaces. A golabTypes has a bit for each.
	golabKnownTypes []reflect.Type
)

type golabTypes uint64

// golabLog is a slice that was encoded before.
type golabLog struct {
	copies  reflect.Value
	entries []golabEntry
	// The length of its latest encoding.
	size int
}

// golabEntry is what is known of one element.
type golabEntry struct {
	// It is nil until the element is encoded for the second time. Most slices are encoded only once.
	encoding []byte
	// The encoding is right only in a stream that has described these types.
	types   golabTypes
	regions []golabRegion
	wasSeen bool
}

// golabRegion is memory that an element points to, and that can change.
type golabRegion struct {
	now, before string
	copy        any
}

// golabEncodeLog encodes the elements of a long slice, and reports whether it was one.
func golabEncodeLog(state *encoderState, slice reflect.Value, op encOp, indir int) bool {
	// The race detector must see each read.
	if race.Enabled || slice.Kind() != reflect.Slice || slice.Len() < golabShortestLog {
		return false
	}
	if kind := slice.Type().Elem().Kind(); kind != reflect.Struct && kind != reflect.Pointer {
		return false
	}
	log := golabTakeLog(slice)
	log.update(slice)
	buffer, start := state.b, state.b.Len()
	if size := start + log.size + 1024; cap(buffer.data) < size {
		buffer.data = append(bytealg.MakeNoZero(size)[:0], buffer.data...)
	}
	var sent golabTypes
	for at := range slice.Len() {
		entry := &log.entries[at]
		if entry.encoding != nil && entry.isUnchanged() && sent.has(entry.types, state.enc) {
			buffer.data = append(buffer.data, entry.encoding...)
			continue
		}
		element, wasSeen := slice.Index(at), entry.wasSeen
		*entry = golabEntry{wasSeen: true}
		isKept := wasSeen && entry.watch(element) && sent.has(entry.types, state.enc)
		if element = encIndirect(element, indir); indir > 0 && !valid(element) {
			errorf("encodeArray: nil element")
		}
		before := buffer.Len()
		op(nil, state, element)
		if isKept {
			entry.encoding = bytes.Clone(buffer.data[before:])
		}
	}
	log.size = max(buffer.Len()-start, 0)
	if golabLogs = append(golabLogs, log); len(golabLogs) > golabMostLogs {
		golabLogs = slices.Delete(golabLogs, 0, 1)
	}
	return true
}

// golabTakeLog removes the log that begins like this slice from golabLogs, or returns a new one.
func golabTakeLog(slice reflect.Value) *golabLog {
	head := golabMemory(slice, 0, golabShortestLog)
	for at, log := range slices.Backward(golabLogs) {
		if log.copies.Type() == slice.Type() && golabMemory(log.copies, 0, golabShortestLog) == head {
			golabLogs = slices.Delete(golabLogs, at, at+1)
			return log
		}
	}
	return &golabLog{copies: reflect.Zero(slice.Type())}
}

// golabMemory returns the memory of some elements of a slice, without a copy.
func golabMemory(slice reflect.Value, first, count int) string {
	size := int(slice.Type().Elem().Size())
	return unsafe.String((*byte)(unsafe.Add(slice.UnsafePointer(), first*size)), count*size)
}

// update forgets the elements that have changed, and adds the new ones.
func (log *golabLog) update(slice reflect.Value) {
	common := min(slice.Len(), len(log.entries))
	if golabMemory(slice, 0, common) != golabMemory(log.copies, 0, common) {
		for at := range common {
			if golabMemory(slice, at, 1) != golabMemory(log.copies, at, 1) {
				log.entries[at] = golabEntry{}
			}
		}
		reflect.Copy(log.copies, slice)
	}
	log.copies = reflect.AppendSlice(log.copies, slice.Slice(common, slice.Len()))
	log.entries = append(log.entries, make([]golabEntry, slice.Len()-common)...)
}

func (entry *golabEntry) isUnchanged() bool {
	for _, region := range entry.regions {
		if region.now != region.before {
			return false
		}
	}
	return true
}

// watch adds the regions and the types of a value. It returns false if a change could go unnoticed.
func (entry *golabEntry) watch(value reflect.Value) bool {
	// A type that encodes itself may read anything. Those of these two packages read only themselves.
	if info, err := validUserType(value.Type()); err != nil || info.externalEnc != 0 {
		path := value.Type().PkgPath()
		return path == "time" || path == "github.com/google/uuid"
	}
	switch value.Kind() {
	case reflect.Map:
		return value.IsNil()
	case reflect.Interface:
		return value.IsNil() || entry.types.add(value.Elem().Type()) && entry.watch(value.Elem())
	case reflect.Pointer:
		return value.IsNil() || entry.addRegion(value) && entry.watch(value.Elem())
	case reflect.Slice:
		return value.Len() == 0 || entry.addRegion(value) && entry.watchElements(value)
	case reflect.Array:
		return entry.watchElements(value)
	case reflect.Struct:
		for at := range value.NumField() {
			// gob leaves out unexported fields.
			if field := value.Field(at); field.CanInterface() && !entry.watch(field) {
				return false
			}
		}
	}
	return true
}

func (entry *golabEntry) watchElements(value reflect.Value) bool {
	element := value.Type().Elem()
	if element.Kind() <= reflect.Complex128 && element.PkgPath() == "" {
		return true
	}
	for at := range value.Len() {
		if !entry.watch(value.Index(at)) {
			return false
		}
	}
	return true
}

// addRegion takes a pointer or a slice.
func (entry *golabEntry) addRegion(value reflect.Value) bool {
	if len(entry.regions) == golabMostRegions {
		return false
	}
	var region golabRegion
	if value.Kind() == reflect.Pointer {
		region.now = unsafe.String((*byte)(value.UnsafePointer()), value.Type().Elem().Size())
		region.copy = value.Elem().Interface()
	} else {
		region.now = golabMemory(value, 0, value.Len())
		region.copy = reflect.AppendSlice(reflect.Zero(value.Type()), value)
	}
	region.before = strings.Clone(region.now)
	entry.regions = append(entry.regions, region)
	return true
}

// add returns false if a type can't have a bit. The number of a type that encodes itself depends on
// its stream.
func (types *golabTypes) add(concrete reflect.Type) bool {
	info, err := validUserType(concrete)
	if err != nil || info.externalEnc != 0 {
		return false
	}
	if !slices.Contains(golabKnownTypes, info.base) && len(golabKnownTypes) < 64 {
		golabKnownTypes = append(golabKnownTypes, info.base)
	}
	bit := slices.Index(golabKnownTypes, info.base)
	if bit >= 0 {
		*types |= 1 << bit
	}
	return bit >= 0
}

// has reports whether an encoder has described some types. It adds those that it had to look up.
func (sent *golabTypes) has(needed golabTypes, encoder *Encoder) bool {
	return needed&^*sent == 0 || sent.lookUp(needed, encoder)
}

func (sent *golabTypes) lookUp(needed golabTypes, encoder *Encoder) bool {
	for bit, known := range golabKnownTypes {
		if _, isSent := encoder.sent[known]; isSent {
			*sent |= 1 << bit
		}
	}
	return needed&^*sent == 0
}
