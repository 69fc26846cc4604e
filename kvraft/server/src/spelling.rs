//! Reads what people and their programs write into files and environment variables.

/// Decodes UTF-8, or the UTF-16 that a byte order mark announces, as programs on Windows write it.
/// It never guesses, because a wrong guess would change a password.
pub(crate) fn decode(bytes: &[u8]) -> Option<String> {
    let (text, _, is_damaged) = encoding_rs::UTF_8.decode(bytes);
    (!is_damaged).then(|| text.into_owned())
}

/// Returns advice for a text that isn't valid TOML, if an editor doesn't show the likely cause.
pub(crate) fn invisible_mistake(text: &str) -> Option<&'static str> {
    if text.contains('\r') && !text.contains('\n') {
        Some("Its lines end with CR alone: save it with LF or CR LF")
    } else if text.contains(['\u{a0}', '“', '”']) {
        Some("It has no-break spaces or curly quotes, as from a web page: type plain ones")
    } else {
        None
    }
}

pub(crate) fn boolean(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Some(true),
        "false" | "no" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// Logs a warning if a password has a character that probably wasn't meant as a part of it.
pub(crate) fn warn_of_odd_password(password: &str, name: &str) {
    let is_odd = |it: &char| it.is_whitespace() || ['"', '\'', '\u{feff}'].contains(it);
    let mut ends = password.chars().next().into_iter().chain(password.chars().next_back());
    if let Some(odd) = ends.find(is_odd) {
        log::warn!("{name} begins or ends with {odd:?}. Clients must send that too");
    } else if password.contains(['\r', '\n']) {
        log::warn!("{name} has several lines. Clients must send them all");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_utf_8_or_has_a_byte_order_mark() {
        for bytes in
            [&b"\xc3\xa4"[..], b"\xef\xbb\xbf\xc3\xa4", b"\xff\xfe\xe4\0", b"\xfe\xff\0\xe4"]
        {
            assert_eq!(decode(bytes).as_deref(), Some("ä"), "{bytes:?}");
        }
        for bytes in [&b"\xe4"[..], b"\xff\xfea\0b", b"\xfe\xff\xd8\0"] {
            assert_eq!(decode(bytes), None, "{bytes:?}");
        }
    }
}
