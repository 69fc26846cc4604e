//! The commands that a batch has for the store, with their responses.

use kvraft_store::{Command, Response};
use std::mem;
use std::ops::{Deref, DerefMut, Range};

/// For how many items and commands a connection keeps memory between batches.
const KEPT: usize = 32;

/// Fills a place whose response hasn't arrived, or has been dropped.
const NO_RESPONSE: Response = Response::Stored;

/// A slice of commands, each with a response. A command is *open* while it needs its response.
///
/// From [`Self::open_new`] on, the three vectors have the same length. They are separate because
/// requests are made from slices of commands, and answers from slices of responses.
#[derive(Default)]
pub(super) struct Commands {
    list: Vec<Command>,
    responses: Vec<Response>,
    is_open: Vec<bool>,
}

impl Commands {
    /// Returns the vector to which new commands are appended. [`Self::open_new`] must follow.
    #[inline]
    pub(crate) fn for_adding(&mut self) -> &mut Vec<Command> {
        &mut self.list
    }

    /// Opens the commands that were added, and makes room for their responses.
    #[inline]
    pub(crate) fn open_new(&mut self) {
        self.responses.resize(self.list.len(), NO_RESPONSE);
        self.is_open.resize(self.list.len(), true);
    }

    /// Changes the number of places, after the last request. A new place gets a read that is never
    /// sent, so that an item's places stay valid for both commands and responses.
    pub(crate) fn expect_responses(&mut self, count: usize) {
        self.list.resize(count, Command::Count);
        self.open_new();
    }

    #[inline]
    pub(crate) fn is_any_open(&self, places: Range<usize>) -> bool {
        self.is_open[places].contains(&true)
    }

    /// Iterates over the places in a range whose commands are open.
    #[inline]
    pub(crate) fn open_in(&self, places: Range<usize>) -> impl Iterator<Item = usize> {
        places.filter(|at| self.is_open[*at])
    }

    #[inline]
    pub(crate) fn close(&mut self, places: Range<usize>) {
        self.is_open[places].fill(false);
    }

    #[inline]
    pub(crate) fn reopen(&mut self, at: usize) {
        self.is_open[at] = true;
    }

    #[inline]
    pub(crate) fn responses(&self) -> &[Response] {
        &self.responses
    }

    #[inline]
    pub(crate) fn responses_mut(&mut self) -> &mut [Response] {
        &mut self.responses
    }

    /// Iterates over the responses of the open commands in a range.
    #[inline]
    pub(crate) fn open_responses(
        &mut self,
        places: Range<usize>,
    ) -> impl Iterator<Item = &mut Response> {
        let all = self.responses[places.clone()].iter_mut().zip(&self.is_open[places]);
        all.filter_map(|(response, is_open)| is_open.then_some(response))
    }

    #[inline]
    pub(crate) fn drop_responses(&mut self, places: Range<usize>) {
        self.responses[places].fill(NO_RESPONSE);
    }

    /// Drops all commands and responses, and returns their memory for the next batch.
    #[inline]
    pub(crate) fn emptied(&mut self) -> Self {
        Self {
            list: emptied(&mut self.list),
            responses: emptied(&mut self.responses),
            is_open: emptied(&mut self.is_open),
        }
    }
}

impl Deref for Commands {
    type Target = [Command];

    #[inline]
    fn deref(&self) -> &[Command] {
        &self.list
    }
}

impl DerefMut for Commands {
    #[inline]
    fn deref_mut(&mut self) -> &mut [Command] {
        &mut self.list
    }
}

/// Clears a vector and takes it, with memory for at most [`KEPT`] elements.
#[inline]
pub(super) fn emptied<T>(list: &mut Vec<T>) -> Vec<T> {
    list.clear();
    list.shrink_to(KEPT);
    mem::take(list)
}
