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
    /// Is for a text that occurs at least once.
    ReplaceAll(&'static str, &'static str),
}

use Edit::{Append, Replace, ReplaceAll};

const POINT: &str = " GolabPoint(sys.GetCallerPC());";
const SKIP: &str = " if true { return };";
const HOLDERS: &str = " golab *golabHolders;";

/// The files that are added, by their paths in Go's sources.
pub(crate) const ADDED: [(&str, &str); 11] = [
    // Files start in the order of their names, and `rand.go` sets the reader that this replaces.
    ("crypto/rand/with_golab.go", include_str!("../go/added/rand.go")),
    ("encoding/gob/with_golab.go", include_str!("../go/added/gob.go")),
    ("encoding/gob/golab_logs.go", include_str!("../go/added/gob_logs.go")),
    ("syscall/golab_linux.go", include_str!("../go/added/syscall.go")),
    ("runtime/golab.go", include_str!("../go/added/scheduler.go")),
    ("runtime/golab_causes.go", include_str!("../go/added/causes.go")),
    ("runtime/golab_clues.go", include_str!("../go/added/clues.go")),
    ("internal/runtime/maps/golab.go", "package maps\n\nvar GolabOnRange func()"),
    ("runtime/golab_tests.go", include_str!("../go/added/tests.go")),
    ("sync/golab.go", include_str!("../go/added/sync.go")),
    ("time/golab.go", include_str!("../go/added/time.go")),
];

