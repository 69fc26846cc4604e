//! Values that are numbers, as text.

use crate::Failure;

/// Parses a decimal number. There is one way to write each number: without leading zeros or a plus
/// sign. So adding 0 never changes a value.
pub(crate) fn parse(value: &[u8]) -> Option<i64> {
    match value {
        [b'+', ..] | [b'0', _, ..] | [b'-', b'0', ..] => None,
        _ => str::from_utf8(value).ok()?.parse().ok(),
    }
}

/// The number of decimals that Redis shows.
const DECIMALS: u32 = 17;

/// Adds two numbers that may have fractions, and rounds to [`DECIMALS`]. If the sum needs more than
/// 38 digits, it is that of [`add_floats`].
pub(crate) fn add_decimals(a: &[u8], b: &[u8]) -> Result<String, Failure> {
    let inexact = add_floats(a, b)?;
    let sum = Decimal::parse(a).zip(Decimal::parse(b)).and_then(|(a, b)| a.add(b));
    Ok(sum.map_or(inexact, Decimal::text))
}

/// The number `digits / 10^decimals`.
#[derive(Clone, Copy)]
struct Decimal {
    digits: i128,
    decimals: u32,
}

impl Decimal {
    /// Reads a valid float. Returns `None` if it has too many digits.
    fn parse(text: &[u8]) -> Option<Self> {
        let text = str::from_utf8(text).ok()?;
        let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let digits: i128 = [whole, fraction].concat().parse().ok()?;
        let decimals = i32::try_from(fraction.len()).ok()?.checked_sub(exponent.parse().ok()?)?;
        if decimals >= 0 {
            return Some(Self { digits, decimals: decimals.unsigned_abs() });
        }
        let factor = 10_i128.checked_pow(decimals.unsigned_abs())?;
        Some(Self { digits: digits.checked_mul(factor)?, decimals: 0 })
    }

    /// Returns the digits with another number of decimals. A half is rounded away from zero.
    fn scaled(self, decimals: u32) -> Option<i128> {
        let factor = 10_i128.checked_pow(decimals.abs_diff(self.decimals))?;
        if decimals >= self.decimals {
            return self.digits.checked_mul(factor);
        }
        Some(self.digits.checked_add(self.digits.signum() * (factor / 2))? / factor)
    }

    fn add(self, other: Self) -> Option<Self> {
        // Further decimals would take the room of the digits before the point.
        let decimals = self.decimals.max(other.decimals).min(DECIMALS + 1);
        let digits = self.scaled(decimals)?.checked_add(other.scaled(decimals)?)?;
        let shown = decimals.min(DECIMALS);
        Some(Self { digits: Self { digits, decimals }.scaled(shown)?, decimals: shown })
    }

    fn text(self) -> String {
        let (digits, unit) = (self.digits.unsigned_abs(), 10_u128.pow(self.decimals));
        let (sign, width) = (if self.digits < 0 { "-" } else { "" }, self.decimals as usize);
        let text = format!("{sign}{}.{:0width$}", digits / unit, digits % unit);
        text.trim_end_matches('0').trim_end_matches('.').into()
    }
}

/// Adds two numbers as floats of 64 bits.
///
/// The sum has no more decimals than they have. So 0.1 + 0.2 is 0.3, although the sum with 64 bits
/// is 0.30000000000000004.
pub(crate) fn add_floats(a: &[u8], b: &[u8]) -> Result<String, Failure> {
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

/// Returns how many decimals a number has, up to [`DECIMALS`].
fn decimals(number: f64) -> usize {
    number
        .to_string()
        .split_once('.')
        .map_or(0, |(_, decimals)| decimals.len().min(DECIMALS as usize))
}

/// Adds an amount to the integer in a value. A missing value counts as 0.
pub(crate) fn add(value: Option<&[u8]>, amount: i64) -> Result<i64, Failure> {
    let number = match value {
        Some(text) => parse(text).ok_or(Failure::NotAnInteger)?,
        None => 0,
    };
    number.checked_add(amount).ok_or(Failure::Overflow)
}
