package rsm

import (
	"crypto/rand"
	"encoding/binary"
	"time"

	"6.5840/labrpc"
)

// RetryPause is the time that a client waits after no server has accepted its request.
const RetryPause = 50 * time.Millisecond

type Status string

const (
	OK Status = "ok"
	// Retry says that the client should ask another server of the group.
	Retry Status = "retry"
	// WrongGroup says that the group doesn't serve or expect the shard.
	WrongGroup Status = "wrong group"
)

type Reply struct {
	Status Status
	Value  any
}

// RequestId names a request. A client sends one request at a time.
type RequestId struct {
	Client   int64
	Sequence int
}

// Next advances to the client's next request, and returns its id.
func (id *RequestId) Next() RequestId {
	id.Sequence++
	return *id
}

// Sessions has the sequence number of each client's latest write.
type Sessions map[int64]int

// Admit records a write, and returns false if it is a duplicate.
func (s Sessions) Admit(id RequestId) bool {
	if id.Sequence <= s[id.Client] {
		return false
	}
	s[id.Client] = id.Sequence
	return true
}

func RandomId() (id int64) {
	if err := binary.Read(rand.Reader, binary.BigEndian, &id); err != nil {
		panic(err)
	}
	return id
}

// Client sends requests to the leader of one group.
type Client struct {
	Servers []*labrpc.ClientEnd
	leader  int
}

// Try asks each server at most once, beginning with the last known leader.
func (c *Client) Try(method string, args any) Reply {
	for range c.Servers {
		var reply Reply
		if c.Servers[c.leader].Call(method, args, &reply) && reply.Status != Retry {
			return reply
		}
		c.leader = (c.leader + 1) % len(c.Servers)
	}
	return Reply{Status: Retry}
}

// Call repeats a request until it succeeds, and returns its value.
func (c *Client) Call(method string, args any) any {
	for {
		if reply := c.Try(method, args); reply.Status == OK {
			return reply.Value
		}
		time.Sleep(RetryPause)
	}
}
