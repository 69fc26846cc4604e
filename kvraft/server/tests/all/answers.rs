//! Writes the commands that a client sends, and reads the answers that it gets.

use std::io::BufRead;
use support::resp::Reply;

/// Returns each answer in one line. Panics if the bytes aren't complete answers.
pub fn show(mut bytes: &[u8]) -> Vec<String> {
    let mut answers = Vec::new();
    while !bytes.is_empty() {
        answers.push(read(&mut bytes));
    }
    answers
}

/// Reads one answer, and shows it in one line.
pub fn read(from: &mut impl BufRead) -> String {
    Reply::read(from).unwrap().to_string()
}

/// Returns a command as clients send it.
pub fn command(arguments: &[&[u8]]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", arguments.len()).into_bytes();
    for argument in arguments {
        bytes.extend_from_slice(format!("${}\r\n", argument.len()).as_bytes());
        bytes.extend_from_slice(argument);
        bytes.extend_from_slice(b"\r\n");
    }
    bytes
}
