//! The values of options that count bytes.

use std::ops::RangeInclusive;

/// A smaller number without a unit was probably meant as megabytes or gigabytes.
const MIN_WITHOUT_UNIT: usize = 100_000;

/// The units that are binary in redis.conf, with their names here.
const REDIS_UNITS: [(&str, &str); 3] = [("kb", "KiB"), ("mb", "MiB"), ("gb", "GiB")];

/// Reads a number of bytes, which may have a unit: 4GB are 4,000,000,000, and 4GiB are
/// 4,294,967,296.
///
/// # Errors
/// If the text is something else, or the number is not in the range.
pub fn size(text: &str, range: RangeInclusive<u64>) -> Result<u64, String> {
    let size = parse_size::parse_size(text.trim())
        .map_err(|_| "it is not a number of bytes, such as 1000000, 4GB or 512MiB")?;
    if !range.contains(&size) {
        let hint = redis_hint(text).map_or_default(|it| format!(". {it}"));
        return Err(format!("{size} is not in {}..={}{hint}", range.start(), range.end()));
    }
    Ok(size)
}

fn redis_hint(text: &str) -> Option<String> {
    let (unit, binary) = REDIS_UNITS.iter().find(|(unit, _)| text.trim().ends_with(unit))?;
    let decimal = unit.to_uppercase();
    Some(format!("Unlike in redis.conf, {unit} is decimal here: write {binary} or {decimal}"))
}

/// A limit that can have any size.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Size {
    pub bytes: usize,
    /// Why the user may have meant another size.
    doubt: Option<String>,
}

impl Size {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let bytes = size(text, 0..=usize::MAX as u64)? as usize;
        let has_unit = text.trim().ends_with(char::is_alphabetic);
        let doubt = if bytes == 0 {
            Some("Unlike in Redis, 0 doesn't turn the limit off: write a size such as 4GB".into())
        } else if !has_unit && bytes < MIN_WITHOUT_UNIT {
            Some(format!("If you mean more, add a unit, as in {bytes}MB"))
        } else {
            redis_hint(text)
        };
        Ok(Self { bytes, doubt })
    }

    /// Logs a warning if this value of an option is probably a mistake.
    pub(crate) fn warn_if_doubtful(&self, option: &str) {
        if let Some(doubt) = &self.doubt {
            log::warn!("{option} is {} bytes. {doubt}", self.bytes);
        }
    }
}
