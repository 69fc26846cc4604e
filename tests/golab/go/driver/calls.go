//go:build go1.24

package main

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"6.5840/labgob"
	"6.5840/labrpc"
)

const (
	// A call to this node never returns.
	silentNode = -1
	// A call to this node fails.
	unknownNode = -2
	namePrefix  = "server-"
)

var (
	// waiting has a channel for each call of this node, which gets the reply, or nil.
	waiting  = map[int]chan []byte{}
	lastCall int
	// handlers has the methods that other nodes can call, by names such as Raft.RequestVote.
	handlers = map[string]reflect.Value{}
	// isKilled is true once Kill has been called. All calls fail from then on.
	isKilled bool
	// onSilentCall is called at the start of each call to silentNode.
	onSilentCall func(arguments []byte)
)

func init() {
	labrpc.GolabCall = call
	events["request"] = onRequest
	events["reply"] = func(event *record) { endCall(event.number(), event.bytes()) }
	events["fail"] = func(event *record) { endCall(event.number(), nil) }
}

func ends(nodes []int) (ends []*labrpc.ClientEnd) {
	for _, node := range nodes {
		ends = append(ends, labrpc.GolabEnd(node))
	}
	return ends
}

func nameOf(node int) string {
	return namePrefix + strconv.Itoa(node)
}

func nodeOf(name string) int {
	number, hasPrefix := strings.CutPrefix(name, namePrefix)
	node, err := strconv.Atoi(number)
	if !hasPrefix || err != nil || node < 0 {
		return unknownNode
	}
	return node
}

func encode(value any) []byte {
	var buffer bytes.Buffer
	if err := labgob.NewEncoder(&buffer).Encode(value); err != nil {
		panic(fmt.Sprintf("labgob can't encode this %T: %v", value, err))
	}
	return buffer.Bytes()
}

func call(node int, method string, args, reply any) bool {
	if isKilled {
		node = unknownNode
	}
	switch node {
	case silentNode:
		onSilentCall(encode(args))
		select {}
	case unknownNode:
		time.Sleep(50 * time.Millisecond)
		return false
	}
	// Arguments that share memory with the log can change before they are encoded.
	runtime.GolabInterrupt()
	if isKilled {
		return false
	}
	lastCall++
	result := make(chan []byte, 1)
	waiting[lastCall] = result
	answer("call", lastCall, node, method, encode(args))
	encoded := <-result
	if encoded == nil {
		return false
	}
	if err := decode(encoded, reply); err != nil {
		panic(fmt.Sprintf("labgob can't decode the reply to %s: %v", method, err))
	}
	return true
}

func endCall(number int, reply []byte) {
	waiting[number] <- reply
	delete(waiting, number)
}

// serve lets other nodes call the methods of these values that have the form of a handler. Some
// students have changed labrpc, so that a handler may return an error, as in net/rpc.
func serve(receivers ...any) {
	for _, receiver := range receivers {
		value := reflect.ValueOf(receiver)
		service := reflect.Indirect(value).Type().Name()
		for at := range value.NumMethod() {
			form := value.Method(at).Type()
			returnsError := form.NumOut() == 1 && form.Out(0) == reflect.TypeFor[error]()
			hasReply := form.NumIn() == 2 && form.In(1).Kind() == reflect.Pointer
			if hasReply && (form.NumOut() == 0 || returnsError) {
				handlers[service+"."+value.Type().Method(at).Name] = value.Method(at)
			}
		}
	}
	if server, ok := receivers[0].(interface{ Kill() }); ok {
		kill = server.Kill
	}
	hasStarted = true
}

func onRequest(event *record) {
	number, _, method, encoded := event.number(), event.text(), event.text(), event.bytes()
	go func() {
		waitUntil(func() bool { return hasStarted })
		handler, exists := handlers[method]
		if !exists {
			names := strings.Join(slices.Sorted(maps.Keys(handlers)), ", ")
			panic(fmt.Sprintf("there is no handler %s, only these: %s. A handler is an exported "+
				"method without a result, whose second argument is a pointer", method, names))
		}
		args, reply := reflect.New(handler.Type().In(0)), reflect.New(handler.Type().In(1).Elem())
		// The course's network ignores this error too.
		_ = decode(encoded, args.Interface())
		handler.Call([]reflect.Value{args.Elem(), reply})
		answer("reply", number, encode(reply.Interface()))
	}()
}

func decode(encoded []byte, value any) error {
	return labgob.NewDecoder(bytes.NewReader(encoded)).Decode(value)
}
