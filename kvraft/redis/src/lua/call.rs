//! Arguments and errors of the Rust functions that scripts call.
//!
//! `mlua` raises every error of such a function as userdata. So the value that the script should
//! see waits in [`State`], and each place that catches an error exchanges the two.

use std::{
    cell::{Cell, OnceCell, RefCell},
    ffi::c_void,
    rc::Rc,
};

use mlua::{
    BorrowedBytes, Error, Function, IntoLuaMulti, Lua, LuaString, MultiValue, Table, Value,
};

use super::{
    Stop,
    limits::{Limits, VALUE},
    numbers,
    redis::Exchange,
};

/// The most results of a function. `mlua` can hold 8,000 values at a time, and needs some itself.
pub(super) const MAX_VALUES: usize = 7900;

pub(super) type Outcome<T = ()> = Result<T, Box<Fault>>;

pub(super) enum Fault {
    /// A message that gets the caller's line as its prefix.
    Message(Vec<u8>),
    /// The number of an argument, and what is wrong with it.
    Argument(usize, String),
    /// A value that is raised unchanged.
    Value(Value),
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

pub(super) fn fail<T>(message: impl Into<Vec<u8>>) -> Outcome<T> {
    Err(Fault::Message(message.into()).into())
}

pub(super) fn bad_argument<T>(number: usize, problem: impl Into<String>) -> Outcome<T> {
    Err(Fault::Argument(number, problem.into()).into())
}

pub(super) fn throw<T>(value: Value) -> Outcome<T> {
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

/// What the Rust functions of one interpreter share.
#[derive(Default)]
pub(super) struct State {
    pub limits: Limits,
    pub exchange: RefCell<Exchange>,
    pub random: Cell<u64>,
    pub helpers: OnceCell<Helpers>,
    /// The address of each read-only view, and the table that it shows.
    pub views: RefCell<Vec<(*const c_void, Table)>>,
    pub thrown: Cell<Option<Value>>,
    /// The line of the error that ended the script.
    pub failed_line: Cell<Option<usize>>,
}

/// One call from Lua to Rust. Arguments are numbered from 1.
pub(super) struct Call<'a> {
    pub lua: &'a Lua,
    pub state: &'a Rc<State>,
    pub arguments: &'a [Value],
}

type Body<R> = Box<dyn Fn(&Call) -> Outcome<R>>;

impl<'a> Call<'a> {
    pub fn new(lua: &'a Lua, state: &'a Rc<State>) -> Self {
        Self { lua, state, arguments: &[] }
    }

    /// Adds a Rust function to a library.
    pub fn define<R: IntoLuaMulti + 'static>(
        &self,
        library: &Table,
        name: &str,
        body: impl Fn(&Call) -> Outcome<R> + 'static,
    ) -> mlua::Result<()> {
        // With the box, mlua's generic code is compiled once for each type of result.
        library.raw_set(name, self.function(Box::new(body))?)
    }

