// Added to the package of the course's Persister: the simulator gets all that is saved.

package persister

// GolabKeptFields has the fields that a crash keeps. golab puts in their real names.
var GolabKeptFields = []string{"stateField", "snapshotField"}

// golabLook is called after the methods of a Persister, because solutions add their own.
var golabLook = func() {}

// GolabPersister returns a Persister with these contents, and a function that shows its contents to
// look.
func GolabPersister(state, snapshot []byte, look func([]byte, []byte)) (*Persister, func()) {
	ps := MakePersister()
	ps.stateField, ps.snapshotField = state, snapshot
	golabLook = func() { look(ps.stateField, ps.snapshotField) }
	return ps, golabLook
}
