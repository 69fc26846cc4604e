//! The part of the Redis protocol (RESP) that `redis-cli` needs for the operations of the labs.

use super::admin;
use super::layout::Layout;
use super::solution;
use kvraft::kv::Op;

/// The most bytes that a request can have, with its framing.
pub(crate) const MAX_REQUEST_BYTES: usize = 1 << 20;

/// The most words that a request can have. An incomplete request is parsed again and again.
const MAX_WORDS: usize = 1000;

/// The most digits that a length can have.
const MAX_DIGITS: usize = 10;

/// The most bytes of an invalid word that an error repeats.
const MAX_QUOTED_BYTES: usize = 40;

/// What a client asks for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Request {
    /// An operation for a clerk.
    Op(solution::Op),
    /// The command `SERVERS`.
    Survey,
    /// A command that needs no clerk, with its encoded reply.
    Answered(Vec<u8>),
}

/// Why some input doesn't begin with a request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ParseError {
    /// More bytes must arrive first.
    Incomplete,
    /// The bytes aren't RESP, so the start of the next request is unknown too.
    Invalid(String),
    /// A word of this length makes the request longer than [`MAX_REQUEST_BYTES`].
    TooLong(usize),
}

/// Parses the first request of `input`. Returns it with its length in bytes.
pub(crate) fn parse(layout: Layout, input: &[u8]) -> Result<(Request, usize), ParseError> {
    let mut rest = input;
    let count = take_length(&mut rest, b'*')?;
    if !(1..=MAX_WORDS).contains(&count) {
        let why = format!("a command must have 1 to {MAX_WORDS} words, not {count}");
        return Err(ParseError::Invalid(why));
    }
    let mut words = Vec::new();
    for _ in 0..count {
        let length = take_length(&mut rest, b'$')?;
        let end = (input.len() - rest.len() + 2).saturating_add(length);
        if end > MAX_REQUEST_BYTES {
            return Err(ParseError::TooLong(length));
        }
        let (word, after) = rest.split_at_checked(length).ok_or(ParseError::Incomplete)?;
        words.push(word);
        rest = after;
        take_byte(&mut rest, b'\r')?;
        take_byte(&mut rest, b'\n')?;
    }
    let request = interpret(layout, words[0], &words[1..])
        .unwrap_or_else(|why| Request::Answered(error(&format!("ERR {why}"))));
    Ok((request, input.len() - rest.len()))
}

/// Removes a line such as `$5` from the start of `rest`, and returns its number.
fn take_length(rest: &mut &[u8], marker: u8) -> Result<usize, ParseError> {
    take_byte(rest, marker)?;
    let digits = rest.iter().take(MAX_DIGITS).take_while(|byte| byte.is_ascii_digit()).count();
    if digits == rest.len() {
        return Err(ParseError::Incomplete);
    }
    let Ok(length) = String::from_utf8_lossy(&rest[..digits]).parse() else {
        return Err(ParseError::Invalid(format!("expected a length after '{}'", marker as char)));
    };
    *rest = &rest[digits..];
    take_byte(rest, b'\r')?;
    take_byte(rest, b'\n')?;
    Ok(length)
}

fn take_byte(rest: &mut &[u8], expected: u8) -> Result<(), ParseError> {
    let (found, after) = rest.split_first().ok_or(ParseError::Incomplete)?;
    if *found != expected {
        let (expected, found) = (expected.escape_ascii(), found.escape_ascii());
        return Err(ParseError::Invalid(format!("expected '{expected}', got '{found}'")));
    }
    *rest = after;
    Ok(())
}

fn interpret(layout: Layout, name: &[u8], arguments: &[&[u8]]) -> Result<Request, String> {
    let store = |op| Ok(Request::Op(solution::Op::Store(op)));
    match (name.to_ascii_uppercase().as_slice(), arguments) {
        (b"GET", [key]) => store(Op::Get { key: text(key)? }),
        (b"SET", [key, value]) => store(Op::Put { key: text(key)?, value: text(value)? }),
        (b"APPEND", [key, value]) => store(Op::Append { key: text(key)?, value: text(value)? }),
        (b"PING", []) => Ok(Request::Answered(b"+PONG\r\n".to_vec())),
        (b"PING", [message]) => Ok(Request::Answered(bulk(message))),
        // An interactive redis-cli begins with COMMAND DOCS. After an error, it would suggest all
        // commands of Redis.
        (b"COMMAND", _) => Ok(Request::Answered(b"*0\r\n".to_vec())),
        (b"GET", _) => usage("GET key"),
        (b"SET", _) => usage("SET key value, without options"),
        (b"APPEND", _) => usage("APPEND key value"),
        (b"PING", _) => usage("PING [message]"),
        _ if layout == Layout::Sharded => admin::interpret(name, arguments),
        _ => Err(format!("unknown command {}: use GET, SET, APPEND or PING", quoted(name))),
    }
}

