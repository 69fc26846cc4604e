// Added to the course's package labrpc: calls go to the simulator.

package labrpc

import (
	cryptorand "crypto/rand"
	"math/rand"
)

// GolabCall makes a call to the node with this number.
var GolabCall func(node int, method string, args, reply interface{}) bool

// GolabEnd returns an end that leads to the node with this number.
func GolabEnd(node int) *ClientEnd {
	return &ClientEnd{endname: node}
}

func (e *ClientEnd) Call(method string, args, reply interface{}) bool {
	return GolabCall(e.endname.(int), method, args, reply)
}

type golabReader struct{}

func (golabReader) Read(bytes []byte) (int, error) {
	for at := range bytes {
		bytes[at] = byte(rand.Uint32())
	}
	return len(bytes), nil
}

// All packages of a solution import this one, so they start later.
func init() {
	cryptorand.Reader = golabReader{}
}
