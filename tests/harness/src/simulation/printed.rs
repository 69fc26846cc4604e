//! Puts what the code under test prints into the trace, at its step.

use labrpc::{Event, Process, Record, Trace, World};
use std::sync::OnceLock;

static SOURCE: OnceLock<fn() -> String> = OnceLock::new();

/// Sets the function that returns what the process has printed since its last call. The process must
/// make one run at a time.
pub fn read_printed_with(source: fn() -> String) {
    SOURCE.get_or_init(|| source);
}

/// The printed lines of a run, as notes.
pub(super) struct Printed {
    source: Option<fn() -> String>,
    notes: Vec<Record>,
}

impl Printed {
    pub(crate) fn new(trace: &Trace) -> Self {
        let source = if trace.is_on() { SOURCE.get().copied() } else { None };
        let printed = Self { source, notes: Vec::new() };
        printed.discard();
        printed
    }

    /// Keeps what the latest step has printed.
    pub(crate) fn keep(&mut self, world: &World<impl Process>) {
        if self.source.is_some() {
            let mut notes = self.new_notes(world);
            self.notes.append(&mut notes);
        }
    }

    pub(crate) fn discard(&self) {
        if let Some(source) = self.source {
            source();
        }
    }

    fn new_notes(&self, world: &World<impl Process>) -> Vec<Record> {
        let text = self.source.map_or_default(|source| source());
        let begins_step = |record: &&Record| {
            use Event::{Boot, Deliver, Lost, Poke, Wake};
            matches!(record.event, Boot { .. } | Deliver { .. } | Lost { .. } | Poke | Wake)
        };
        let Some(step) = world.trace().records().rfind(begins_step) else { return Vec::new() };
        let note = |line: &str| {
            let event = Event::Note { what: "printed".into(), detail: line.into() };
            Record { event, ..*step }
        };
        text.lines().map(note).collect()
    }

    /// Returns the trace with the notes. Includes those of a step that has panicked.
    pub(crate) fn merge(&self, world: &World<impl Process>) -> Vec<Record> {
        let mut notes = self.notes.iter().cloned().chain(self.new_notes(world)).peekable();
        let mut merged = Vec::new();
        for record in world.trace().records() {
            while let Some(note) = notes.next_if(|it| it.number < record.number) {
                merged.push(note);
            }
            merged.push(record.clone());
        }
        merged.extend(notes);
        merged
    }
}
