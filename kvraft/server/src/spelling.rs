//! Reads what people and their programs write into files and environment variables.

/// Decodes a text. Programs on Windows may write UTF-16, or a mark at the beginning.
pub fn decode(bytes: &[u8]) -> Option<String> {
    let utf_16 = |number: fn([u8; 2]) -> u16| {
        let numbers = bytes[2..].chunks_exact(2).map(|pair| number([pair[0], pair[1]]));
        char::decode_utf16(numbers).collect::<Result<_, _>>().ok()
    };
    match bytes {
        [0xff, 0xfe, ..] => utf_16(u16::from_le_bytes),
        [0xfe, 0xff, ..] => utf_16(u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, text @ ..] | text => String::from_utf8(text.to_vec()).ok(),
    }
}

/// Returns advice for a text that isn't valid TOML, if an editor doesn't show the likely cause.
pub fn invisible_mistake(text: &str) -> Option<&'static str> {
    if text.contains('\r') && !text.contains('\n') {
        Some("Its lines end with CR alone: save it with LF or CR LF")
    } else if text.contains(['\u{a0}', '“', '”']) {
        Some("It has no-break spaces or curly quotes, as from a web page: type plain ones")
    } else {
        None
    }
}

pub fn boolean(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Some(true),
        "false" | "no" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// Logs a warning if a password has a character that probably wasn't meant as a part of it.
pub fn warn_of_odd_password(password: &str, name: &str) {
    let is_odd = |it: &char| it.is_whitespace() || ['"', '\'', '\u{feff}'].contains(it);
    let mut ends = password.chars().next().into_iter().chain(password.chars().next_back());
    if let Some(odd) = ends.find(is_odd) {
        log::warn!("{name} begins or ends with {odd:?}. Clients must send that too");
    } else if password.contains(['\r', '\n']) {
        log::warn!("{name} has several lines. Clients must send them all");
    }
}
