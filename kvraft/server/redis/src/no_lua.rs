//! Takes the place of `lua.rs` without the feature `types`. No script reaches it: such a server
//! sends nothing to the leader's path, and its store refuses what other servers send there.

#![expect(clippy::unused_self, reason = "the signatures are those of `lua.rs`")]

#[path = "lua/interface.rs"]
mod interface;

use crate::scripts::cache::Name;
pub(crate) use interface::{Commands, Stop};
use labgob::Bytes;

#[derive(Default)]
pub(crate) struct Interpreter(());

impl Interpreter {
    pub(crate) fn compile(&mut self, _: Name, _: &[u8]) -> Result<(), String> {
        Err("ERR this server was built without the feature 'types', so it has no Lua".into())
    }

    pub(crate) fn reset(&mut self) {}

    pub(crate) fn run(
        &mut self,
        _: Name,
        _: &[Bytes],
        _: &[Bytes],
        _: bool,
        _: &mut dyn Commands,
        _: &mut Vec<u8>,
    ) -> Result<(), Stop> {
        unreachable!("no script is ever compiled")
    }
}
