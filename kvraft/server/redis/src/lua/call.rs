//! Arguments and errors of *native functions*: the Rust functions that scripts call.
//!
//! `mlua` raises every error of such a function as userdata. So the value that the script should
//! see waits in [`State`], and each place that catches an error exchanges the two.

use std::{
    cell::{Cell, OnceCell, RefCell},
    ffi::c_void,
    rc::Rc,
};

use labgob::Bytes;
use mlua::{
    BorrowedBytes, Error, Function, IntoLuaMulti, Lua, LuaString, MultiValue, Table, Value,
};

use super::{
    interface::{Commands, Stop},
    limits::{Limits, VALUE},
    numbers,
};

/// The most results of a function. `mlua` can hold 8,000 values at a time, and needs some itself.
pub(super) const MAX_VALUES: usize = 7900;

/// The result of a native function. The box keeps it small, and so the frames of deep recursions.
pub(super) type NativeResult<T = ()> = Result<T, Box<Fault>>;

/// Why a native function fails.
pub(super) enum Fault {
    /// A message that gets the caller's line as its prefix.
    Message(Vec<u8>),
    /// The number of an argument, and what is wrong with it.
    Argument(usize, String),
    /// A value that is raised unchanged.
    Value(Value),
    /// The script must end, and can't catch this.
    Stop(Stop),
}

impl From<Stop> for Box<Fault> {
    fn from(stop: Stop) -> Self {
        Box::new(Fault::Stop(stop))
    }
}

impl From<Error> for Box<Fault> {
    fn from(error: Error) -> Self {
        let message = match error {
            Error::MemoryError(_) => return Stop::Memory.into(),
            Error::CallbackError { cause, .. } => return Error::clone(&cause).into(),
            Error::StackError => "stack overflow".into(),
            Error::RuntimeError(text) => text.lines().next().unwrap_or_default().into(),
            other => other.to_string(),
        };
        Box::new(Fault::Message(message.into()))
    }
}

pub(super) fn fail<T>(message: impl Into<Vec<u8>>) -> NativeResult<T> {
    Err(Fault::Message(message.into()).into())
}

pub(super) fn bad_argument<T>(number: usize, problem: impl Into<String>) -> NativeResult<T> {
    Err(Fault::Argument(number, problem.into()).into())
}

pub(super) fn throw<T>(value: Value) -> NativeResult<T> {
    Err(Fault::Value(value).into())
}

pub(super) fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Integer(_) => "number",
        Value::LightUserData(_) => "userdata",
        other => other.type_name(),
    }
}

pub(super) fn is_true(value: &Value) -> bool {
    !matches!(value, Value::Nil | Value::Boolean(false))
}

/// Returns the bytes that C would take as the string.
pub(super) fn until_nul(bytes: &[u8]) -> &[u8] {
    &bytes[..memchr::memchr(0, bytes).unwrap_or(bytes.len())]
}

/// The functions that `prelude.lua` returns.
pub(super) struct Helpers {
    pub pcall: Function,
    pub index: Function,
    pub interruptible: Function,
    pub shift: Function,
    pub matches: Function,
}

/// A script's current command and its reply. All commands of a run share the buffers.
#[derive(Default)]
pub(super) struct CommandBuffers {
    pub words: Vec<Bytes>,
    pub reply: Vec<u8>,
    /// The script's choice with `redis.setresp`, which is independent of its client's.
    pub is_resp3: bool,
}

impl CommandBuffers {
    /// Runs the command in `words`, and replaces `reply`. Returns false if the script must end.
    pub(crate) fn run(&mut self, commands: &mut dyn Commands) -> bool {
        self.reply.clear();
        let may_continue = commands.call(&self.words, self.is_resp3, &mut self.reply);
        self.words.clear();
        may_continue
    }
}

/// A read-only view of a table.
pub(super) struct View {
    /// The address of the empty table that scripts see.
    pub address: *const c_void,
    pub contents: Table,
}

/// What the native functions of one interpreter share.
#[derive(Default)]
pub(super) struct State {
    pub limits: Limits,
    pub buffers: RefCell<CommandBuffers>,
    /// The state of `math.random`.
    pub random: Cell<u64>,
    pub helpers: OnceCell<Helpers>,
    pub views: RefCell<Vec<View>>,
    /// The value of the error that a native function has raised, until it is caught.
    pub thrown: Cell<Option<Value>>,
    /// The line of the error that ended the script.
    pub failed_line: Cell<Option<usize>>,
}

