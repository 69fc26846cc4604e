//! Conversions of numbers, and the libraries `math` and `bit`.

use std::cmp::Ordering;

use mlua::{Table, Value};

use super::call::{NativeCall, NativeResult, bad_argument, fail};
use crate::double::format_double;

/// Returns the value of a number. Lua 5.1 has only floats, but `mlua` shows whole ones as integers.
pub(super) fn of(value: &Value) -> Option<f64> {
    value.as_number().or_else(|| Some(value.as_integer()? as f64))
}

/// Converts as Redis does on x86-64, where every number out of range becomes the lowest.
pub(super) fn truncate(number: f64) -> i64 {
    if number < i64::MAX as f64 { number as i64 } else { i64::MIN }
}

fn not_finite(number: f64) -> String {
    let sign = if number.is_sign_negative() { "-" } else { "" };
    format!("{sign}{}", if number.is_nan() { "nan" } else { "inf" })
}

/// Formats a number without loss, in the notation that Redis chooses.
pub(super) fn exact(number: f64) -> String {
    match number {
        // Unlike a score, this keeps the sign of zero.
        0.0 => number.to_string(),
        _ if number.is_finite() => format_double(number),
        _ => not_finite(number),
    }
}

/// Formats a number as C's `%g` does, with 1 to 14 digits.
pub(super) fn rounded(number: f64, digits: usize) -> String {
    let is_short_integer = number.fract() == 0.0 && number.abs() < 10_u64.pow(digits as u32) as f64;
    // Zero takes the long way, which keeps its sign.
    if is_short_integer && number != 0.0 {
        return truncate(number).to_string();
    }
    let scientific = format!("{number:.*e}", digits - 1);
    let Some((mantissa, exponent)) = scientific.split_once('e') else { return not_finite(number) };
    let exponent: isize = exponent.parse().expect("Rust has written it");
    if (-4..digits.cast_signed()).contains(&exponent) {
        scientific.parse().unwrap_or(number).to_string()
    } else {
        format!("{}e{exponent:+03}", mantissa.trim_end_matches('0').trim_end_matches('.'))
    }
}

/// Turns consecutive numbers into unrelated states for `math.random`.
pub(super) fn scramble(seed: u64) -> u64 {
    (0..3).fold(seed, |bits, _| (bits ^ (bits >> 29)).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

pub(super) fn math_library(call: &NativeCall) -> mlua::Result<Table> {
    let library: Table = call.lua.globals().get("math")?;
    call.define(&library, "random", random)?;
    call.define(&library, "randomseed", |call| {
        call.state.random.set((call.int(1)?.cast_unsigned() << 16) | 0x330e);
        Ok(())
    })?;
    // Each of thousands of arguments can be a numeric string of many megabytes.
    for (name, wanted) in [("max", Ordering::Greater), ("min", Ordering::Less)] {
        call.define(&library, name, move |call| {
            let mut best = call.number(1)?;
            for at in 2..=call.arguments.len() {
                let next = call.number(at)?;
                if next.partial_cmp(&best) == Some(wanted) {
                    best = next;
                }
            }
            Ok(best)
        })?;
    }
    Ok(library)
}

/// Draws from POSIX's `lrand48`, so that a seed gives the same numbers as in Redis.
fn random(call: &NativeCall) -> NativeResult<f64> {
    const MAX: u64 = (1 << 31) - 1;
    let state = call.state.random.get().wrapping_mul(0x5_deec_e66d).wrapping_add(11);
    call.state.random.set(state);
    let fraction = (((state >> 17) & MAX) % MAX) as f64 / MAX as f64;
    let (low, high) = match call.arguments.len() {
        0 => return Ok(fraction),
        1 => (1, call.int(1)?),
        2 => (call.int(1)?, call.int(2)?),
        _ => return fail("wrong number of arguments"),
    };
    if low > high {
        return bad_argument(call.arguments.len(), "interval is empty");
    }
    Ok((fraction * (high - low + 1) as f64).floor() + low as f64)
}

/// Returns an argument modulo 2^32. The addition rounds it into the low bits of the mantissa.
fn bits(call: &NativeCall, number: usize) -> NativeResult<i32> {
    Ok((call.number(number)? + (3_u64 << 51) as f64).to_bits() as i32)
}

pub(super) fn bit_library(call: &NativeCall) -> mlua::Result<Table> {
    let library = call.lua.create_table()?;
    call.define(&library, "tobit", |call| bits(call, 1))?;
    call.define(&library, "bnot", |call| Ok(!bits(call, 1)?))?;
    call.define(&library, "bswap", |call| Ok(bits(call, 1)?.swap_bytes()))?;
    let fold = |name, combine: fn(i32, i32) -> i32| {
        call.define(&library, name, move |call| {
            let mut result = bits(call, 1)?;
            // The order decides which invalid argument an error names.
            for at in (2..=call.arguments.len()).rev() {
                result = combine(result, bits(call, at)?);
            }
            Ok(result)
        })
    };
    fold("band", |a, b| a & b)?;
    fold("bor", |a, b| a | b)?;
    fold("bxor", |a, b| a ^ b)?;
    let shift = |name, shift: fn(i32, u32) -> i32| {
        call.define(&library, name, move |call| {
            Ok(shift(bits(call, 1)?, bits(call, 2)?.cast_unsigned() % 32))
        })
    };
    shift("lshift", |bits, by| bits << by)?;
    shift("arshift", |bits, by| bits >> by)?;
    shift("rshift", |bits, by| (bits.cast_unsigned() >> by).cast_signed())?;
    shift("rol", i32::rotate_left)?;
    shift("ror", i32::rotate_right)?;
    call.define(&library, "tohex", |call| {
        let value = bits(call, 1)?;
        let digits = if call.arguments.len() > 1 { bits(call, 2)? } else { 8 };
        let hex = if digits < 0 { format!("{value:08X}") } else { format!("{value:08x}") };
        call.string(&hex.as_bytes()[8 - digits.unsigned_abs().min(8) as usize..])
    })?;
    Ok(library)
}
