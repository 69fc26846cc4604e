//! The conditions that a simulation checks.

use crate::{Process, World};
use std::fmt;

/// What a property returns: a `bool`, or a `Result` whose error says what is wrong.
pub trait Verdict {
    /// Returns the reason if the property doesn't hold. The reason may be empty.
    fn into_result(self) -> Result<(), String>;
}

impl Verdict for bool {
    #[inline]
    fn into_result(self) -> Result<(), String> {
        if self { Ok(()) } else { Err(String::new()) }
    }
}

impl<E: fmt::Display> Verdict for Result<(), E> {
    fn into_result(self) -> Result<(), String> {
        self.map_err(|why| why.to_string())
    }
}

/// A property with what it remembers of one run.
pub(super) type Monitor<'a, P> = Box<dyn FnMut(&World<P>) -> Result<(), String> + 'a>;

pub(super) struct Property<'a, P: Process> {
    pub name: String,
    new_monitor: Box<dyn Fn() -> Monitor<'a, P> + Sync + 'a>,
}

impl<'a, P: Process> Property<'a, P> {
    pub(crate) fn new<V: Verdict>(
        name: &str,
        holds: impl FnMut(&World<P>) -> V + Clone + Sync + 'a,
    ) -> Self {
        let new_monitor = move || -> Monitor<'a, P> {
            let mut holds = holds.clone();
            Box::new(move |world| holds(world).into_result())
        };
        Self { name: name.into(), new_monitor: Box::new(new_monitor) }
    }

    pub(crate) fn monitor(&self) -> Monitor<'a, P> {
        (self.new_monitor)()
    }
}