/// One call of a native function. As in Lua, its arguments are numbered from 1.
pub(super) struct NativeCall<'a> {
    pub lua: &'a Lua,
    pub state: &'a Rc<State>,
    pub arguments: &'a [Value],
}

type Body<R> = Box<dyn Fn(&NativeCall) -> NativeResult<R>>;

impl<'a> NativeCall<'a> {
    /// Returns a call without arguments, for Rust code that no script has called.
    pub(crate) fn new(lua: &'a Lua, state: &'a Rc<State>) -> Self {
        Self { lua, state, arguments: &[] }
    }

    /// Adds a Rust function to a library.
    pub(crate) fn define<R: IntoLuaMulti + 'static>(
        &self,
        library: &Table,
        name: &str,
        body: impl Fn(&NativeCall) -> NativeResult<R> + 'static,
    ) -> mlua::Result<()> {
        // With the box, mlua's generic code is compiled once for each type of result.
        library.raw_set(name, self.function(Box::new(body))?)
    }

    fn function<R: IntoLuaMulti + 'static>(&self, body: Body<R>) -> mlua::Result<Function> {
        let state = Rc::clone(self.state);
        self.lua.create_function(move |lua, arguments: MultiValue| {
            let call = NativeCall { lua, state: &state, arguments: &arguments.into_vec() };
            call.guard(|| body(&call)).map_err(|fault| call.raise(*fault))
        })
    }

    pub(crate) fn helpers(&self) -> &Helpers {
        self.state.helpers.get().expect("the prelude runs before any script")
    }

    /// Returns an argument, or nil if it is missing.
    pub(crate) fn value(&self, number: usize) -> &Value {
        self.arguments.get(number - 1).unwrap_or(&Value::Nil)
    }

    /// Fails because an argument isn't of this type.
    pub(crate) fn expected<T>(&self, number: usize, kind: &str) -> NativeResult<T> {
        let found = self.arguments.get(number - 1).map_or("no value", type_name);
        bad_argument(number, format!("{kind} expected, got {found}"))
    }

    pub(crate) fn table(&self, number: usize) -> NativeResult<&Table> {
        match self.value(number) {
            Value::Table(table) => Ok(table),
            _ => self.expected(number, "table"),
        }
    }

    pub(crate) fn bytes(&self, number: usize) -> NativeResult<BorrowedBytes> {
        match self.to_bytes(self.value(number))? {
            Some(bytes) => Ok(bytes),
            None => self.expected(number, "string"),
        }
    }

    pub(crate) fn number(&self, number: usize) -> NativeResult<f64> {
        match self.to_number(self.value(number))? {
            Some(value) => Ok(value),
            None => self.expected(number, "number"),
        }
    }

    /// Returns an argument as C's `int`, which keeps the low 32 bits.
    pub(crate) fn int(&self, number: usize) -> NativeResult<i64> {
        Ok((numbers::truncate(self.number(number)?) as i32).into())
    }

    pub(crate) fn int_or(&self, number: usize, default: i64) -> NativeResult<i64> {
        if self.value(number).is_nil() { Ok(default) } else { self.int(number) }
    }

    /// Returns the text of a string or a number.
    pub(crate) fn to_bytes(&self, value: &Value) -> NativeResult<Option<BorrowedBytes>> {
        Ok(match value {
            Value::String(text) => Some(text.as_bytes()),
            other => self.lua.coerce_string(other.clone())?.as_ref().map(LuaString::as_bytes),
        })
    }

    /// Returns the value of a number or a numeric string.
    pub(crate) fn to_number(&self, value: &Value) -> NativeResult<Option<f64>> {
        let Value::String(text) = value else { return Ok(numbers::of(value)) };
        self.spend(text.as_bytes().len())?;
        Ok(self.lua.coerce_number(value.clone())?)
    }

    /// Creates a string in Lua, and counts the work.
    pub(crate) fn string(&self, bytes: &[u8]) -> NativeResult<Value> {
        self.spend(VALUE + bytes.len())?;
        Ok(Value::String(self.lua.create_string(bytes)?))
    }

    /// Calls a function, and passes its error on unchanged. Returns its first result.
    pub(crate) fn invoke(
        &self,
        function: &Function,
        arguments: &[Value],
    ) -> NativeResult<Option<Value>> {
        self.step()?;
        let arguments: mlua::Variadic<_> = arguments.iter().collect();
        let (is_ok, mut results): (bool, MultiValue) =
            self.helpers().pcall.call((function, arguments))?;
        let first = results.pop_front();
        if is_ok { Ok(first) } else { throw(self.caught(first.unwrap_or_default())?) }
    }

    /// Calls a function of Lua's own library, and words its errors as if the script had called it.
    pub(crate) fn forward(
        &self,
        original: &Function,
        arguments: &[Value],
    ) -> NativeResult<MultiValue> {
        let fault = match self.invoke(original, arguments) {
            Ok(result) => return Ok(result.into_iter().collect()),
            Err(fault) => fault,
        };
        let Fault::Value(Value::String(text)) = &*fault else { return Err(fault) };
        let Ok(text) = text.to_str() else { return Err(fault) };
        let split = |prefix, middle| text.strip_prefix(prefix)?.split_once(middle);
        if let Some((number, problem)) = split("bad argument #", " to '?' (") {
            bad_argument(number.parse().unwrap_or(0), problem.trim_end_matches(')'))
        } else if let Some((_, problem)) = split("prelude:", ": ") {
            throw(self.string(problem.as_bytes())?)
        } else if text.starts_with("invalid ") || text.starts_with("cannot ") {
            fail(&*text)
        } else {
            Err(fault)
        }
    }

    /// Returns the value that a script should see for an error. Fails if the script must end.
    pub(crate) fn caught(&self, error: Value) -> NativeResult<Value> {
        let limits = &self.state.limits;
        if let Some(stop) = limits.stop.get() {
            return Err(stop.into());
        }
        let thrown = self.state.thrown.take();
        match error {
            Value::String(text) if text == "not enough memory" => Err(Stop::Memory.into()),
            Value::Error(error) => {
                if let Error::CallbackError { traceback, .. } = &*error {
                    limits.hidden.set(limits.hidden.get() + traceback.len());
                    self.spend(traceback.len())?;
                }
                match thrown {
                    Some(value) => Ok(value),
                    None => Ok(self.error_value(*Box::<Fault>::from(*error))?),
                }
            }
            other => Ok(other),
        }
    }

    /// Keeps a fault for [`Self::caught`], and returns an error that stands for it.
    pub(crate) fn raise(&self, fault: Fault) -> Error {
        match self.error_value(fault) {
            Ok(value) => self.state.thrown.set(Some(value)),
            Err(stop) => self.state.limits.stop.set(Some(stop)),
        }
        Error::runtime("")
    }

    fn error_value(&self, fault: Fault) -> Result<Value, Stop> {
        let message = match fault {
            Fault::Stop(stop) => return Err(stop),
            Fault::Value(value) => return Ok(value),
            Fault::Message(message) => message,
            Fault::Argument(number, problem) => self.describe_argument(number, &problem).into(),
        };
        // The line is that of the nearest caller outside the prelude.
        let caller = (1..4).find(|&level| self.line_in("=prelude", level).is_none());
        let line = caller.and_then(|level| self.line_in("@user_script", level));
        let prefix = line.map_or_default(|line| format!("user_script:{line}: "));
        let text = self.lua.create_string([prefix.as_bytes(), &message].concat());
        text.map(Value::String).map_err(|_| Stop::Memory)
    }

    fn describe_argument(&self, number: usize, problem: &str) -> String {
        let describe = |frame: &mlua::debug::Debug| {
            let names = frame.names();
            let name = names.name.as_deref().unwrap_or("?");
            // In `text:find(...)`, Lua doesn't count `text` as an argument.
            if names.name_what != Some("method") {
                format!("bad argument #{number} to '{name}' ({problem})")
            } else if number > 1 {
                format!("bad argument #{} to '{name}' ({problem})", number - 1)
            } else {
                format!("calling '{name}' on bad self ({problem})")
            }
        };
        self.lua.inspect_stack(0, describe).unwrap_or_default()
    }

    /// Returns the current line of the function at a level of the stack, if it is from `source`.
    pub(crate) fn line_in(&self, source: &str, level: usize) -> Option<usize> {
        self.lua.inspect_stack(level, |frame| {
            let line = frame.current_line()?;
            if frame.source().source.as_deref() == Some(source) { Some(line) } else { None }
        })?
    }
}
