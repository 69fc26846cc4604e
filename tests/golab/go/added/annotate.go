// Replaces the course's tester since 2025, which needs a module from the network. A server uses
// only its Persister and these functions, whose text goes into the trace.

package tester

import (
	"fmt"
	"time"
)

func Annotate(tag, title, details string) {
	fmt.Printf("%s: %s: %s\n", tag, title, details)
}

func AnnotatePoint(tag, title, details string)              { Annotate(tag, title, details) }
func AnnotatePointColor(tag, title, details, _ string)      { Annotate(tag, title, details) }
func AnnotateContinuous(tag, title, details string)         { Annotate(tag, title, details) }
func AnnotateContinuousColor(tag, title, details, _ string) { Annotate(tag, title, details) }
func AnnotateContinuousEnd(string)                          {}
func AnnotateInfo(title, details string)                    { Annotate("info", title, details) }
func AnnotateInfoInterval(_ int64, title, details string)   { Annotate("info", title, details) }
func GetAnnotateTimestamp() int64                           { return time.Now().UnixNano() }

func AnnotateInterval(tag string, _ int64, title, details string) {
	Annotate(tag, title, details)
}

func AnnotateIntervalColor(tag string, _ int64, title, details, _ string) {
	Annotate(tag, title, details)
}
