// Added to the course's package labrpc: calls go to the simulator.

package labrpc

// GolabCall makes a call to the node with this number.
var GolabCall func(node int, method string, args, reply interface{}) bool

// GolabEnd returns an end that leads to the node with this number.
func GolabEnd(node int) *ClientEnd {
	return &ClientEnd{endname: node}
}

func (e *ClientEnd) Call(method string, args, reply interface{}) bool {
	return GolabCall(e.endname.(int), method, args, reply)
}
