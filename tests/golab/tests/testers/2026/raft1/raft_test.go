package raft

import (
	"bufio"
	"path/filepath"
	"testing"
	"time"

	tester "6.5840/tester1"
	"6.5840/tester1/sockrpc"
)

func TestDaemons(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "socket")
	listener := sockrpc.Listen(socket)
	var daemons []*tester.Daemon
	var lines []*bufio.Scanner
	for _, name := range []string{"a", "b"} {
		daemons = append(daemons, tester.Start("raft1d", "--limit=7", socket, name))
		conn, _ := listener.Accept()
		lines = append(lines, bufio.NewScanner(conn))
	}
	defer daemons[1].Kill()
	time.Sleep(250 * time.Millisecond)
	daemons[0].Kill()
	for lines[0].Scan() {
		if text := lines[0].Text(); text != "a 7" {
			t.Fatalf("the first daemon has said %q", text)
		}
	}
	for range 10 {
		if lines[1].Scan(); lines[1].Text() != "b 7" {
			t.Fatalf("the second daemon has said %q", lines[1].Text())
		}
	}
}
