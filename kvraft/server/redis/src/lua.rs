//! Runs Lua scripts as Redis 7.2 does, within limits of time and memory.
//!
//! The interpreter is Lua 5.1. Its hook can't interrupt a function that is written in C. So the
//! library functions that could run for long are replaced by Rust functions that count their work.
//!
//! `docs/use/TYPES.md` has the main differences from Redis. These are the rare ones:
//!
//! - `xpcall` runs its handler after unwinding the stack.
//! - `pairs` finds nothing in `_G` or in a library's table.
//! - An error in a callback of `gsub` or `sort` reports the line of the call to `gsub` or `sort`.
//! - After an error, a `gmatch` iterator raises the same error again.
//! - Line breaks in error messages become spaces.
//! - Many long strings that differ in only a few bytes are slow: Redis has patched Lua's hash.
//! - A transaction prepares a command when it queues it. So `SCRIPT LOAD` caches the script then,
//!   and scripts and collection commands ignore an earlier `HELLO` in the same transaction.

mod call;
mod interface;
mod json;
mod limits;
mod machine;
mod msgpack;
mod numbers;
mod pattern;
mod redis;
mod resp;
mod source;
mod strings;
mod structs;
mod tables;
#[cfg(test)]
mod tests;

use self::machine::{Machine, Request};
use crate::scripts::cache::{MAX_SCRIPTS, Name};
pub(crate) use interface::{Commands, Stop};
use labgob::Bytes;
use mlua::RegistryKey;
use std::collections::BTreeMap;

/// The most compiled functions. It exceeds the size of the script cache, so that a client which
/// uses the whole cache doesn't have all its scripts compiled again and again.
const MAX_COMPILED: usize = 2 * MAX_SCRIPTS;

struct Compiled {
    function: RegistryKey,
    is_read_only: bool,
}

/// A Lua state, and the scripts that it has compiled. It forgets them all when it has grown too
/// large, so its caller keeps their texts.
#[derive(Default)]
pub(crate) struct Interpreter {
    machine: Option<Machine>,
    compiled: BTreeMap<Name, Compiled>,
    /// The seed for the random numbers of the next script.
    runs: u64,
}

impl Interpreter {
    /// Compiles a script, unless it is compiled already. Fails with the text of Redis's error.
    pub(crate) fn compile(&mut self, name: Name, text: &[u8]) -> Result<(), String> {
        // This bounds the memory of compiled functions, and of the garbage from earlier runs.
        if self.machine.as_ref().is_some_and(|machine| !machine.make_room()) {
            self.reset();
        }
        if self.compiled.contains_key(&name) {
            return Ok(());
        }
        source::check_size(text)?;
        let is_read_only = source::is_read_only(text)?;
        if self.compiled.len() >= MAX_COMPILED {
            self.reset();
        }
        let new = || Machine::new().expect("the sandbox depends on no input");
        let function = self.machine.get_or_insert_with(new).compile(text)?;
        self.compiled.insert(name, Compiled { function, is_read_only });
        Ok(())
    }

    /// Replaces the Lua state, and forgets all scripts. Must be called after a panic.
    pub(crate) fn reset(&mut self) {
        self.machine = None;
        self.compiled.clear();
    }

    /// Runs a script, and appends its reply or error. Panics unless it is the script that was
    /// [compiled](Self::compile) last, since compiling can replace the Lua state.
    pub(crate) fn run(
        &mut self,
        name: Name,
        keys: &[Bytes],
        arguments: &[Bytes],
        is_resp3: bool,
        commands: &mut dyn Commands,
        reply: &mut Vec<u8>,
    ) -> Result<(), Stop> {
        let machine = self.machine.as_ref().expect("it has compiled the script");
        let script = &self.compiled[&name];
        if script.is_read_only {
            commands.forbid_writes();
        }
        self.runs += 1;
        let request = Request {
            name: name.as_bytes(),
            compiled: &script.function,
            keys,
            arguments,
            is_resp3,
            seed: self.runs,
        };
        let result = machine.run(&request, commands, reply);
        // A heap that has grown so large would stay until the next script.
        if result == Err(Stop::Memory) || !machine.make_room() {
            self.reset();
        }
        result
    }
}
