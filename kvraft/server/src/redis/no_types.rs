//! Takes the place of `types.rs` without the feature `types`.

#![expect(clippy::unused_self, reason = "the signatures are those of `types.rs`")]

use super::connection::Connection;
use super::connection::table::Entry;
use super::mailbox::Address;
use super::shared::Shared;
use crate::Server;
use kvraft::rsm::Finished;
use kvraft::store::{Response, Store};
use kvraft_groups::Member;
use labrpc::Instant;
use replicated::dispatch::{Cx, Figure, Work};
use replicated::resp::Arguments;
use std::rc::Rc;

#[derive(Default)]
pub(crate) struct Types(());

impl Types {
    pub fn store(max_data: usize) -> Store {
        Store::large(max_data)
    }

    pub fn use_real_time(&self, _: bool) {}

    pub fn entries(&self) -> &'static [Entry] {
        &[]
    }

    pub fn find(&self, _: &Connection, _: Arguments<'_>, _: u16) -> Option<&'static Entry> {
        None
    }

    pub fn leave(&self, _: &Address) {}
}

pub(crate) struct Driver {
    pub types: Rc<Types>,
}

impl Driver {
    pub fn new(_: &Rc<Shared>, _: usize) -> Self {
        Self { types: Rc::default() }
    }

    pub fn work(&mut self, _: &Server, _: Work<'_, Store>) -> bool {
        false
    }

    pub fn finish_round(&mut self, _: &mut Server, _: &mut Cx<'_, Store>) {}

    pub fn advance(&mut self, _: &mut Server, _: &mut Cx<'_, Store>, _: &mut Member) {}

    pub fn next_finished(&mut self) -> Option<Finished<Response>> {
        None
    }

    pub fn take_woken(&mut self, _: &mut Vec<usize>) {}

    pub fn next_wakeup(&self) -> Option<Instant> {
        None
    }

    pub fn on_output(&mut self) {}

    pub fn stop(&mut self) {}

    pub fn is_idle(&self) -> bool {
        true
    }

    pub fn figures(&self, _: &Server) -> Vec<Figure> {
        Vec::new()
    }
}
