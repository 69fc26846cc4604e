//! What each command for the store sends there. The table in `connection` names these functions.

pub(crate) mod arguments;
pub(crate) mod expiry;
pub(crate) mod keys;
pub(crate) mod locks;
pub(crate) mod strings;

use super::shared::Shared;
use super::types::Types;
use arguments::{Built, Extra};
use kvraft::store::Command;
use replicated::resp::Arguments;

/// Appends what a client's command asks the store.
pub(crate) type Build = fn(Arguments<'_>, &Shared, &mut Vec<Command>) -> Built;

/// A [`Build`], which may also need the scripts or the subscribers of its server.
#[derive(Clone, Copy)]
pub(crate) enum Builder {
    Plain(Build),
    WithTypes(fn(Arguments<'_>, &Shared, &Types, &mut Vec<Command>) -> Built),
}

impl Builder {
    pub fn build(
        self,
        arguments: Arguments<'_>,
        shared: &Shared,
        types: &Types,
        to: &mut Vec<Command>,
    ) -> Built {
        match self {
            Self::Plain(build) => build(arguments, shared, to),
            Self::WithTypes(build) => build(arguments, shared, types, to),
        }
    }
}

/// A command for the store.
#[derive(Clone, Copy)]
pub(crate) struct Ask {
    pub builder: Builder,
    pub is_write: bool,
    pub company: Company,
    pub extra: fn(Arguments<'_>) -> Extra,
}

/// With which other commands the store can do a command together.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Company {
    Any,
    /// It would change a value even if the response had no room for it. So the others must not return values.
    NoOtherValues,
    /// It may take long, or need several pages.
    None,
}
