package raft

import (
	"bytes"
	"encoding/gob"
	"math/rand"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"
)

type gobPut struct {
	Key   string
	Value []byte
	Inner any
}

type gobMove struct {
	Shards []int
	Owner  *gobPut
	Groups map[int]string
}

type gobEntry struct {
	Term    int
	Command any
	At      time.Time
	Next    *gobEntry
}

func init() {
	gob.Register(gobPut{})
	gob.Register(&gobMove{})
	gob.Register(time.Time{})
}

func gobCommand() any {
	number := rand.Intn(1000)
	switch rand.Intn(40) {
	case 0:
		return gobPut{Key: "nested", Inner: gobCommand()}
	case 1:
		return &gobMove{Shards: []int{number}, Owner: &gobPut{Key: "owner"}}
	case 2:
		return &gobMove{Groups: map[int]string{1: "one"}}
	case 3:
		return time.Unix(int64(number), 0).UTC()
	case 4:
		return nil
	case 5, 6:
		return gobPut{Key: strconv.Itoa(number), Value: []byte{1, 2}}
	}
	return number
}

// gobChange changes an entry, or only the memory that it points to.
func gobChange(entry *gobEntry) {
	switch command := entry.Command.(type) {
	case gobPut:
		if len(command.Value) > 0 {
			command.Value[1]++
		}
	case *gobMove:
		if command.Groups != nil {
			command.Groups[1] += "!"
		} else if rand.Intn(2) == 0 {
			command.Shards[0]++
		} else {
			command.Owner.Inner = gobCommand()
		}
	default:
		if entry.Next != nil {
			entry.Next.Term++
		} else {
			*entry = gobEntry{Command: gobCommand(), At: time.Now().UTC(), Next: &gobEntry{Term: 1}}
		}
	}
}

func gobRoundTrip(t *testing.T, first any, log []gobEntry) {
	var stream bytes.Buffer
	encoder, decoder := gob.NewEncoder(&stream), gob.NewDecoder(&stream)
	var decoded []gobEntry
	for _, err := range []error{
		encoder.Encode(gobEntry{Command: first}), encoder.Encode(log),
		decoder.Decode(new(gobEntry)), decoder.Decode(&decoded),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if !reflect.DeepEqual(decoded, log) {
		t.Fatalf("%v has become %v", log, decoded)
	}
}

func TestGobSeesEachChangeOfALog(t *testing.T) {
	logs := make([][]gobEntry, 3)
	for range 3000 {
		log := &logs[rand.Intn(len(logs))]
		for len(*log) < 40 {
			*log = append(*log, gobEntry{Term: 1, Command: gobCommand()})
		}
		switch at := rand.Intn(len(*log)); rand.Intn(60) {
		case 0:
			*log = (*log)[:at+1]
		case 1:
			*log = (*log)[at:]
		case 2:
			logs[0] = slices.Clone(*log)
		default:
			gobChange(&(*log)[at])
			*log = append(*log, gobEntry{Term: 2, Command: gobCommand()})
		}
		// The first value decides which types the stream has described before the log.
		gobRoundTrip(t, gobCommand(), *log)
	}
}

// gobCounter encodes how often it has been encoded.
type gobCounter struct{ Unused int }

var gobCount int

func (*gobCounter) GobEncode() ([]byte, error) {
	gobCount++
	return nil, nil
}

func TestGobAlwaysAsksATypeThatEncodesItself(t *testing.T) {
	counters := make([]*gobCounter, 40)
	counters[1] = new(gobCounter)
	for range 5 {
		if err := gob.NewEncoder(new(bytes.Buffer)).Encode(counters); err != nil {
			t.Fatal(err)
		}
	}
	if gobCount != 5*len(counters) {
		t.Fatalf("%d calls", gobCount)
	}
}

func TestGobForgetsADamagedStream(t *testing.T) {
	type fresh struct{ Number int }
	var stream bytes.Buffer
	if err := gob.NewEncoder(&stream).Encode(fresh{7}); err != nil {
		t.Fatal(err)
	}
	// The first message describes the type. It loses its last byte.
	length := int(stream.Bytes()[0])
	damaged := slices.Delete(bytes.Clone(stream.Bytes()), length, length+1)
	damaged[0]--
	_ = gob.NewDecoder(bytes.NewReader(damaged)).Decode(new(fresh))
	if err := gob.NewDecoder(&stream).Decode(new(fresh)); err != nil {
		t.Fatal(err)
	}
}

func TestGobNeedsTheTypesInEachStream(t *testing.T) {
	var stream bytes.Buffer
	encoder := gob.NewEncoder(&stream)
	for range 2 {
		if err := encoder.Encode(gobPut{Key: "key"}); err != nil {
			t.Fatal(err)
		}
	}
	if err := gob.NewDecoder(&stream).Decode(new(gobPut)); err != nil {
		t.Fatal(err)
	}
	if gob.NewDecoder(&stream).Decode(new(gobPut)) == nil {
		t.Fatal("a new decoder knows the type of another")
	}
}
