//! The changes to Go's library that make a program deterministic. They are made on copies of the
//! user's own files, which replace the originals during the build.

use std::ops::RangeInclusive;

/// The minor versions of Go 1 on which the edits are tested.
pub(crate) const GO_VERSIONS: RangeInclusive<u32> = 24..=26;

/// A change at a text that must occur exactly once in its file.
#[derive(Clone, Copy)]
pub(crate) enum Edit {
    /// Adds the second text after the first, on the same line.
    Append(&'static str, &'static str),
    Replace(&'static str, &'static str),
}

use Edit::{Append, Replace};

const POINT: &str = " GolabPoint(sys.GetCallerPC());";

/// The files that are added, by their paths in Go's sources.
pub(crate) const ADDED: [(&str, &str); 5] = [
    // Files start in the order of their names, and `rand.go` sets the reader that this replaces.
    ("crypto/rand/with_golab.go", include_str!("../go/added/rand.go")),
    ("syscall/golab_linux.go", include_str!("../go/added/syscall.go")),
    ("runtime/golab.go", include_str!("../go/added/runtime.go")),
    ("sync/golab.go", include_str!("../go/added/sync.go")),
    ("time/golab.go", include_str!("../go/added/time.go")),
];

/// The files that are changed. No edit adds a line, so stacks have the right line numbers.
pub(crate) const EDITED: [(&str, &[Edit]); 10] = [
    (
        "runtime/proc.go",
        &[
            // The monitor thread would preempt goroutines by the real clock.
            Replace("const haveSysmon = ", "const haveSysmon = false && "),
            Append("func runqput(pp *p, gp *g, next bool) {", " if golabEnqueue(gp) { return };"),
            Replace(
                "// Poll network.\n",
                "if gp := golabNext(); gp != nil { return gp, false, false }\n",
            ),
            Append("func Gosched() {", " if golabGosched(sys.GetCallerPC()) { return };"),
        ],
    ),
    (
        "runtime/chan.go",
        &[
            Append("func chansend1(c *hchan, elem unsafe.Pointer) {", POINT),
            Append("func chanrecv1(c *hchan, elem unsafe.Pointer) {", POINT),
            Append("func chanrecv2(c *hchan, elem unsafe.Pointer) (received bool) {", POINT),
            Append("func selectnbsend(c *hchan, elem unsafe.Pointer) (selected bool) {", POINT),
            Append("c *hchan) (selected, received bool) {", POINT),
        ],
    ),
    (
        "runtime/select.go",
        &[Append("nrecvs int, block bool) (int, bool) {", POINT), Replace("cheaprandn(", "randn(")],
    ),
    (
        "runtime/rand.go",
        &[
            // The hash function of maps gets its key from this generator.
            Replace("globalRand.state.Init(*seed)", "globalRand.state.Init([32]byte{})"),
            Append(
                "func rand() uint64 {",
                " if golab.isOn && getg() == getg().m.curg { return golabRandom() };",
            ),
        ],
    ),
    // The scavenger's timer depends on the layout of the heap.
    (
        "runtime/mgcscavenge.go",
        &[Append("(s *scavengerState) wake() {", " if golab.isOn { return };")],
    ),
    (
        "runtime/time_fake.go",
        &[Append("n int32) int32 {", " if fd == 1 || fd == 2 { return golabWrite(p, n) };")],
    ),
    // Solutions seed generators with it. In the course, all servers have the same one.
    ("os/exec.go", &[Replace("return syscall.Getpid()", "return 4242")]),
    (
        "sync/mutex.go",
        &[
            Replace("func (m *Mutex) Lock()", "func (m *Mutex) golabLock()"),
            Replace("func (m *Mutex) TryLock()", "func (m *Mutex) golabTryLock()"),
            Replace("func (m *Mutex) Unlock()", "func (m *Mutex) golabUnlock()"),
        ],
    ),
    (
        "sync/rwmutex.go",
        &[
            Replace("func (rw *RWMutex) Lock()", "func (rw *RWMutex) golabLock()"),
            Replace("func (rw *RWMutex) RLock()", "func (rw *RWMutex) golabRLock()"),
            Replace("func (rw *RWMutex) TryLock()", "func (rw *RWMutex) golabTryLock()"),
            Replace("func (rw *RWMutex) TryRLock()", "func (rw *RWMutex) golabTryRLock()"),
            Replace("func (rw *RWMutex) RUnlock()", "func (rw *RWMutex) golabRUnlock()"),
        ],
    ),
    (
        "time/time.go",
        &[
            Replace("func Now(", "func golabNow("),
            Replace("func Since(", "func golabSince("),
            Replace("func Until(", "func golabUntil("),
        ],
    ),
];

impl Edit {
    /// Returns the changed source, or else the text that doesn't occur exactly once.
    pub(crate) fn apply(self, source: &str) -> Result<String, &'static str> {
        let (old, new) = match self {
            Append(old, added) => (old, format!("{old}{added}")),
            Replace(old, new) => (old, new.to_string()),
        };
        if source.matches(old).count() == 1 { Ok(source.replace(old, &new)) } else { Err(old) }
    }
}
