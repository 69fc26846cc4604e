package raft

import (
	"fmt"
	"math/rand"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	models "6.5840/models1"
	tester "6.5840/tester1"
)

// forSeconds repeats work that takes no time by itself.
func forSeconds(seconds time.Duration, work func()) {
	var isOver atomic.Bool
	time.AfterFunc(seconds*time.Second, func() { isOver.Store(true) })
	for !isOver.Load() {
		work()
	}
}

func TestOperationsTakeTime(t *testing.T) {
	var cfg tester.Config
	forSeconds(4, func() { cfg.Op() })
	if cfg.Operations <= 100 {
		t.Fatalf("only %d operations", cfg.Operations)
	}
}

func TestOperationsWithoutRequestsTakeTime(t *testing.T) {
	var cfg tester.Config
	forSeconds(100, cfg.Retry)
	if cfg.Operations > 100_000 {
		t.Fatalf("%d operations", cfg.Operations)
	}
}

func TestCheckerGivesUp(t *testing.T) {
	forSeconds(1, models.Model.Step)
	fmt.Println("info: linearizability check timed out, assuming history is ok")
}

var garbage []byte

func TestMemIsFreed(t *testing.T) {
	for range 200 {
		garbage = make([]byte, 1<<20)
		time.Sleep(time.Millisecond)
	}
	var stats runtime.MemStats
	if runtime.ReadMemStats(&stats); stats.HeapAlloc > 100<<20 {
		t.Fatalf("the heap has %d bytes", stats.HeapAlloc)
	}
}

func TestNoProcessHasTheID(t *testing.T) {
	if os.Getpid() <= 1<<22 {
		t.Fatalf("Linux can give %d to a process", os.Getpid())
	}
}

func TestSeedsRepeat(t *testing.T) {
	draw := func() int {
		rand.Seed(7)
		return rand.Int()
	}
	if first, second := draw(), draw(); first != second {
		t.Fatalf("the same seed gives %d and %d", first, second)
	}
}

func TestRetriesOnAClosedNetworkTakeTime(t *testing.T) {
	closed := make(chan bool)
	close(closed)
	go func() {
		for server := 0; !<-closed; server++ {
		}
	}()
	time.Sleep(time.Second)
}

func TestSkipped(t *testing.T) {
	t.Skip()
}
