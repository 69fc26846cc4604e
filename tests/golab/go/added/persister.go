// Added to the package of the course's Persister: the simulator gets all that is saved.

package persister

var golabOnSave func(state, snapshot []byte)

// GolabPersister returns a Persister with these contents, which reports each change.
func GolabPersister(state, snapshot []byte, onSave func(state, snapshot []byte)) *Persister {
	golabOnSave = onSave
	ps := MakePersister()
	ps.raftstate, ps.snapshot = state, snapshot
	return ps
}

func (ps *Persister) golabSaved() {
	golabOnSave(ps.raftstate, ps.snapshot)
}
