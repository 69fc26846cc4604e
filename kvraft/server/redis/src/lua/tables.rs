//! The library `table`, and read-only views.

use mlua::{Function, MultiValue, Table, Value};

use super::{
    call::{MAX_VALUES, NativeCall, NativeResult, View, fail, throw, type_name},
    limits::VALUE,
};

const READ_ONLY: &str = "Attempt to modify a readonly table";

/// Returns an empty table that shows the fields of `contents`, and refuses changes.
pub(super) fn view(call: &NativeCall, contents: Table) -> mlua::Result<Table> {
    let view = call.lua.create_table()?;
    let metatable = call.lua.create_table_from([("__index", &contents), ("__metatable", &view)])?;
    call.define(&metatable, "__newindex", |_| fail::<()>(READ_ONLY))?;
    view.set_metatable(Some(metatable))?;
    call.state.views.borrow_mut().push(View { address: view.to_pointer(), contents });
    Ok(view)
}

/// Returns what a table shows, if it is a view.
fn contents_of(call: &NativeCall, table: &Table) -> Option<Table> {
    let address = table.to_pointer();
    let views = call.state.views.borrow();
    let view = views.iter().find(|view| view.address == address)?;
    Some(view.contents.clone())
}

/// Returns the first argument, unless it is a view.
fn writable<'a>(call: &'a NativeCall) -> NativeResult<&'a Table> {
    let table = call.table(1)?;
    match contents_of(call, table) {
        Some(_) => throw(call.string(READ_ONLY.as_bytes())?),
        None => Ok(table),
    }
}

/// Replaces the global functions that bypass metatables.
pub(super) fn guard_base(call: &NativeCall, globals: &Table) -> mlua::Result<()> {
    for name in ["rawset", "setmetatable"] {
        let original: Function = globals.get(name)?;
        call.define(globals, name, move |call| {
            writable(call)?;
            call.forward(&original, call.arguments)
        })?;
    }
    let rawget: Function = globals.get("rawget")?;
    call.define(globals, "rawget", move |call| match contents_of(call, call.table(1)?) {
        Some(contents) => call.forward(&rawget, &[Value::Table(contents), call.value(2).clone()]),
        None => call.forward(&rawget, call.arguments),
    })?;
    call.define(globals, "unpack", unpack)
}

pub(super) fn library(call: &NativeCall) -> mlua::Result<Table> {
    let library: Table = call.lua.globals().get("table")?;
    call.define(&library, "concat", concat)?;
    call.define(&library, "insert", insert)?;
    call.define(&library, "remove", remove)?;
    for name in ["sort", "foreach", "foreachi"] {
        let original: Function = library.get(name)?;
        call.define(&library, name, move |call| {
            call.table(1)?;
            let has_default_order = name == "sort" && call.value(2).is_nil();
            if !call.value(2).is_function() && !has_default_order {
                return call.expected(2, "function");
            }
            let callback = call.invoke(&call.helpers().interruptible, &call.arguments[1..])?;
            call.forward(&original, &[call.value(1).clone(), callback.unwrap_or_default()])
        })?;
    }
    Ok(library)
}

fn length(list: &Table) -> i64 {
    (list.raw_len() as u64).cast_signed()
}

/// The keys of a table that has only positive integers as keys.
#[derive(Clone, Copy, Default)]
pub(super) struct ArrayShape {
    pub count: i64,
    /// Above `count` if the array has holes.
    pub highest: i64,
}

/// Returns `None` if a key isn't a positive integer.
pub(super) fn array_shape(call: &NativeCall, table: &Table) -> NativeResult<Option<ArrayShape>> {
    call.step()?;
    let mut shape = ArrayShape::default();
    let mut is_array = true;
    let mut progress = Ok(());
    let walk = table.for_each(|key: Value, _: bool| {
        match key.as_integer() {
            Some(index) if index > 0 => {
                shape.count += 1;
                shape.highest = shape.highest.max(index);
            }
            _ => is_array = false,
        }
        progress = call.spend(VALUE);
        // Only an error ends the walk early.
        if is_array && progress.is_ok() { Ok(()) } else { Err(mlua::Error::runtime("")) }
    });
    progress?;
    if !is_array {
        return Ok(None);
    }
    walk?;
    Ok(Some(shape))
}

/// Redis's `unpack` fails for this many values, and keeps the script's earlier writes.
const MAX_VALUES_IN_REDIS: usize = 8000;

/// The error for fewer values. A script can catch it, as Dramatiq does to find the limit. Otherwise
/// the script is undone.
pub(super) const BEYOND_OWN_LIMIT: &str = "too many results to unpack: the limit is 7900";

/// Replaces Lua's `unpack`, in which the size of the range can overflow (CVE-2025-46817).
fn unpack(call: &NativeCall) -> NativeResult<MultiValue> {
    let list = call.table(1)?;
    let (first, last) = (call.int_or(2, 1)?, call.int_or(3, length(list))?);
    let count = usize::try_from(last - first + 1).unwrap_or(0);
    if count >= MAX_VALUES_IN_REDIS {
        return fail("too many results to unpack");
    }
    if count > MAX_VALUES {
        return fail(BEYOND_OWN_LIMIT);
    }
    let mut values = MultiValue::with_capacity(count);
    for at in first..=last {
        call.spend(VALUE)?;
        values.push_back(list.raw_get(at)?);
    }
    Ok(values)
}

fn concat(call: &NativeCall) -> NativeResult<Value> {
    let separator = if call.value(2).is_nil() { None } else { Some(call.bytes(2)?) };
    let list = call.table(1)?;
    let (first, last) = (call.int_or(3, 1)?, call.int_or(4, length(list))?);
    let mut out = Vec::new();
    for at in first..=last {
        let value = list.raw_get(at)?;
        let Some(text) = call.to_bytes(&value)? else {
            let kind = type_name(&value);
            return fail(format!("invalid value ({kind}) at index {at} in table for 'concat'"));
        };
        call.append(&mut out, &text)?;
        if at < last {
            call.append(&mut out, separator.as_deref().unwrap_or_default())?;
        }
    }
    call.string(&out)
}

/// Replaces each element from `first` to `last` by its neighbour. Even in a small table, the range
/// can have billions of positions.
fn shift(call: &NativeCall, first: i64, last: i64, step: i64) -> NativeResult {
    if (last - first) * step >= 0 {
        let [first, last, step] = [first, last, step].map(Value::Integer);
        call.invoke(&call.helpers().shift, &[call.value(1).clone(), first, last, step])?;
    }
    Ok(())
}

fn insert(call: &NativeCall) -> NativeResult {
    let list = writable(call)?;
    let end = length(list) + 1;
    let (at, value) = match call.arguments {
        [_, value] => (end, value),
        [_, _, value] => (call.int(2)?, value),
        _ => return fail("wrong number of arguments to 'insert'"),
    };
    shift(call, end, at + 1, -1)?;
    Ok(list.raw_set(at, value)?)
}

fn remove(call: &NativeCall) -> NativeResult<MultiValue> {
    let list = call.table(1)?;
    let last = length(list);
    let at = call.int_or(2, last)?;
    let mut removed = MultiValue::new();
    if (1..=last).contains(&at) {
        removed.push_back(list.raw_get(at)?);
        shift(call, at, last - 1, 1)?;
        list.raw_set(last, Value::Nil)?;
    }
    Ok(removed)
}
