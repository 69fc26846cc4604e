//! Runs Lua scripts as Redis 7.2 does, within limits of time and memory.
//!
//! The interpreter is Lua 5.1. Its hook can't interrupt a function that is written in C. So the
//! library functions that could run for long are replaced by Rust functions that count their work.

mod call;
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

use std::collections::BTreeMap;

use labgob::Bytes;
use mlua::RegistryKey;
use replicated::resp::NO_SCRIPT;
use sha1_smol::Sha1;

use self::machine::{Machine, Request};

/// The most bytes in the text of a script.
pub(crate) const MAX_SCRIPT: usize = 256 << 10;
const MAX_CACHED_BYTES: usize = 32 << 20;
const MAX_CACHED_SCRIPTS: usize = 10_000;

/// What a script needs from the store.
pub(crate) trait Commands {
    /// Does a command and appends its RESP reply, which may be an error. Returns false if a limit
    /// is exceeded: the script must end, and no `pcall` can catch that.
    fn call(&mut self, words: &[Bytes], is_resp3: bool, reply: &mut Vec<u8>) -> bool;
    /// Reads a clock and sends heartbeats. Returns false if the script must end.
    fn has_time(&mut self) -> bool;
    /// Notes that the script has the flag `no-writes` in its `#!lua` line.
    fn forbid_writes(&mut self);
}

/// Why a script was ended. The caller undoes all writes, and drops the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// A method of [`Commands`] returned false.
    Told,
    /// The script needs more than 64 MiB, or too much of the thread's stack.
    Memory,
    /// The reply exceeds 16 MiB.
    Reply,
}

/// The SHA-1 of a script, in lower-case hex.
type Name = [u8; 40];

struct Script {
    text: Bytes,
    is_read_only: bool,
    compiled: Option<RegistryKey>,
    last_use: u64,
}

/// The most recently used scripts, and an interpreter for them.
#[derive(Default)]
pub(crate) struct Scripts {
    by_name: BTreeMap<Name, Script>,
    by_last_use: BTreeMap<u64, Name>,
    bytes: usize,
    uses: u64,
    machine: Option<Machine>,
}

impl Scripts {
    /// Compiles and keeps a script. Returns its SHA-1 in hex, or Redis's error without `-` and CRLF.
    pub fn learn(&mut self, text: &Bytes) -> Result<String, String> {
        let hex = Sha1::from(text).digest().to_string();
        let name = parse_name(hex.as_bytes()).expect("a SHA-1 has 40 digits");
        if !self.by_name.contains_key(&name) {
            let script = self.compile(text).map_err(|error| error.replace(['\r', '\n'], " "))?;
            self.bytes += text.len();
            self.by_name.insert(name, script);
        }
        self.touch(&name);
        while (self.bytes > MAX_CACHED_BYTES || self.by_name.len() > MAX_CACHED_SCRIPTS)
            && let Some((_, oldest)) = self.by_last_use.pop_first()
        {
            self.bytes -= self.by_name.remove(&oldest).map_or(0, |script| script.text.len());
        }
        Ok(hex)
    }

    /// Returns the text of a script. The name may be in any letter case.
    pub fn text(&self, name: &[u8]) -> Option<Bytes> {
        Some(self.by_name.get(&parse_name(name)?)?.text.clone())
    }

    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// Forgets all scripts.
    pub fn flush(&mut self) {
        *self = Self { uses: self.uses, ..Self::default() };
    }

    /// Replaces the Lua state and keeps the texts. Must be called after a panic.
    pub fn reset(&mut self) {
        self.machine = None;
        for script in self.by_name.values_mut() {
            script.compiled = None;
        }
    }

    /// Runs a script, and appends its RESP reply or error.
    pub fn run(
        &mut self,
        name: &[u8],
        keys: &[Bytes],
        arguments: &[Bytes],
        is_resp3: bool,
        commands: &mut dyn Commands,
        reply: &mut Vec<u8>,
    ) -> Result<(), Stop> {
        self.trim();
        let name = parse_name(name).unwrap_or([0; 40]);
        self.touch(&name);
        let Some(script) = self.by_name.get_mut(&name) else {
            reply.extend(format!("-{NO_SCRIPT}\r\n").bytes());
            return Ok(());
        };
        if script.is_read_only {
            commands.forbid_writes();
        }
        let machine = self.machine.get_or_insert_with(Machine::new);
        let compiled = script.compiled.get_or_insert_with(|| {
            machine.compile(&script.text).expect("a cached script has compiled before")
        });
        let request = Request { name: &name, compiled, keys, arguments, is_resp3, seed: self.uses };
        let result = machine.run(&request, commands, reply);
        if result == Err(Stop::Memory) {
            self.reset();
        }
        result
    }

    fn compile(&mut self, text: &Bytes) -> Result<Script, String> {
        source::check_size(text)?;
        let is_read_only = source::is_read_only(text)?;
        self.trim();
        let compiled = Some(self.machine.get_or_insert_with(Machine::new).compile(text)?);
        Ok(Script { text: text.clone(), is_read_only, compiled, last_use: 0 })
    }

    fn touch(&mut self, name: &Name) {
        if let Some(script) = self.by_name.get_mut(name) {
            self.uses += 1;
            self.by_last_use.remove(&script.last_use);
            self.by_last_use.insert(self.uses, *name);
            script.last_use = self.uses;
        }
    }

    /// Bounds the memory of compiled functions, and of the garbage from earlier runs.
    fn trim(&mut self) {
        if self.machine.as_ref().is_some_and(|machine| !machine.make_room()) {
            self.reset();
        }
    }
}

fn parse_name(name: &[u8]) -> Option<Name> {
    Some(Name::try_from(name).ok()?.map(|digit| digit.to_ascii_lowercase()))
}
