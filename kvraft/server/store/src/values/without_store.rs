//! Takes the place of the three tables that only a whole store creates. Without one, `Values` has
//! `None` for each, so their code needn't be compiled. No value of these types can exist.

use super::{Edit, Footprint, Replaced, Value};
use labgob::Bytes;
use std::convert::Infallible;

#[derive(Clone)]
pub(crate) enum Backlog {}

impl Backlog {
    pub(super) fn on_change(&mut self, _: &Bytes, _: Edit<'_>, _: Option<u64>) {
        match *self {}
    }

    pub(super) fn on_clear(&mut self) {
        match *self {}
    }
}

#[derive(Clone)]
pub(super) struct Frozen {
    pub cleared: Option<Replaced>,
    never: Infallible,
}

impl Frozen {
    pub fn needs(&self, _: &Bytes) -> bool {
        match self.never {}
    }

    pub fn keep(&mut self, _: &Bytes, _: Option<(Value, Option<u64>)>) {
        match self.never {}
    }
}

#[derive(Clone)]
pub(super) enum Index {}

impl Index {
    pub fn set(&mut self, _: &Bytes, _: Footprint) {
        match *self {}
    }

    pub fn remove(&mut self, _: &Bytes) {
        match *self {}
    }

    pub fn clear(&mut self) {
        match *self {}
    }
}
