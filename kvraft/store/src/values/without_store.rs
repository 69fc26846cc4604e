//! Takes the place of the four tables that only a whole store creates. Without one, [`Values`] has
//! `None` for each, so their code needn't be compiled. No value of these types can exist.

use super::{Deadlines, Edit, Replaced, Value, Values};
use crate::policy::Policy;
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
    pub fn set(&mut self, _: &Bytes, _: usize, _: [Option<u64>; 2], _: &Deadlines) {
        match *self {}
    }

    pub fn remove(&mut self, _: &Bytes, _: [Option<u64>; 2], _: &Deadlines) {
        match *self {}
    }

    pub fn clear(&mut self) {
        match *self {}
    }
}

#[derive(Clone)]
pub(super) enum Recency {}

impl Recency {
    pub fn on_change(&self, _: &Bytes, _: bool, _: bool) {
        match *self {}
    }

    pub fn on_clear(&mut self) {
        match *self {}
    }

    pub fn free_some(&mut self) {
        match *self {}
    }
}

#[expect(clippy::unused_self, reason = "those of `recency.rs` use it")]
impl Values {
    pub(super) fn on_read(&self, _: &[u8]) {}

    pub(super) fn policy(&self) -> Policy {
        Policy::NoEviction
    }

    pub(super) fn set_policy(&mut self, _: Policy) {}
}
