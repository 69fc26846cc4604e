//! Divides a request into *units*, each of which the leader does wholly or not at all.
//!
//! A call is a unit. Among plain commands, the leader can't see where a transaction or an `MSET`
//! ends, so neighbours form one unit. A database's limit would refuse them together. So a server
//! that knows of a limit ends its request with a *marker*, which has the lengths of the units. To a
//! replica or an older leader, that is a read of no keys.

use kvraft_engine::Envelope;
use kvraft_store::calls::Mode;
use kvraft_store::{Command, Response};

/// Returns the marker for units with these numbers of commands.
pub(crate) fn marker(lengths: &[usize]) -> Command {
    Command::from(Envelope::new(Envelope::UNITS, &lengths))
}

/// Iterates over the units of a request, without its marker.
pub(crate) struct Units<'a> {
    rest: &'a [Command],
    lengths: Option<std::vec::IntoIter<usize>>,
}

impl<'a> Units<'a> {
    #[inline]
    pub(crate) fn of(commands: &'a [Command]) -> Self {
        if let [rest @ .., last] = commands
            && !rest.is_empty()
            && let Ok(envelope) = Envelope::try_from(last)
            && envelope.kind == Envelope::UNITS
            && let Ok(lengths) = envelope.open::<Vec<usize>>()
        {
            return Self { rest, lengths: Some(lengths.into_iter()) };
        }
        Self { rest: commands, lengths: None }
    }

    pub(crate) fn are_marked(&self) -> bool {
        self.lengths.is_some()
    }
}

impl<'a> Iterator for Units<'a> {
    type Item = &'a [Command];

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let marked = self.lengths.as_mut().and_then(Iterator::next).unwrap_or(usize::MAX);
        let longest = self.rest.get(..marked.max(1)).unwrap_or(self.rest);
        let unit = longest.chunk_by(|a, b| !a.has_call() && !b.has_call()).next()?;
        self.rest = &self.rest[unit.len()..];
        Some(unit)
    }
}

/// Returns the mode of a call, or that of the last call in a transaction.
pub(crate) fn mode_of(command: &Command) -> Option<Mode> {
    match command {
        Command::Call(call) => Some(call.mode),
        Command::When { then, .. } => mode_of(then.last()?),
        _ => None,
    }
}

/// Returns the response to the call that [`mode_of`] finds.
pub(crate) fn last_response(responses: &[Response]) -> Option<&Response> {
    match responses.last()? {
        Response::All(all) => all.last(),
        response => Some(response),
    }
}
