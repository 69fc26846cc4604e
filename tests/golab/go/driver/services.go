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
			waitUntil(func() bool { return hasStarted })
			answer("result", perform(op)...)
		}()
	}
}

func silentEnds() []*labrpc.ClientEnd {
	return ends([]int{silentNode, silentNode, silentNode})
}

// probe reports each number and string in the first two clerks of each lab, and their first requests.
func probe(*boot) {
	clerks := make([][2]any, len(clerkMakers))
	for lab, makeClerk := range clerkMakers {
		var fields [2][]string
		for at := range fields {
			untilCall(func() { clerks[lab][at] = makeClerk(silentEnds()) })
			fields[at] = plainFields(reflect.ValueOf(clerks[lab][at]), 0)
		}
		for at := range min(len(fields[0]), len(fields[1])) {
			answer("field", fields[0][at], fields[1][at])
		}
	}
	for _, pair := range clerks {
		answer("request", firstRequest(pair[0]), firstRequest(pair[1]))
	}
}

func firstRequest(clerk any) []byte {
	return untilCall(func() {
		switch clerk := clerk.(type) {
		case kvClerk:
			clerk.Append("key", "value")
		case interface{ Leave([]int) }:
			clerk.Leave([]int{1})
		}
	})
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

// untilCall waits until work ends or makes a call, which never returns. It returns the arguments.
func untilCall(work func()) []byte {
	result := make(chan []byte, 1)
	signal := func(arguments []byte) {
		select {
		case result <- arguments:
		default:
		}
	}
	onSilentCall = signal
	go func() {
		work()
		signal(nil)
	}()
	return <-result
}

// skipClerks makes clerks that are never used. The course runs all clerks in one process, so a
// solution may number them with a global counter. Then each process must begin at another number.
func skipClerks(start *boot) {
	for range start.rest.number() {
		for _, makeClerk := range clerkMakers {
			untilCall(func() { makeClerk(silentEnds()) })
		}
	}
}

// serveWithRaft serves a service and its Raft, which the course's tests find in the field rf.
func serveWithRaft(service any) {
	field := reflect.ValueOf(service).Elem().FieldByName("rf")
	if !field.IsValid() {
		panic(fmt.Sprintf("%T has no field rf, in which the course's tests find its Raft", service))
	}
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
	hasStarted = true
}
