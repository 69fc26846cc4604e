//! Values that are numbers, as text.

use crate::Failure;

/// Parses a decimal number. There is one way to write each number: without leading zeros or a plus
/// sign. So adding 0 never changes a value.
pub fn parse(value: &[u8]) -> Option<i64> {
    match value {
        [b'+', ..] | [b'0', _, ..] | [b'-', b'0', ..] => None,
        _ => str::from_utf8(value).ok()?.parse().ok(),
    }
}

/// Adds two numbers that may have fractions.
///
/// The sum has no more decimals than they have. So 0.1 + 0.2 is 0.3, although the sum with 64 bits
/// is 0.30000000000000004.
pub fn add_floats(a: &[u8], b: &[u8]) -> Result<String, Failure> {
    let (a, b) = (parse_float(a)?, parse_float(b)?);
    let sum = a + b;
    if !sum.is_finite() {
        return Err(Failure::Overflow);
    }
    let text = format!("{sum:.*}", decimals(a).max(decimals(b)));
    let text =
        if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { &text };
    Ok(if text == "-0" { "0" } else { text }.to_string())
}

fn parse_float(value: &[u8]) -> Result<f64, Failure> {
    let number = str::from_utf8(value).ok().and_then(|text| text.parse().ok());
    number.filter(|number: &f64| number.is_finite()).ok_or(Failure::NotAnInteger)
}

/// Returns how many decimals a number has, up to the 17 that Redis shows.
fn decimals(number: f64) -> usize {
    number.to_string().split_once('.').map_or(0, |(_, decimals)| decimals.len().min(17))
}

/// Adds an amount to the integer in a value. A missing value counts as 0.
pub fn add(value: Option<&[u8]>, amount: i64) -> Result<i64, Failure> {
    let number = match value {
        Some(text) => parse(text).ok_or(Failure::NotAnInteger)?,
        None => 0,
    };
    number.checked_add(amount).ok_or(Failure::Overflow)
}