    fn function<R: IntoLuaMulti + 'static>(&self, body: Body<R>) -> mlua::Result<Function> {
        let state = Rc::clone(self.state);
        self.lua.create_function(move |lua, arguments: MultiValue| {
            let call = Call { lua, state: &state, arguments: &arguments.into_vec() };
            call.guard(|| body(&call)).map_err(|fault| call.raise(*fault))
        })
    }

    pub fn helpers(&self) -> &Helpers {
        self.state.helpers.get().expect("the prelude runs before any script")
    }

    pub fn value(&self, number: usize) -> &Value {
        self.arguments.get(number - 1).unwrap_or(&Value::Nil)
    }

    pub fn expected<T>(&self, number: usize, kind: &str) -> Outcome<T> {
        let found = self.arguments.get(number - 1).map_or("no value", type_name);
        bad_argument(number, format!("{kind} expected, got {found}"))
    }

    pub fn table(&self, number: usize) -> Outcome<&Table> {
        self.value(number).as_table().map_or_else(|| self.expected(number, "table"), Ok)
    }

    pub fn bytes(&self, number: usize) -> Outcome<BorrowedBytes> {
        self.to_bytes(self.value(number))?.map_or_else(|| self.expected(number, "string"), Ok)
    }

    pub fn number(&self, number: usize) -> Outcome<f64> {
        self.to_number(self.value(number))?.map_or_else(|| self.expected(number, "number"), Ok)
    }

    /// Returns an argument as C's `int`, which keeps the low 32 bits.
    pub fn int(&self, number: usize) -> Outcome<i64> {
        Ok((numbers::truncate(self.number(number)?) as i32).into())
    }

    pub fn int_or(&self, number: usize, default: i64) -> Outcome<i64> {
        if self.value(number).is_nil() { Ok(default) } else { self.int(number) }
    }

    /// Returns the text of a string or a number.
    pub fn to_bytes(&self, value: &Value) -> Outcome<Option<BorrowedBytes>> {
        Ok(match value {
            Value::String(text) => Some(text.as_bytes()),
            other => self.lua.coerce_string(other.clone())?.as_ref().map(LuaString::as_bytes),
        })
    }

    /// Returns the value of a number or a numeric string.
    pub fn to_number(&self, value: &Value) -> Outcome<Option<f64>> {
        let Value::String(text) = value else { return Ok(numbers::of(value)) };
        self.spend(text.as_bytes().len())?;
        Ok(self.lua.coerce_number(value.clone())?)
    }

    pub fn string(&self, bytes: &[u8]) -> Outcome<Value> {
        self.spend(VALUE + bytes.len())?;
        Ok(Value::String(self.lua.create_string(bytes)?))
    }

    /// Calls a function, and passes its error on unchanged. Returns its first result.
    pub fn invoke(&self, function: &Function, arguments: &[Value]) -> Outcome<Option<Value>> {
        self.step()?;
        let arguments: mlua::Variadic<_> = arguments.iter().collect();
        let (is_ok, mut results): (bool, MultiValue) =
            self.helpers().pcall.call((function, arguments))?;
        let first = results.pop_front();
        if is_ok { Ok(first) } else { throw(self.caught(first.unwrap_or_default())?) }
    }

    /// Calls a function of Lua's own library, and words its errors as if the script had called it.
    pub fn forward(&self, original: &Function, arguments: &[Value]) -> Outcome<MultiValue> {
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
    pub fn caught(&self, error: Value) -> Outcome<Value> {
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
                Ok(thrown.map_or_else(|| self.error_value(*Box::<Fault>::from(*error)), Ok)?)
            }
            other => Ok(other),
        }
    }

    /// Keeps a fault for [`Self::caught`], and returns an error that stands for it.
    pub fn raise(&self, fault: Fault) -> Error {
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
        let caller = (1..4).find(|&level| self.line_in("=prelude", level).is_none());
        let line = caller.and_then(|level| self.line_in("@user_script", level));
        let prefix = line.map(|line| format!("user_script:{line}: ")).unwrap_or_default();
        let text = self.lua.create_string([prefix.as_bytes(), &message].concat());
        text.map(Value::String).map_err(|_| Stop::Memory)
    }

    fn describe_argument(&self, number: usize, problem: &str) -> String {
        let describe = |frame: &mlua::debug::Debug| {
            let names = frame.names();
            let name = names.name.as_deref().unwrap_or("?");
            match (names.name_what == Some("method"), number) {
                (true, 0 | 1) => format!("calling '{name}' on bad self ({problem})"),
                (true, _) => format!("bad argument #{} to '{name}' ({problem})", number - 1),
                (false, _) => format!("bad argument #{number} to '{name}' ({problem})"),
            }
        };
        self.lua.inspect_stack(0, describe).unwrap_or_default()
    }

    /// Returns the current line of the function at a level of the stack, if it is from `source`.
    pub fn line_in(&self, source: &str, level: usize) -> Option<usize> {
        self.lua.inspect_stack(level, |frame| {
            frame.current_line().filter(|_| frame.source().source.as_deref() == Some(source))
        })?
    }
}
