// Package labrpc stands in for the course's package of this name. Its network serves `go test` and
// `golab test`, which needs the names of three methods. `golab run` replaces Call.
package labrpc

import (
	"math/rand"
	"reflect"
	"strings"
	"sync"
	"time"

	"6.5840/codec"
)

// Network connects servers that are on the same side of a partition. Clients reach all servers.
type Network struct {
	mu         sync.Mutex
	unreliable bool
	servers    []*Server
	sides      []int
}

// Server is one run of a server, from its start to its crash.
type Server struct {
	id       int
	services map[string]any
}

type ClientEnd struct {
	endname interface{} // the id of the target
	net     *Network
	from    *Server
}

// MakeNetwork returns a network. An unreliable network delays each request by up to 26 ms, and
// drops a tenth of the requests and of the replies.
func MakeNetwork(servers int, unreliable bool) *Network {
	net := &Network{unreliable: unreliable}
	net.servers, net.sides = make([]*Server, servers), make([]int, servers)
	return net
}

// DeleteServer disables the ends of a server's previous run, and returns its next run.
func (net *Network) DeleteServer(id int) *Server {
	net.mu.Lock()
	defer net.mu.Unlock()
	net.servers[id] = &Server{id: id}
	return net.servers[id]
}

// Serve registers the handlers of a server, by the names of their services.
func (net *Network) Serve(server *Server, services map[string]any) {
	net.mu.Lock()
	defer net.mu.Unlock()
	server.services = services
}

// SetSide moves a server to a side of the partition. All servers begin on side 0.
func (net *Network) SetSide(id, side int) {
	net.mu.Lock()
	defer net.mu.Unlock()
	net.sides[id] = side
}

// Ends returns an end to each server. For a client, from is nil.
func (net *Network) Ends(from *Server) (ends []*ClientEnd) {
	for id := range net.servers {
		ends = append(ends, net.MakeEnd(from, id))
	}
	return ends
}

func (net *Network) MakeEnd(from *Server, to int) *ClientEnd {
	return &ClientEnd{to, net, from}
}

// target returns nil if the end is disabled.
func (e *ClientEnd) target() *Server {
	net, to := e.net, e.endname.(int)
	net.mu.Lock()
	defer net.mu.Unlock()
	if e.from != nil {
		hasCrashed := net.servers[e.from.id] != e.from
		if hasCrashed || net.sides[e.from.id] != net.sides[to] {
			return nil
		}
	}
	if net.servers[to] == nil || net.servers[to].services == nil {
		return nil
	}
	return net.servers[to]
}

// Call runs a handler such as "Raft.RequestVote", and reports whether its reply arrived.
func (e *ClientEnd) Call(method string, args, reply interface{}) bool {
	return e.net.processReq(e, method, codec.Encode(args), reply)
}

func (net *Network) processReq(e *ClientEnd, method string, request []byte, reply any) bool {
	server := e.target()
	if server == nil {
		time.Sleep(time.Duration(rand.Intn(100)) * time.Millisecond)
		return false
	}
	if net.unreliable {
		time.Sleep(time.Duration(rand.Intn(27)) * time.Millisecond)
	}
	if net.drops() {
		return false
	}
	service, name, _ := strings.Cut(method, ".")
	handler := reflect.ValueOf(server.services[service]).MethodByName(name)
	in, out := reflect.New(handler.Type().In(0).Elem()), reflect.New(handler.Type().In(1).Elem())
	codec.Decode(request, in.Interface())
	handler.Call([]reflect.Value{in, out})
	if e.target() != server || net.drops() {
		return false
	}
	codec.Decode(codec.Encode(out.Interface()), reply)
	return true
}

func (net *Network) drops() bool {
	return net.unreliable && rand.Intn(10) == 0
}
