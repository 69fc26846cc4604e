//! Reads the answers that a client gets.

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