/// The files that are changed. No edit adds a line, so stacks have the right line numbers.
pub(crate) const EDITED: &[(&str, &[Edit])] = &[
    (
        "runtime/proc.go",
        &[
            // The monitor thread would preempt goroutines by the real clock.
            Replace("const haveSysmon = ", "const haveSysmon = false && "),
            Append("func runqput(pp *p, gp *g, next bool) {", " if golabEnqueue(gp) { return };"),
            Replace(
                "// Poll network.\n",
                "if gp, again := golabNext(); gp != nil { return gp, false, false } \
                 else if again { goto top }\n",
            ),
            Append("func Gosched() {", " if golabGosched(sys.GetCallerPC()) { return };"),
            Append("newg.parentGoid = callergp.goid", "; golabInherit(newg, callergp)"),
        ],
    ),
    // The assembly code knows the offsets only of the first fields.
    ("runtime/runtime2.go", &[Append("// argument during coroutine transfers\n", "golab golabG;")]),
    ("runtime/traceback.go", &[Append("func printcreatedby(gp *g) {", " golabDescribe(gp);")]),
    ("runtime/time.go", &[Replace("//go:linkname timeSleep time.Sleep", "")]),
    ("runtime/mgc.go", &[Append("func GC() {", " golabBeginGC(); defer golabEndGC();")]),
    (
        "runtime/debug.go",
        &[
            Append("func GOMAXPROCS(n int) int {", " n = 0;"),
            // The course's tests warn of a single one.
            Append("func NumCPU() int {", " if golab.isOn { return 4 };"),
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
            Append(
                "func send(c *hchan, sg *sudog, ep unsafe.Pointer, unlockf func(), skip int) {",
                " golabOnSend(c, getg());",
            ),
            Append(
                "func recv(c *hchan, sg *sudog, ep unsafe.Pointer, unlockf func(), skip int) {",
                " golabOnSend(c, sg.g);",
            ),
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
    (
        "internal/runtime/maps/table.go",
        &[Append(
            "it.entryOffset = rand()",
            "; if GolabOnRange != nil && m.used > 1 { GolabOnRange() }",
        )],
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
    // Solutions seed generators with it. No real process has this one, so none gets their signals.
    ("os/exec.go", &[Replace("return syscall.Getpid()", "return 42424242")]),
    ("os/proc.go", &[Append("func Exit(code int) {", " runtime.GolabExit(code);")]),
    // It would start a thread.
    ("os/signal/signal.go", &[Append("func Notify(c chan<- os.Signal, sig ...os.Signal) {", SKIP)]),
    ("testing/testing.go", &[Append("func (c *common) Fail() {", " runtime.GolabEnd(true);")]),
    (
        "encoding/gob/decode.go",
        &[
            Append(
                "ut *userTypeInfo) (enginePtr **decEngine, err error) {",
                " if golabIsWireType(remoteId, ut) { return golabWireEngine, nil };",
            ),
            Replace("dec.decodeStruct(*enginePtr,", "state.dec.decodeStruct(*enginePtr,"),
        ],
    ),
    (
        "encoding/gob/decoder.go",
        &[
            Append("type Decoder struct {", " golab *golabKnowledge;"),
            Replace("dec.wireType = make(", "dec.golabBegin() // "),
            Append("defer dec.mutex.Unlock()", "; defer dec.golabEndValue()"),
            Replace("dec.decoderCache = make(", "// "),
            Replace("dec.ignorerCache = make(", "// "),
            Replace("wire := new(wireType)", "dec.golabReadType(id); return; var wire *wireType"),
        ],
    ),
    (
        "encoding/gob/encoder.go",
        &[Replace(
            "enc.encode(state.b, reflect.ValueOf(info.wire), wireTypeUserInfo)",
            "enc.golabDescribe(state.b, info)",
        )],
    ),
    ("encoding/gob/type.go", &[Append("type typeInfo struct {", " golabDescription []byte;")]),
    (
        "encoding/gob/encode.go",
        &[Append(
            "state.encodeUint(uint64(length))",
            "; if golabEncodeLog(state, value, op, elemIndir) { return }",
        )],
    ),
    // What is in a pool must not depend on the garbage collector.
    ("sync/pool.go", &[Append("func poolCleanup() {", SKIP)]),
    (
        "sync/mutex.go",
        &[
            Append("type Mutex struct {", HOLDERS),
            Replace("func (m *Mutex) Lock()", "func (m *Mutex) golabLock()"),
            Replace("func (m *Mutex) TryLock()", "func (m *Mutex) golabTryLock()"),
            Replace("func (m *Mutex) Unlock()", "func (m *Mutex) golabUnlock()"),
        ],
    ),
    (
        "sync/rwmutex.go",
        &[
            Append("type RWMutex struct {", HOLDERS),
            Replace("func (rw *RWMutex) Unlock()", "func (rw *RWMutex) golabUnlock()"),
            Replace("func (rw *RWMutex) Lock()", "func (rw *RWMutex) golabLock()"),
            Replace("func (rw *RWMutex) RLock()", "func (rw *RWMutex) golabRLock()"),
            Replace("func (rw *RWMutex) TryLock()", "func (rw *RWMutex) golabTryLock()"),
            Replace("func (rw *RWMutex) TryRLock()", "func (rw *RWMutex) golabTryRLock()"),
            Replace("func (rw *RWMutex) RUnlock()", "func (rw *RWMutex) golabRUnlock()"),
        ],
    ),
    (
        "time/sleep.go",
        &[
            Append("func when(d Duration) int64 {", " d = golabInexact(d);"),
            Append("func AfterFunc(d Duration, f func()) *Timer {", " f = golabInThisProcess(f);"),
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

/// Returns the changed source, or else the first text that doesn't occur as it should.
pub(crate) fn apply(edits: &[Edit], source: &str) -> Result<String, &'static str> {
    let mut source = source.to_string();
    for edit in edits {
        let (old, new, most) = match *edit {
            Append(old, added) => (old, format!("{old}{added}"), 1),
            Replace(old, new) => (old, new.to_string(), 1),
            ReplaceAll(old, new) => (old, new.to_string(), usize::MAX),
        };
        if !(1..=most).contains(&source.matches(old).count()) {
            return Err(old);
        }
        source = source.replace(old, &new);
    }
    Ok(source)
}
