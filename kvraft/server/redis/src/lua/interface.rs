//! What a script and its caller need from each other.

use labgob::Bytes;

/// What a script needs from the store.
pub(crate) trait Commands {
    /// Does a command and appends its RESP reply, which may be an error. Returns false if a limit
    /// is exceeded: the script must end, and no `pcall` can catch that.
    fn call(&mut self, words: &[Bytes], is_resp3: bool, reply: &mut Vec<u8>) -> bool;
    /// Reads a clock. Returns false if the script must end.
    fn has_time(&mut self) -> bool;
    /// Returns how many bytes the script may add to the heap.
    fn max_memory(&self) -> usize;
    /// Returns how long the script's reply may be.
    fn max_reply(&self) -> usize;
    /// Notes that the script has the flag `no-writes` in its `#!lua` line.
    fn forbid_writes(&mut self);
}

/// Why a script was ended. The caller undoes all writes, and drops the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// A method of [`Commands`] returned false.
    ByStore,
    /// The script needs too much memory, or too much of the thread's stack.
    Memory,
    /// The reply is too long.
    Reply,
    /// The script has exceeded a limit that Redis doesn't have. The text says what it has done.
    Fixed(&'static str),
}
