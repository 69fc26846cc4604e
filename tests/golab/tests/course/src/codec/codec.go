// Package codec converts values to bytes and back with labgob. Its functions panic on an error.
package codec

import (
	"bytes"

	"6.5840/labgob"
)

func Encode(value any) []byte {
	var buffer bytes.Buffer
	if err := labgob.NewEncoder(&buffer).Encode(value); err != nil {
		panic(err)
	}
	return buffer.Bytes()
}

func Decode(data []byte, value any) {
	if err := labgob.NewDecoder(bytes.NewReader(data)).Decode(value); err != nil {
		panic(err)
	}
}
