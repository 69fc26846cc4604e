package kvraft

import (
	"fmt"
	"math/rand"
	"testing"
	"time"

	"6.5840/labrpc"
	"6.5840/raft"
)

const servers, clerks = 5, 5

// appendAndCheck appends to a key that no other clerk uses, and reads each append back.
func appendAndCheck(ck *Clerk, key string, end time.Time) error {
	want := ""
	for count := 0; time.Now().Before(end); count++ {
		value := fmt.Sprint(count, " ")
		ck.Append(key, value)
		want += value
		if got := ck.Get(key); got != want {
			return fmt.Errorf("key %s has %q, not %q", key, got, want)
		}
	}
	return nil
}

func TestPartitions(t *testing.T) {
	net := labrpc.MakeNetwork(servers, true)
	for id := range servers {
		server := net.DeleteServer(id)
		kv := StartKVServer(net.Ends(server), id, raft.MakePersister(), 1000)
		defer kv.Kill()
		net.Serve(server, map[string]any{"KVServer": kv, "Raft": kv.rf})
	}
	end, results := time.Now().Add(4*time.Second), make(chan error, clerks)
	for key := range clerks {
		go func() { results <- appendAndCheck(MakeClerk(net.Ends(nil)), fmt.Sprint(key), end) }()
	}
	for time.Now().Before(end) {
		time.Sleep(time.Second)
		for id := range servers {
			net.SetSide(id, rand.Intn(2))
		}
	}
	for id := range servers {
		net.SetSide(id, 0)
	}
	for range clerks {
		select {
		case err := <-results:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(10 * time.Second):
			t.Fatal("a clerk still waits 10 s after the partitions ended")
		}
	}
}
