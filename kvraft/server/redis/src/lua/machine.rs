//! Builds the sandbox, and runs one script in it.

use std::{cell::Cell, panic, rc::Rc};

use labgob::Bytes;
use mlua::{
    Error, Function, HookTriggers, Lua, LuaOptions, LuaString, RegistryKey, StdLib, Table, Value,
    VmState, chunk::ChunkMode,
};

use super::{
    call::{Fault, Helpers, NativeCall, NativeResult, State, fail, until_nul},
    interface::{Commands, Stop},
    json,
    limits::HOOK_INTERVAL,
    msgpack, numbers, redis,
    resp::Writer,
    source, strings, structs, tables,
};

/// The most bytes in Lua's heap before a run. Compiled functions may take half of them.
const MAX_IDLE_HEAP: usize = 48 << 20;

/// The globals of Lua's base library that scripts get.
const BASE: &str = "_VERSION assert error gcinfo getmetatable ipairs next pairs pcall rawequal \
                    rawget rawset select setmetatable tonumber tostring type unpack xpcall";

/// One run of a compiled script.
pub(super) struct Request<'a> {
    pub name: &'a [u8],
    pub compiled: &'a RegistryKey,
    pub keys: &'a [Bytes],
    pub arguments: &'a [Bytes],
    pub is_resp3: bool,
    pub seed: u64,
}

/// A Lua state with the sandbox.
pub(super) struct Machine {
    lua: Lua,
    /// A second interpreter, which runs no Lua code. Its scope lends the borrowed [`Commands`] to
    /// `'static` functions. In the first, a script could fill the stack to make such calls fail.
    lender: Lua,
    state: Rc<State>,
    json: Rc<Cell<json::Settings>>,
    globals: Table,
    /// The read-only view of `globals`.
    environment: Table,
    /// `KEYS` and `ARGV`, which each run sets.
    input_names: [LuaString; 2],
    xpcall: Function,
    /// The handler for `xpcall`. It notes the line of an error while the stack still has it.
    note_line: Function,
}

impl Machine {
    pub(crate) fn new() -> mlua::Result<Self> {
        let lua = Lua::new_with(StdLib::STRING | StdLib::TABLE | StdLib::MATH, LuaOptions::new())?;
        let lender = Lua::new_with(StdLib::NONE, LuaOptions::new())?;
        let state: Rc<State> = Rc::default();
        let json: Rc<Cell<json::Settings>> = Rc::default();
        let call = NativeCall::new(&lua, &state);
        let xpcall = lua.globals().get("xpcall")?;
        run_prelude(&call)?;
        let globals = globals(&call, &json)?;
        let environment = tables::view(&call, globals.clone())?;
        globals.set("_G", &environment)?;

        let shared = Rc::clone(&state);
        let note_line = lua.create_function(move |lua, error: Value| {
            let call = NativeCall::new(lua, &shared);
            shared.failed_line.set((1..10).find_map(|level| call.line_in("@user_script", level)));
            Ok(error)
        })?;
        let shared = Rc::clone(&state);
        let triggers = HookTriggers::new().every_nth_instruction(HOOK_INTERVAL);
        lua.set_global_hook(triggers, move |lua, _| {
            let call = NativeCall::new(lua, &shared);
            // A script that could catch a failure of the hook could avoid the clock.
            match call.guard(|| call.step()) {
                Ok(()) => Ok(VmState::Continue),
                Err(fault) => Err(call.raise(Fault::Stop(as_stop(&fault)))),
            }
        })?;
        let input_names = [lua.create_string("KEYS")?, lua.create_string("ARGV")?];
        Ok(Self { lua, lender, state, json, globals, environment, input_names, xpcall, note_line })
    }

    pub(crate) fn compile(&self, text: &[u8]) -> Result<RegistryKey, String> {
        let (_, code) = source::split(text);
        let chunk = self.lua.load(code).set_name("@user_script");
        // Lua 5.1 doesn't verify bytecode, so crafted bytecode could read and write any memory
        // (CVE-2015-4335). Only text is loaded, and scripts have no `load` or `string.dump`.
        let chunk = chunk.set_mode(ChunkMode::Text).set_environment(self.environment.clone());
        // The collector could free the chunk's name while the parser uses it (CVE-2025-49844).
        self.lua.gc_stop();
        let function = chunk.into_function();
        self.lua.gc_restart();
        function.and_then(|function| self.lua.create_registry_value(function)).map_err(|error| {
            let message = match error {
                Error::SyntaxError { message, .. } => message,
                other => other.to_string(),
            };
            format!("ERR Error compiling script (new function): {message}")
        })
    }

    /// Collects garbage if the heap is large. Returns false if that doesn't free enough.
    pub(crate) fn make_room(&self) -> bool {
        if self.lua.used_memory() <= MAX_IDLE_HEAP {
            return true;
        }
        self.lua.expire_registry_values();
        self.lua.gc_collect().is_ok() && self.lua.used_memory() <= MAX_IDLE_HEAP / 2
    }

