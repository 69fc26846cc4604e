//! The library `cjson`. Its strings need not be UTF-8, and its numbers are those of C, so a common
//! JSON parser can't stand in for it.

mod decode;
mod encode;

use std::{cell::Cell, ops::RangeInclusive, rc::Rc};

use mlua::{Table, Value};

use super::call::{NativeCall, NativeResult, bad_argument};

const MAX_INT: i64 = i32::MAX as i64;

#[derive(Clone, Copy, PartialEq)]
enum Switch {
    Off,
    On,
    Null,
}

#[derive(Clone, Copy)]
pub(super) struct Settings {
    /// Whether a sparse array becomes an object instead of an error.
    sparse_convert: Switch,
    sparse_ratio: i64,
    /// The length up to which no array counts as sparse.
    sparse_safe: i64,
    encode_depth: i64,
    decode_depth: i64,
    precision: i64,
    keep_buffer: Switch,
    encode_invalid: Switch,
    decode_invalid: Switch,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            sparse_convert: Switch::Off,
            sparse_ratio: 2,
            sparse_safe: 10,
            encode_depth: 1000,
            decode_depth: 1000,
            precision: 14,
            keep_buffer: Switch::On,
            encode_invalid: Switch::Off,
            decode_invalid: Switch::On,
        }
    }
}

/// A setting, and the values that it may get.
enum Field<'a> {
    Number(&'a mut i64, RangeInclusive<i64>),
    Switch(&'a mut Switch),
    SwitchOrNull(&'a mut Switch),
}

pub(super) fn library(call: &NativeCall, settings: &Rc<Cell<Settings>>) -> mlua::Result<Table> {
    let table = call.lua.create_table_from([("_NAME", "cjson"), ("_VERSION", "2.1.0")])?;
    table.set("null", Value::NULL)?;
    call.define(&table, "new", |call| Ok(Value::Table(library(call, &Rc::default())?)))?;
    let converter = |name, convert: fn(&NativeCall, Settings) -> NativeResult<Value>| {
        let settings = Rc::clone(settings);
        call.define(&table, name, move |call| match call.arguments {
            [_] => convert(call, settings.get()),
            _ => bad_argument(1, "expected 1 argument"),
        })
    };
    converter("encode", encode::encode)?;
    converter("decode", decode::decode)?;

    let option = |name, fields: fn(&mut Settings) -> Vec<Field>| {
        let settings = Rc::clone(settings);
        call.define(&table, name, move |call| {
            let mut changed = settings.get();
            let fields = fields(&mut changed);
            if call.arguments.len() > fields.len() {
                return bad_argument(fields.len() + 1, "found too many arguments");
            }
            let values: NativeResult<mlua::MultiValue> =
                (1..).zip(fields).map(|(number, field)| update(call, number, field)).collect();
            settings.set(changed);
            values
        })
    };
    option("encode_sparse_array", |all| {
        vec![
            Field::Switch(&mut all.sparse_convert),
            Field::Number(&mut all.sparse_ratio, 0..=MAX_INT),
            Field::Number(&mut all.sparse_safe, 0..=MAX_INT),
        ]
    })?;
    option("encode_max_depth", |all| vec![Field::Number(&mut all.encode_depth, 1..=MAX_INT)])?;
    option("decode_max_depth", |all| vec![Field::Number(&mut all.decode_depth, 1..=MAX_INT)])?;
    option("encode_number_precision", |all| vec![Field::Number(&mut all.precision, 1..=14)])?;
    option("encode_keep_buffer", |all| vec![Field::Switch(&mut all.keep_buffer)])?;
    option("encode_invalid_numbers", |all| vec![Field::SwitchOrNull(&mut all.encode_invalid)])?;
    option("decode_invalid_numbers", |all| vec![Field::Switch(&mut all.decode_invalid)])?;
    Ok(table)
}

/// Sets a field to an argument, unless that is nil. Returns the field's value.
fn update(call: &NativeCall, number: usize, field: Field) -> NativeResult<Value> {
    let (switch, may_be_null) = match field {
        Field::Switch(switch) => (switch, false),
        Field::SwitchOrNull(switch) => (switch, true),
        Field::Number(field, range) => {
            let value = call.int_or(number, *field)?;
            if !range.contains(&value) {
                let (low, high) = range.into_inner();
                return bad_argument(1, format!("expected integer between {low} and {high}"));
            }
            *field = value;
            return Ok(Value::Integer(value));
        }
    };
    *switch = match call.value(number) {
        Value::Nil => *switch,
        Value::Boolean(false) => Switch::Off,
        Value::Boolean(true) => Switch::On,
        _ => match &*String::from_utf8_lossy(&call.bytes(number)?) {
            "off" => Switch::Off,
            "on" => Switch::On,
            "null" if may_be_null => Switch::Null,
            other => return bad_argument(number, format!("invalid option '{other:.100}'")),
        },
    };
    match *switch {
        Switch::Null => call.string(b"null"),
        other => Ok(Value::Boolean(other == Switch::On)),
    }
}
