//! The library `table`, and read-only views.

use mlua::{Function, MultiValue, Table, Value};

use super::{
    call::{Call, MAX_VALUES, Outcome, fail, throw, type_name},
    limits::VALUE,
};

const READ_ONLY: &str = "Attempt to modify a readonly table";

/// Returns an empty table that shows the fields of `contents`, and refuses changes.
pub(super) fn view(call: &Call, contents: Table) -> mlua::Result<Table> {
    let view = call.lua.create_table()?;
    let metatable = call.lua.create_table_from([("__index", &contents), ("__metatable", &view)])?;
    call.define(&metatable, "__newindex", |_| fail::<()>(READ_ONLY))?;
    view.set_metatable(Some(metatable))?;
    call.state.views.borrow_mut().push((view.to_pointer(), contents));
    Ok(view)
}

fn contents_of(call: &Call, view: &Table) -> Option<Table> {
    let address = view.to_pointer();
    call.state.views.borrow().iter().find(|view| view.0 == address).map(|view| view.1.clone())
}

/// Returns the first argument, unless it is a view.
fn writable<'a>(call: &'a Call) -> Outcome<&'a Table> {
    let table = call.table(1)?;
    match contents_of(call, table) {
        Some(_) => throw(call.string(READ_ONLY.as_bytes())?),
        None => Ok(table),
    }
}

/// Replaces the global functions that bypass metatables.
pub(super) fn guard_base(call: &Call, globals: &Table) -> mlua::Result<()> {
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

pub(super) fn library(call: &Call) -> mlua::Result<Table> {
    let library: Table = call.lua.globals().get("table")?;
    call.define(&library, "concat", concat)?;
    call.define(&library, "insert", insert)?;
    call.define(&library, "remove", remove)?;
    for name in ["sort", "foreach", "foreachi"] {
        let original: Function = library.get(name)?;
        call.define(&library, name, move |call| {
            call.table(1)?;
            if !(call.value(2).is_function() || name == "sort" && call.value(2).is_nil()) {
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

/// Returns the number of keys and the highest, if all keys are positive integers.
pub(super) fn array_shape(call: &Call, table: &Table) -> Outcome<Option<(i64, i64)>> {
    call.step()?;
    let mut shape = Some((0, 0));
    let mut progress = Ok(());
    let walk = table.for_each(|key: Value, _: bool| {
        let index = key.as_integer().filter(|&index| index > 0);
        shape = shape.zip(index).map(|((count, highest), index)| (count + 1, index.max(highest)));
        progress = call.spend(VALUE);
        // Only an error ends the walk early.
        if shape.is_some() && progress.is_ok() { Ok(()) } else { Err(mlua::Error::runtime("")) }
    });
    progress?;
    if shape.is_some() {
        walk?;
    }
    Ok(shape)
}

/// Replaces Lua's `unpack`, in which the size of the range can overflow (CVE-2025-46817).
fn unpack(call: &Call) -> Outcome<MultiValue> {
    let list = call.table(1)?;
    let (first, last) = (call.int_or(2, 1)?, call.int_or(3, length(list))?);
    let count = usize::try_from(last - first + 1).unwrap_or(0);
    if count > MAX_VALUES {
        return fail("too many results to unpack");
    }
    let mut values = MultiValue::with_capacity(count);
    for at in first..=last {
        call.spend(VALUE)?;
        values.push_back(list.raw_get(at)?);
    }
    Ok(values)
}

fn concat(call: &Call) -> Outcome<Value> {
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
fn shift(call: &Call, first: i64, last: i64, step: i64) -> Outcome {
    if (last - first) * step >= 0 {
        let [first, last, step] = [first, last, step].map(Value::Integer);
        call.invoke(&call.helpers().shift, &[call.value(1).clone(), first, last, step])?;
    }
    Ok(())
}

fn insert(call: &Call) -> Outcome {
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

fn remove(call: &Call) -> Outcome<MultiValue> {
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