    pub(crate) fn run(
        &self,
        request: &Request,
        commands: &mut dyn Commands,
        reply: &mut Vec<u8>,
    ) -> Result<(), Stop> {
        let State { limits, buffers, random, .. } = &*self.state;
        // No script sees the settings of an earlier one.
        self.json.set(json::Settings::default());
        random.set(numbers::scramble(request.seed));
        limits.max_reply.set(commands.max_reply());
        let max_memory = commands.max_memory();
        let result = self.lender.scope(|scope| {
            let store = scope.create_function_mut(|_, is_command: bool| {
                Ok(if is_command {
                    buffers.borrow_mut().run(commands)
                } else {
                    commands.has_time()
                })
            })?;
            limits.begin(store, self.lua.used_memory(), max_memory);
            Ok(self.evaluate(request, reply))
        });
        // Nothing of this run may reach the next.
        buffers.take();
        self.state.thrown.take();
        self.state.failed_line.take();
        if let Some(payload) = limits.panic.take() {
            panic::resume_unwind(payload);
        }
        if let Some(stop) = limits.stop.take() {
            return Err(stop);
        }
        let Ok(evaluated) = result else { return Err(Stop::Memory) };
        evaluated.map_err(|fault| as_stop(&fault))
    }

    fn evaluate(&self, request: &Request, reply: &mut Vec<u8>) -> NativeResult {
        let call = NativeCall::new(&self.lua, &self.state);
        for (name, words) in self.input_names.iter().zip([request.keys, request.arguments]) {
            let list = self.lua.create_table_with_capacity(words.len(), 0)?;
            for (at, word) in words.iter().enumerate() {
                list.raw_seti(at + 1, call.string(word)?)?;
            }
            self.globals.raw_set(name, list)?;
        }
        // mlua is much slower under a limit, so it has one only while the script runs.
        self.lua.set_memory_limit(self.state.limits.max_heap.get())?;
        let result = self.xpcall.call((request.compiled, &self.note_line));
        self.lua.set_memory_limit(0)?;
        for name in &self.input_names {
            self.globals.raw_set(name, false)?;
        }

        let (is_ok, value): (bool, Value) = result?;
        let mut writer = Writer::new(&call, request.is_resp3, reply);
        if is_ok {
            return writer.value(&value, 0);
        }
        let mut message = describe_error(&call, &call.caught(value)?)?;
        if message.ends_with(tables::BEYOND_OWN_LIMIT.as_bytes()) {
            return Err(Stop::Fixed("unpacks more than 7900 values at a time").into());
        }
        if let Some(line) = self.state.failed_line.get() {
            let name = request.name.escape_ascii();
            message.extend(format!(" script: {name}, on @user_script:{line}.").bytes());
        }
        writer.line(b'-', &message)
    }
}

/// Outside a script's own calls, Lua fails only for a lack of memory or stack.
fn as_stop(fault: &Fault) -> Stop {
    if let Fault::Stop(stop) = fault { *stop } else { Stop::Memory }
}

fn describe_error(call: &NativeCall, error: &Value) -> NativeResult<Vec<u8>> {
    if let Value::Table(table) = error {
        let text = call.to_bytes(&table.raw_get("err")?)?;
        return Ok(until_nul(text.as_deref().unwrap_or(b"ERR unknown error")).to_vec());
    }
    Ok(match call.to_bytes(error)? {
        Some(text) => [b"ERR ", until_nul(&text)].concat(),
        None => format!("ERR {}", error.to_string()?).into(),
    })
}

fn run_prelude(call: &NativeCall) -> mlua::Result<()> {
    let rust = call.lua.create_table()?;
    call.define(&rust, "caught", |call| call.caught(call.value(1).clone()))?;
    call.define(&rust, "next_match", strings::next_match)?;
    let prelude = call.lua.load(include_str!("prelude.lua")).set_name("=prelude");
    call.lua.gc_stop();
    let table: Table = prelude.call(rust)?;
    call.lua.gc_restart();
    let helpers = Helpers {
        pcall: table.get("pcall")?,
        index: table.get("index")?,
        interruptible: table.get("interruptible")?,
        shift: table.get("shift")?,
        matches: table.get("matches")?,
    };
    call.state.helpers.get_or_init(|| helpers);
    Ok(())
}

fn globals(call: &NativeCall, json: &Rc<Cell<json::Settings>>) -> mlua::Result<Table> {
    let globals = call.lua.create_table()?;
    for name in BASE.split(' ') {
        globals.set(name, call.lua.globals().get::<Value>(name)?)?;
    }
    tables::guard_base(call, &globals)?;
    for (name, library) in [
        ("bit", numbers::bit_library(call)?),
        ("cjson", json::library(call, json)?),
        ("cmsgpack", msgpack::library(call)?),
        ("math", numbers::math_library(call)?),
        ("redis", redis::library(call)?),
        ("string", strings::library(call)?),
        ("struct", structs::library(call)?),
        ("table", tables::library(call)?),
    ] {
        globals.set(name, tables::view(call, library)?)?;
    }
    // All strings share one metatable, so a change to it would outlast the script.
    let of_strings: Table = globals.get::<Function>("getmetatable")?.call("")?;
    let shown = call.lua.create_table_from([("__index", globals.get::<Table>("string")?)])?;
    of_strings.set("__metatable", tables::view(call, shown)?)?;

    let metatable = call.lua.create_table()?;
    call.define(&metatable, "__index", missing_global)?;
    globals.set_metatable(Some(metatable))?;
    Ok(globals)
}

fn missing_global(call: &NativeCall) -> NativeResult {
    let Some(name) = call.to_bytes(call.value(2))? else {
        return fail("Second argument to luaProtectedTableError must be a string or number");
    };
    let problem = b"Script attempted to access nonexistent global variable '";
    fail([problem, until_nul(&name), b"'"].concat())
}
