//! Reads complete, incomplete and invalid replies.

use std::io::ErrorKind;
use support::resp::Reply;

const NESTED: &[u8] = b"*4\r\n+OK\r\n$-1\r\n%1\r\n$3\r\na\r\n\r\n:1\r\n=5\r\ntxt:a\r\n";

#[test]
fn a_reply_is_shown_with_and_without_types() {
    let reply = Reply::read(&mut &NESTED[..]).unwrap();
    assert_eq!(reply.to_string(), r#"*[+OK, $-1, %["a\r\n", :1], ="txt:a"]"#);
    assert_eq!(reply.words(), "OK nil a\r\n 1 txt:a");
}

#[test]
fn incomplete_and_invalid_replies_have_different_errors() {
    let error = |mut bytes: &[u8]| Reply::read(&mut bytes).unwrap_err().kind();
    for length in 0..NESTED.len() {
        assert_eq!(error(&NESTED[..length]), ErrorKind::UnexpectedEof, "{length}");
    }
    for text in ["\r\n", "+OK\n", "?\r\n", "$-2\r\n", "*x\r\n", "$1\r\nab\r\n"] {
        assert_eq!(error(text.as_bytes()), ErrorKind::InvalidData, "{text:?}");
    }
}
