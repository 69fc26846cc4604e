// Added to the package of the course's Persister: the simulator gets all that is saved.

package persister

// golabLook is called after the methods of a Persister, because solutions add their own.
var golabLook = func() {}

// GolabPersister returns a Persister with these contents, and a function that shows its contents to
// look.
func GolabPersister(state, snapshot []byte, look func([]byte, []byte)) (*Persister, func()) {
	ps := MakePersister()
	ps.raftstate, ps.snapshot = state, snapshot
	golabLook = func() { look(ps.raftstate, ps.snapshot) }
	return ps, golabLook
}
