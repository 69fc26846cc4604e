//! The library `string`.

use mlua::{Function, MultiValue, Table, Value};

use super::{
    call::{NativeCall, NativeResult, bad_argument, fail, is_true, type_name, until_nul},
    numbers,
    pattern::{Caret, Matcher},
};

pub(super) fn library(call: &NativeCall) -> mlua::Result<Table> {
    let library: Table = call.lua.globals().get("string")?;
    library.set("dump", Value::Nil)?;
    call.define(&library, "find", find)?;
    call.define(&library, "match", first_match)?;
    call.define(&library, "gmatch", gmatch)?;
    call.define(&library, "gfind", gmatch)?;
    call.define(&library, "gsub", gsub)?;
    call.define(&library, "rep", |call| {
        let (text, times) = (call.bytes(1)?, usize::try_from(call.int(2)?).unwrap_or(0));
        call.allow(text.len().saturating_mul(times))?;
        call.string(&text.repeat(times))
    })?;
    // These read each argument, and thousands of arguments can be the same huge string.
    for name in ["char", "format"] {
        let original: Function = library.get(name)?;
        call.define(&library, name, move |call| {
            let texts = call.arguments.iter().filter_map(Value::as_string);
            call.allow(texts.map(|text| text.as_bytes().len()).fold(0, usize::saturating_add))?;
            call.forward(&original, call.arguments)
        })?;
    }
    Ok(library)
}

/// Returns the offset at which a search begins.
fn start(call: &NativeCall, length: usize) -> NativeResult<usize> {
    let position = if call.value(3).is_nil() { 1 } else { numbers::truncate(call.number(3)?) };
    let distance = position.unsigned_abs() as usize;
    Ok(if position < 0 {
        length.saturating_sub(distance)
    } else {
        distance.clamp(1, length + 1) - 1
    })
}

fn with_positions(positions: &[usize], captures: Vec<Value>) -> MultiValue {
    positions.iter().map(|&at| Value::Number(at as f64)).chain(captures).collect()
}

fn find(call: &NativeCall) -> NativeResult<MultiValue> {
    let (text, pattern) = (call.bytes(1)?, call.bytes(2)?);
    let from = start(call, text.len())?;
    let is_special = |byte| b"$%(*+-.?[^".contains(byte);
    let mut matcher = Matcher::new(call, &text, &pattern, Caret::Anchors);
    let is_plain = is_true(call.value(4)) || !until_nul(&pattern).iter().any(is_special);
    let found = if is_plain {
        memchr::memmem::find(&text[from..], &pattern).map(|at| from + at..from + at + pattern.len())
    } else {
        matcher.find(from)?
    };
    Ok(match found {
        Some(found) => with_positions(&[found.start + 1, found.end], matcher.captures(0)?),
        None => vec![Value::Nil].into(),
    })
}

fn first_match(call: &NativeCall) -> NativeResult<MultiValue> {
    let (text, pattern) = (call.bytes(1)?, call.bytes(2)?);
    let mut matcher = Matcher::new(call, &text, &pattern, Caret::Anchors);
    let found = matcher.find(start(call, text.len())?)?;
    Ok(if found.is_some() { matcher.captures(1)? } else { vec![Value::Nil] }.into())
}

fn gmatch(call: &NativeCall) -> NativeResult<Value> {
    call.bytes(1)?;
    call.bytes(2)?;
    Ok(call.invoke(&call.helpers().matches, call.arguments)?.unwrap_or_default())
}

/// Does one step of `gmatch`. Returns the offset for the next step, and the captures.
pub(super) fn next_match(call: &NativeCall) -> NativeResult<MultiValue> {
    let (text, pattern) = (call.bytes(1)?, call.bytes(2)?);
    let mut matcher = Matcher::new(call, &text, &pattern, Caret::IsLiteral);
    Ok(match matcher.find(call.int(3)?.cast_unsigned() as usize)? {
        Some(found) => with_positions(&[found.end.max(found.start + 1)], matcher.captures(1)?),
        None => MultiValue::new(),
    })
}

fn gsub(call: &NativeCall) -> NativeResult<(Value, i64)> {
    let (text, pattern) = (call.bytes(1)?, call.bytes(2)?);
    let most = call.int_or(4, i64::MAX)?;
    let template = call.to_bytes(call.value(3))?;
    if template.is_none() && !matches!(call.value(3), Value::Function(_) | Value::Table(_)) {
        return bad_argument(3, "string/function/table expected");
    }
    let mut matcher = Matcher::new(call, &text, &pattern, Caret::Anchors);
    let most = if matcher.is_anchored { most.min(1) } else { most };
    let mut out = Vec::new();
    let mut count = 0;
    let mut from = 0;
    let mut copied = 0;
    while count < most
        && let Some(found) = matcher.find(from)?
    {
        call.append(&mut out, &text[copied..found.start])?;
        count += 1;
        copied = found.end;
        // After an empty match, the search goes on one byte later.
        from = found.end.max(found.start + 1);
        match &template {
            Some(template) => expand(call, &matcher, template, &text[found], &mut out)?,
            None => look_up(call, &matcher, &text[found], &mut out)?,
        }
    }
    call.append(&mut out, &text[copied..])?;
    Ok((call.string(&out)?, count))
}

/// Appends a replacement in which `%1` stands for the first capture.
fn expand(
    call: &NativeCall,
    matcher: &Matcher,
    mut template: &[u8],
    whole: &[u8],
    out: &mut Vec<u8>,
) -> NativeResult {
    while let Some(at) = memchr::memchr(b'%', template) {
        call.append(out, &template[..at])?;
        match template.get(at + 1).copied().unwrap_or(0) {
            b'0' => call.append(out, whole)?,
            digit @ b'1'..=b'9' => {
                let capture = call.to_bytes(&matcher.capture((digit - b'1').into())?)?;
                call.append(out, capture.as_deref().unwrap_or_default())?;
            }
            other => out.push(other),
        }
        template = template.get(at + 2..).unwrap_or_default();
    }
    call.append(out, template)
}

/// Appends the replacement that a function or a table gives.
fn look_up(call: &NativeCall, matcher: &Matcher, whole: &[u8], out: &mut Vec<u8>) -> NativeResult {
    let (function, arguments) = match call.value(3) {
        Value::Function(function) => (function, matcher.captures(1)?),
        table => (&call.helpers().index, vec![table.clone(), matcher.capture(0)?]),
    };
    // The function can call `gsub` again, so all waiting buffers count for the limit.
    let held = &call.state.limits.held;
    let before = held.replace(held.get() + out.len());
    let result = call.invoke(function, &arguments);
    held.set(before);
    let Some(value) = result?.filter(is_true) else { return call.append(out, whole) };
    match call.to_bytes(&value)? {
        Some(text) => call.append(out, &text),
        None => fail(format!("invalid replacement value (a {})", type_name(&value))),
    }
}
