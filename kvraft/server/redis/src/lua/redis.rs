//! The library `redis`.

use labgob::Bytes;
use mlua::{Table, Value};
use sha1_smol::Sha1;

use super::{
    call::{NativeCall, NativeResult, throw, until_nul},
    limits::{StoreRequest, VALUE},
    numbers,
    resp::{self, error_table, tagged},
};

const WRONG_ARGUMENTS: &[u8] = b"ERR wrong number or type of arguments";

const CONSTANTS: [(&str, i32); 10] = [
    ("LOG_DEBUG", 0),
    ("LOG_VERBOSE", 1),
    ("LOG_NOTICE", 2),
    ("LOG_WARNING", 3),
    ("REPL_NONE", 0),
    ("REPL_AOF", 1),
    ("REPL_SLAVE", 2),
    ("REPL_REPLICA", 2),
    ("REPL_ALL", 3),
    ("REDIS_VERSION_NUM", 0x07_02_00),
];

pub(super) fn library(call: &NativeCall) -> mlua::Result<Table> {
    let library = call.lua.create_table_from(CONSTANTS)?;
    library.set("REDIS_VERSION", "7.2.0")?;
    call.define(&library, "call", |call| command(call, throw))?;
    call.define(&library, "pcall", |call| command(call, Ok))?;
    call.define(&library, "error_reply", |call| {
        let [Value::String(text)] = call.arguments else {
            return error_table(call, WRONG_ARGUMENTS);
        };
        let text = text.as_bytes();
        error_table(call, until_nul(text.strip_prefix(b"-").unwrap_or(&text)))
    })?;
    call.define(&library, "status_reply", |call| match call.arguments {
        [text @ Value::String(_)] => tagged(call, "ok", text.clone()),
        _ => error_table(call, WRONG_ARGUMENTS),
    })?;
    call.define(&library, "sha1hex", sha1hex)?;
    call.define(&library, "log", log)?;
    call.define(&library, "setresp", |call| {
        let version @ (2 | 3) = only_number(call, "setresp")? else {
            return refuse(call, "RESP version must be 2 or 3.");
        };
        call.state.buffers.borrow_mut().is_resp3 = version == 3;
        Ok(())
    })?;
    // Replicas must not differ, so every write is replicated whatever the script asks for.
    call.define(&library, "set_repl", |call| match only_number(call, "set_repl")? {
        0..=3 => Ok(()),
        _ => refuse(
            call,
            "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.",
        ),
    })?;
    call.define(&library, "replicate_commands", |_| Ok(Value::Boolean(true)))?;
    // The store has no permissions for single commands.
    call.define(&library, "acl_check_cmd", |call| match invalid_command(call) {
        Some(problem) => throw(error_table(call, problem)?),
        None => Ok(Value::Boolean(true)),
    })?;
    // Redis answers the same outside its debugger.
    call.define(&library, "breakpoint", |_| Ok(Value::Boolean(false)))?;
    call.define(&library, "debug", |_| Ok(()))?;
    Ok(library)
}

fn refuse<T>(call: &NativeCall, problem: &str) -> NativeResult<T> {
    throw(error_table(call, format!("ERR {problem}").as_bytes())?)
}

/// Returns the only argument of the function `name`. Anything but a number counts as 0.
fn only_number(call: &NativeCall, name: &str) -> NativeResult<i64> {
    match call.arguments {
        [value] => Ok(call.to_number(value)?.map_or(0, numbers::truncate)),
        _ => refuse(call, &format!("redis.{name}() requires one argument.")),
    }
}

/// Returns the error for arguments that can't be the words of a command.
fn invalid_command(call: &NativeCall) -> Option<&'static [u8]> {
    let is_word =
        |value| matches!(value, &(Value::String(_) | Value::Integer(_) | Value::Number(_)));
    if call.arguments.is_empty() {
        Some(b"ERR Please specify at least one argument for this redis lib call")
    } else if call.arguments.iter().all(is_word) {
        None
    } else {
        Some(b"ERR Lua redis lib command arguments must be strings or integers")
    }
}

/// Does `redis.call` and `redis.pcall`. `on_error` raises an error reply, or returns it.
fn command(call: &NativeCall, on_error: fn(Value) -> NativeResult<Value>) -> NativeResult<Value> {
    if let Some(problem) = invalid_command(call) {
        return on_error(error_table(call, problem)?);
    }
    let mut buffers = call.state.buffers.borrow_mut();
    buffers.words.clear();
    let mut bytes = 0;
    for argument in call.arguments {
        let word = match argument {
            Value::String(text) => Bytes::from(&*text.as_bytes()),
            other => match numbers::of(other) {
                // This also drops the sign of -0.
                None | Some(0.0) => "0".into(),
                Some(number) => numbers::exact(number).as_str().into(),
            },
        };
        bytes += word.len();
        call.allow(bytes)?;
        call.spend(VALUE + word.len())?;
        buffers.words.push(word);
    }
    // The store borrows the buffers again.
    drop(buffers);
    call.ask_store(StoreRequest::RunCommand)?;
    let reply = &call.state.buffers.borrow().reply;
    let value = call.in_bulk(|| resp::read(call, &mut &reply[..]))?;
    if reply.starts_with(b"-") { on_error(value) } else { Ok(value) }
}

fn sha1hex(call: &NativeCall) -> NativeResult<Value> {
    let [value] = call.arguments else { return refuse(call, "wrong number of arguments") };
    let mut hash = Sha1::new();
    for chunk in call.to_bytes(value)?.as_deref().unwrap_or_default().chunks(1 << 16) {
        call.spend(chunk.len())?;
        hash.update(chunk);
    }
    call.string(hash.digest().to_string().as_bytes())
}

fn log(call: &NativeCall) -> NativeResult {
    const MAX_LINE: usize = 1024;
    const MAX_LINES: usize = 100;
    if call.arguments.len() < 2 {
        return refuse(call, "redis.log() requires two arguments or more.");
    }
    let level = match call.to_number(call.value(1))?.map(numbers::truncate) {
        Some(0) => log::Level::Trace,
        Some(1) => log::Level::Debug,
        Some(2) => log::Level::Info,
        Some(3) => log::Level::Warn,
        Some(_) => return refuse(call, "Invalid debug level."),
        None => return refuse(call, "First argument must be a number (log level)."),
    };
    let mut line = Vec::new();
    for value in &call.arguments[1..] {
        if let Some(text) = call.to_bytes(value)? {
            line.extend(b" ".iter().chain(&*text).take(MAX_LINE - line.len()));
        }
    }
    let logged = &call.state.limits.logged;
    let earlier_lines = logged.get();
    if log::log_enabled!(level) {
        logged.set(earlier_lines + 1);
    }
    match earlier_lines {
        ..MAX_LINES => log::log!(level, "script:{}", line.escape_ascii()),
        MAX_LINES => log::log!(level, "script: its lines after the first {MAX_LINES} are left out"),
        _ => {}
    }
    Ok(())
}
