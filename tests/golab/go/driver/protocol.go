//go:build go1.24

package main

import (
	"bufio"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
	"unsafe"
)

// rawFile reads and writes without telling the scheduler, which could start another thread.
type rawFile uintptr

func (fd rawFile) call(number uintptr, bytes []byte) int {
	for {
		address := unsafe.Pointer(&bytes[0])
		n, _, errno := syscall.RawSyscall(number, uintptr(fd), uintptr(address), uintptr(len(bytes)))
		if errno == syscall.EINTR {
			continue
		}
		if errno != 0 || n == 0 {
			os.Exit(0) // The simulator has ended.
		}
		return int(n)
	}
}

func (fd rawFile) Read(bytes []byte) (int, error) {
	return fd.call(syscall.SYS_READ, bytes), nil
}

var (
	input  = bufio.NewReaderSize(rawFile(0), 64<<10)
	output []byte
)

// record has the fields of an event that weren't taken yet.
type record struct {
	fields [][]byte
}

func readRecord() *record {
	// Reading can't fail: at the end of the input, the process ends.
	line, _ := input.ReadString('\n')
	words := strings.Fields(line)
	event := &record{fields: make([][]byte, len(words))}
	for at, word := range words {
		if length, isLong := strings.CutPrefix(word, "#"); isLong {
			event.fields[at] = make([]byte, mustAtoi(length))
			_, _ = io.ReadFull(input, event.fields[at])
		} else {
			event.fields[at] = []byte(word)
		}
	}
	return event
}

func mustAtoi(text string) int {
	number, err := strconv.Atoi(text)
	if err != nil {
		panic(err)
	}
	return number
}

func (r *record) isEmpty() bool {
	return len(r.fields) == 0
}

func (r *record) bytes() []byte {
	field := r.fields[0]
	r.fields = r.fields[1:]
	return field
}

func (r *record) text() string {
	return string(r.bytes())
}

func (r *record) number() int {
	return mustAtoi(r.text())
}

// numbers takes a field such as 3,4,5.
func (r *record) numbers() (numbers []int) {
	for _, word := range strings.FieldsFunc(r.text(), func(c rune) bool { return c == ',' }) {
		numbers = append(numbers, mustAtoi(word))
	}
	return numbers
}

func joinNumbers(numbers []int) string {
	words := make([]string, len(numbers))
	for at, number := range numbers {
		words[at] = strconv.Itoa(number)
	}
	return strings.Join(words, ",")
}

// answer adds a record to the output. A field is an int, a bool, a string or bytes.
func answer(name string, fields ...any) {
	output = append(output, name...)
	for _, field := range fields {
		output = append(output, ' ')
		switch field := field.(type) {
		case int:
			output = strconv.AppendInt(output, int64(field), 10)
		case bool:
			output = strconv.AppendBool(output, field)
		case string:
			output = strconv.AppendInt(append(output, '#'), int64(len(field)), 10)
		case []byte:
			output = strconv.AppendInt(append(output, '#'), int64(len(field)), 10)
		}
	}
	output = append(output, '\n')
	for _, field := range fields {
		switch field := field.(type) {
		case string:
			output = append(output, field...)
		case []byte:
			output = append(output, field...)
		}
	}
}

func flush() {
	for rest := output; len(rest) > 0; {
		rest = rest[rawFile(1).call(syscall.SYS_WRITE, rest):]
	}
	output = output[:0]
}
