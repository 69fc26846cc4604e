//go:build go1.24

package main

import (
	"fmt"
	"reflect"
	"unsafe"

	"6.5840/labrpc"
)

// clerkMakers has the MakeClerk of each lab in this program.
var clerkMakers []func(servers []*labrpc.ClientEnd) any

// perform executes an operation of this node's clerk, and returns the fields of the result.
var perform func(op *record) []any

func init() {
	roles["probe"] = probe
	events["op"] = func(op *record) {
		go func() {
			waitUntil(func() bool { return perform != nil })
			answer("result", perform(op)...)
		}()
	}
}

func silentEnds() []*labrpc.ClientEnd {
	return ends([]int{silentNode, silentNode, silentNode})
}

// probe reports each number and string in the first two clerks of each lab.
func probe(*boot) {
	for _, makeClerk := range clerkMakers {
		var fields [2][]string
		for at := range fields {
			makeUnused(func() { fields[at] = plainFields(reflect.ValueOf(makeClerk(silentEnds())), 0) })
		}
		for at := range min(len(fields[0]), len(fields[1])) {
			answer("field", fields[0][at], fields[1][at])
		}
	}
}

func plainFields(value reflect.Value, depth int) (fields []string) {
	value = reflect.Indirect(value)
	switch {
	case !value.IsValid() || depth > 2:
	case value.CanInt() || value.CanUint() || value.Kind() == reflect.String:
		fields = append(fields, fmt.Sprint(value))
	case value.Kind() == reflect.Struct:
		for at := range value.NumField() {
			fields = append(fields, plainFields(value.Field(at), depth+1)...)
		}
	}
	return fields
}

// makeUnused waits until a clerk is made, or until its MakeClerk makes a call, which never returns.
func makeUnused(makeClerk func()) {
	made := make(chan struct{}, 1)
	onSilentCall = func() {
		select {
		case made <- struct{}{}:
		default:
		}
	}
	signal := onSilentCall
	go func() {
		makeClerk()
		signal()
	}()
	<-made
}

// skipClerks makes clerks that are never used. The course runs all clerks in one process, so a
// solution may number them with a global counter. Then each process must begin at another number.
func skipClerks(start *boot) {
	for range start.rest.number() {
		for _, makeClerk := range clerkMakers {
			makeUnused(func() { makeClerk(silentEnds()) })
		}
	}
}

// serveWithRaft serves a service and its Raft, which the course's tests find in the field rf.
func serveWithRaft(service any) {
	field := reflect.ValueOf(service).Elem().FieldByName("rf")
	raft := reflect.NewAt(field.Type(), unsafe.Pointer(field.UnsafeAddr())).Elem().Interface()
	getState = raft.(interface{ GetState() (int, bool) }).GetState
	serve(service, raft)
}

type kvClerk interface {
	Get(key string) string
	Put(key, value string)
	Append(key, value string)
}

func performWith(clerk kvClerk) {
	perform = func(op *record) []any {
		value := ""
		switch name, key := op.text(), op.text(); name {
		case "get":
			value = clerk.Get(key)
		case "put":
			clerk.Put(key, op.text())
		case "append":
			clerk.Append(key, op.text())
		}
		return []any{value}
	}
}
