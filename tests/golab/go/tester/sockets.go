//go:build go1.24

// Added to the tester of 2026: its UNIX sockets are buffers in memory.

package sockrpc

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync"
)

var golabSockets = struct {
	sync.Mutex
	listeners map[string]*golabListener
	open      map[*runtime.GolabProcess][]io.Closer
}{listeners: map[string]*golabListener{}, open: map[*runtime.GolabProcess][]io.Closer{}}

// golabOwn lets a socket close with its process. The caller has locked golabSockets.
func golabOwn(process *runtime.GolabProcess, socket io.Closer) {
	if process != nil {
		golabSockets.open[process] = append(golabSockets.open[process], socket)
	}
}

// GolabClose closes the sockets of a process that was killed.
func GolabClose(process *runtime.GolabProcess) {
	golabSockets.Lock()
	sockets := golabSockets.open[process]
	delete(golabSockets.open, process)
	golabSockets.Unlock()
	for _, socket := range sockets {
		_ = socket.Close()
	}
}

type golabListener struct {
	net.Listener
	address  string
	process  *runtime.GolabProcess
	incoming chan net.Conn
}

func golabListen(_, address string) (net.Listener, error) {
	golabSockets.Lock()
	defer golabSockets.Unlock()
	listener := &golabListener{address: address, process: runtime.GolabCurrent(), incoming: make(chan net.Conn, 128)}
	golabSockets.listeners[address] = listener
	golabOwn(listener.process, listener)
	return listener, nil
}

func (listener *golabListener) Accept() (net.Conn, error) {
	if conn, isOpen := <-listener.incoming; isOpen {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (listener *golabListener) Close() error {
	golabSockets.Lock()
	defer golabSockets.Unlock()
	if golabSockets.listeners[listener.address] == listener {
		delete(golabSockets.listeners, listener.address)
		close(listener.incoming)
	}
	return nil
}

func golabDial(_, address string) (net.Conn, error) {
	golabSockets.Lock()
	defer golabSockets.Unlock()
	listener := golabSockets.listeners[address]
	if listener == nil {
		return nil, fmt.Errorf("nothing listens at %s", address)
	}
	there, back := golabNewPipe(), golabNewPipe()
	ours, theirs := &golabConn{in: back, out: there}, &golabConn{in: there, out: back}
	golabOwn(runtime.GolabCurrent(), ours)
	golabOwn(listener.process, theirs)
	listener.incoming <- theirs
	return ours, nil
}

// golabPipe is one direction of a connection. Unlike net.Pipe, it never blocks its writer.
type golabPipe struct {
	*sync.Cond
	bytes    bytes.Buffer
	isClosed bool
}

func golabNewPipe() *golabPipe {
	return &golabPipe{Cond: sync.NewCond(new(sync.Mutex))}
}

type golabConn struct {
	net.Conn
	in, out *golabPipe
}

func (conn *golabConn) Read(buffer []byte) (int, error) {
	conn.in.L.Lock()
	defer conn.in.L.Unlock()
	for conn.in.bytes.Len() == 0 && !conn.in.isClosed {
		conn.in.Wait()
	}
	return conn.in.bytes.Read(buffer)
}

func (conn *golabConn) Write(buffer []byte) (int, error) {
	conn.out.L.Lock()
	defer conn.out.L.Unlock()
	if conn.out.isClosed {
		return 0, net.ErrClosed
	}
	conn.out.Broadcast()
	return conn.out.bytes.Write(buffer)
}

func (conn *golabConn) Close() error {
	for _, pipe := range []*golabPipe{conn.in, conn.out} {
		pipe.L.Lock()
		pipe.isClosed = true
		pipe.Broadcast()
		pipe.L.Unlock()
	}
	return nil
}
