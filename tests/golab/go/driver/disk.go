//go:build go1.24

package main

import (
	"bytes"

	persister "6.5840/persister"
)

// save is a call of the Persister's Save. A crash can come between two of them.
type save struct {
	state, snapshot []byte
	hasSnapshot     bool
}

var (
	// saves has the saves of this step. Of several in a row that keep the snapshot, it has the last.
	saves         []save
	savedSnapshot []byte
)

func newPersister(start *boot) *persister.Persister {
	savedSnapshot = start.snapshot
	return persister.GolabPersister(start.state, start.snapshot, onSave)
}

func onSave(state, snapshot []byte) {
	next := save{state, snapshot, !bytes.Equal(snapshot, savedSnapshot)}
	savedSnapshot = snapshot
	if last := len(saves) - 1; last >= 0 && !saves[last].hasSnapshot && !next.hasSnapshot {
		saves = saves[:last]
	}
	saves = append(saves, next)
}

func answerSaves() {
	for _, save := range saves {
		if save.hasSnapshot {
			answer("save", save.state, save.snapshot)
		} else {
			answer("save", save.state)
		}
	}
	saves = saves[:0]
}