/// Returns the error for a command with the wrong number of arguments.
pub(crate) fn usage(usage: &str) -> Result<Request, String> {
    Err(format!("wrong number of arguments: use {usage}"))
}

/// Returns the start of a client's word, in a form that is safe in an [`error`].
pub(crate) fn quoted(word: &[u8]) -> String {
    format!("'{}'", word[..word.len().min(MAX_QUOTED_BYTES)].escape_ascii())
}

fn text(bytes: &[u8]) -> Result<String, String> {
    match str::from_utf8(bytes) {
        Ok(text) => Ok(text.to_string()),
        Err(error) => Err(format!("keys and values of the labs must be UTF-8: {error}")),
    }
}

/// Encodes a value.
pub(crate) fn bulk(value: &[u8]) -> Vec<u8> {
    [format!("${}\r\n", value.len()).as_bytes(), value, b"\r\n"].concat()
}

/// Encodes an array of texts, which `redis-cli` prints one below the other.
pub(crate) fn lines(lines: &[String]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", lines.len()).into_bytes();
    for line in lines {
        bytes.extend(bulk(line.as_bytes()));
    }
    bytes
}

/// Encodes an error. `line` begins with the kind of the error, and has no line break.
pub(crate) fn error(line: &str) -> Vec<u8> {
    format!("-{line}\r\n").into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(input: &[u8]) -> Result<(Request, usize), ParseError> {
        super::parse(Layout::Single, input)
    }

    fn encode(words: &[&[u8]]) -> Vec<u8> {
        let mut bytes = format!("*{}\r\n", words.len()).into_bytes();
        for word in words {
            bytes.extend(bulk(word));
        }
        bytes
    }

    fn answer(words: &[&[u8]]) -> String {
        match parse(&encode(words)) {
            Ok((Request::Answered(reply), _)) => String::from_utf8(reply).unwrap(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_request_can_arrive_in_any_pieces() {
        let bytes = encode(&[b"aPPend", b"", b"one\r\n$3\r\ntwo"]);
        for end in 0..bytes.len() {
            assert_eq!(parse(&bytes[..end]), Err(ParseError::Incomplete), "{end}");
        }
        let op = Op::Append { key: String::new(), value: "one\r\n$3\r\ntwo".into() };
        assert_eq!(
            parse(&bytes.repeat(2)),
            Ok((Request::Op(solution::Op::Store(op)), bytes.len()))
        );
    }

    #[test]
    fn wrong_commands_get_an_error_of_one_line() {
        assert_eq!(
            answer(&[b"a\r\n+OK"]),
            "-ERR unknown command 'a\\r\\n+OK': use GET, SET, APPEND or PING\r\n"
        );
        assert!(answer(&[&[0xff; 5000]]).len() < 300);
        assert!(answer(&[b"SET", b"k", b"v", b"NX"]).contains("use SET key value, without"));
        assert!(answer(&[b"JOIN", b"100"]).contains("unknown command 'JOIN'"));
        assert!(answer(&[b"GET"]).contains("use GET key"));
        assert!(answer(&[b"SET", b"k", b"\xff"]).contains("must be UTF-8"));
    }

    #[test]
    fn a_long_command_is_refused_before_it_has_arrived() {
        assert_eq!(parse(b"*1\r\n$1048576\r\n"), Err(ParseError::TooLong(1_048_576)));
    }

    #[test]
    fn invalid_framing_is_refused_at_once() {
        for (input, expected) in [
            ("POST / HTTP/1.1", "expected '*', got 'P'"),
            ("*0\r\n", "1 to 1000 words, not 0"),
            ("*1001\r\n", "1 to 1000 words, not 1001"),
            ("*-1\r\n", "expected a length after '*'"),
            ("*1\r\n:1\r\n", "expected '$', got ':'"),
            ("*1\r\n$99999999999999999999999", "expected '\\r', got '9'"),
            ("*1\r\n$1\r\nab", "expected '\\r', got 'b'"),
        ] {
            let Err(ParseError::Invalid(why)) = parse(input.as_bytes()) else { panic!("{input}") };
            assert!(why.contains(expected), "{input}: {why}");
        }
    }
}
