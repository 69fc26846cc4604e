//go:build go1.24

package main

import (
	"bytes"
	"reflect"
	"runtime"
	"slices"

	persister "6.5840/persister"
)

// save is a change of the Persister. A crash can come between two of them.
type save struct {
	state, snapshot []byte
	hasSnapshot     bool
}

var (
	// saves has the saves of this step. Of several in a row that keep the snapshot, it has the last.
	saves []save
	// Copies of what was saved last.
	savedState, savedSnapshot []byte
	// lookAtPersister notices a change that no method of the Persister has made.
	lookAtPersister = func() {}
)

func newPersister(start *boot) (ps *persister.Persister) {
	savedState, savedSnapshot = bytes.Clone(start.state), bytes.Clone(start.snapshot)
	state, snapshot := nilIfEmpty(start.state), nilIfEmpty(start.snapshot)
	ps, lookAtPersister = persister.GolabPersister(state, snapshot, noteSave)
	form := reflect.TypeOf(ps).Elem()
	for at := range form.NumField() {
		field := form.Field(at)
		if !slices.Contains(persister.GolabKeptFields, field.Name) && field.Type.PkgPath() != "sync" {
			answer("unsaved", field.Name)
		}
	}
	return ps
}

// nilIfEmpty returns the field of a new Persister for no contents. A solution may test for nil.
func nilIfEmpty(contents []byte) []byte {
	if len(contents) == 0 {
		return nil
	}
	return contents
}

// noteSave notes the contents of the Persister, if they have changed.
func noteSave(state, snapshot []byte) {
	next := save{state, snapshot, !bytes.Equal(snapshot, savedSnapshot)}
	if next.hasSnapshot {
		savedSnapshot = append(savedSnapshot[:0], snapshot...)
	} else if bytes.Equal(state, savedState) {
		return
	}
	if len(state) < len(savedState) && !next.hasSnapshot {
		runtime.GolabClue("trim")
	} else {
		runtime.GolabClue("save")
	}
	savedState = append(savedState[:0], state...)
	if last := len(saves) - 1; last >= 0 && !saves[last].hasSnapshot && !next.hasSnapshot {
		saves = saves[:last]
	}
	saves = append(saves, next)
}

func answerSaves() {
	lookAtPersister()
	for _, save := range saves {
		if save.hasSnapshot {
			answer("save", save.state, save.snapshot)
		} else {
			answer("save", save.state)
		}
	}
	saves = saves[:0]
}
