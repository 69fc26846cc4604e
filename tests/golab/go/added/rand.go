// Added to Go's package crypto/rand: its bytes come from the seed too.

package rand

import mathrand "math/rand"

type golabReader struct{}

func (golabReader) Read(bytes []byte) (int, error) {
	for at := range bytes {
		bytes[at] = byte(mathrand.Uint32())
	}
	return len(bytes), nil
}

func init() {
	Reader = golabReader{}
}
