//! Formats floating-point numbers for replies and scripts.

/// Returns the shortest text for a number, with an exponent where Redis has one.
pub(crate) fn format_double(number: f64) -> String {
    let is_integer = number.fract() == 0.0 && number.abs() <= (i64::MAX / 2) as f64;
    if is_integer {
        return (number as i64).to_string();
    }
    let scientific = format!("{number:e}");
    // Infinity has no exponent.
    let Some((mantissa, exponent)) = scientific.split_once('e') else { return scientific };
    let exponent: i32 = exponent.parse().expect("Rust has written it");
    let digits = mantissa.bytes().filter(u8::is_ascii_digit).count() as i32;
    // The power of ten of the last digit: 2 for 1500, and -2 for 0.15.
    let last_power = exponent + 1 - digits;
    if (-6..8).contains(&last_power) || exponent.abs() < 4 {
        number.to_string()
    } else {
        format!("{mantissa}e{exponent:+}")
    }
}
