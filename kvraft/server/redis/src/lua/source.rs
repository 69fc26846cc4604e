//! Checks the text of a script before it is compiled.

/// The most bytes in the text of a script.
///
/// This is also a guard. Lua 5.1's lexer counts the signs of a long bracket in an `int`, and reads
/// out of bounds if that overflows (CVE-2025-46819). The text must stay far below 2 GiB.
pub(super) const MAX_SCRIPT: usize = 256 << 10;

/// Lua's compiler can't be interrupted, and needs quadratic time for a chain of jumps.
const MAX_BRANCHES: usize = 8000;
const BRANCHES: [&str; 7] = ["and", "or", "if", "elseif", "while", "until", "break"];

/// Refuses a script that could take long to compile.
pub(super) fn check_size(text: &[u8]) -> Result<(), String> {
    let length = text.len();
    if length > MAX_SCRIPT {
        return Err(format!(
            "ERR the script has {length} bytes, and the limit is {MAX_SCRIPT}; \
             pass data as arguments"
        ));
    }
    let branches = text
        .split(|byte| !byte.is_ascii_alphabetic())
        .filter(|word| BRANCHES.iter().any(|branch| branch.as_bytes() == *word))
        .count();
    if branches > MAX_BRANCHES {
        return Err(format!(
            "ERR the script has {branches} branches ({}), and the limit is {MAX_BRANCHES}; \
             split it",
            BRANCHES.join(", ")
        ));
    }
    Ok(())
}

/// Returns the `#!` line, if any, and the code. The code keeps the line break, for line numbers.
pub(super) fn split(text: &[u8]) -> (&[u8], &[u8]) {
    if !text.starts_with(b"#!") {
        return (b"", text);
    }
    text.split_at(memchr::memchr(b'\n', text).unwrap_or(text.len()))
}

/// Checks the `#!` line, and returns whether it has the flag `no-writes`.
pub(super) fn is_read_only(text: &[u8]) -> Result<bool, String> {
    let (line, code) = split(text);
    let line = String::from_utf8_lossy(line);
    let unquoted = line.replace(['"', '\''], "");
    let mut words = unquoted.split_ascii_whitespace();
    let Some(engine) = words.next() else { return Ok(false) };
    if code.is_empty() {
        return Err("ERR Invalid script shebang".into());
    }
    let quotes = line.len() - unquoted.len();
    if quotes % 2 == 1 {
        return Err("ERR Invalid engine in script shebang".into());
    }
    if engine != "#!lua" {
        return Err(format!("ERR Unexpected engine in script shebang: {engine}"));
    }
    let mut is_read_only = false;
    for word in words {
        let Some(flags) = word.strip_prefix("flags=") else {
            return Err(format!("ERR Unknown lua shebang option: {word}"));
        };
        if flags.is_empty() {
            continue;
        }
        for flag in flags.split(',') {
            match flag {
                "no-writes" => is_read_only = true,
                "allow-oom" | "allow-stale" | "no-cluster" | "allow-cross-slot-keys" => {}
                _ => return Err(format!("ERR Unexpected flag in script shebang: {flag}")),
            }
        }
    }
    Ok(is_read_only)
}
