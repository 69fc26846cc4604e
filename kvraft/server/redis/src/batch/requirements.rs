//! What a batch must know of a command, beside what the command asks the store.

use kvraft_host::resp::Arguments;

#[derive(Clone, Copy)]
pub(crate) struct Requirements {
    pub is_write: bool,
    pub sharing: Sharing,
    pub extra: Extra,
}

/// With which other commands a command can share a request to the store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sharing {
    Any,
    /// It would change a value even if the response had no room for it. So the others must not
    /// return values.
    WithoutOtherValues,
    /// It may take long, or need several pages.
    Alone,
    /// Its plain form may need several pages, but the leader does it quickly.
    Paged,
}

impl Sharing {
    pub(crate) fn needs_own_request(self) -> bool {
        matches!(self, Self::Alone | Self::Paged)
    }
}

/// What a command needs beside its arguments. The sizes are upper limits.
#[derive(Clone, Copy, Default)]
pub(crate) struct Extra {
    /// What the commands for the store repeat.
    pub repeated: usize,
    /// The gap that the store may fill. This also counts as input of the client.
    pub filled: usize,
}

impl Extra {
    /// Returns how much room the command takes in a batch.
    pub(crate) fn size(self, arguments: Arguments<'_>) -> usize {
        arguments.size() + self.repeated + self.filled
    }
}
