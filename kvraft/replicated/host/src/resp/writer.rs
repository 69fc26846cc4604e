//! Writes the answers to clients.

/// Writes answers in RESP2, or in RESP3 for clients that ask for it.
///
/// ```
/// # use kvraft_host::resp::Writer;
/// let mut writer = Writer::default();
/// writer.bulk(b"x");
/// writer.null();
/// assert_eq!(writer.output, b"$1\r\nx\r\n$-1\r\n");
/// ```
#[derive(Default)]
pub struct Writer {
    /// The bytes for the client.
    pub output: Vec<u8>,
    /// Whether to write RESP3, which has more types.
    pub is_resp3: bool,
}

impl Writer {
    /// Writes a short text without line breaks, such as `OK`.
    pub fn status(&mut self, text: &str) {
        self.line(b'+', text.as_bytes());
    }

    /// Writes an error. Its first word is a code, such as `ERR`, that tells programs what to do.
    pub fn error(&mut self, text: &str) {
        self.line(b'-', text.replace(['\r', '\n'], " ").as_bytes());
    }

    /// Writes a number.
    pub fn integer(&mut self, number: i64) {
        self.number(b':', number < 0, number.unsigned_abs());
    }

    /// Writes a number that can't be negative.
    pub fn count(&mut self, number: usize) {
        self.length(b':', number);
    }

    /// Writes bytes.
    pub fn bulk(&mut self, bytes: &[u8]) {
        self.length(b'$', bytes.len());
        self.output.extend_from_slice(bytes);
        self.output.extend_from_slice(b"\r\n");
    }

    /// Writes an array of bytes or texts. Commands have this form too.
    pub fn bulks(&mut self, elements: &[impl AsRef<[u8]>]) {
        self.array(elements.len());
        for element in elements {
            self.bulk(element.as_ref());
        }
    }

    /// Writes text that is meant to be shown to a person.
    pub fn text(&mut self, text: &str) {
        if self.is_resp3 {
            self.length(b'=', text.len() + 4);
            self.output.extend_from_slice(b"txt:");
            self.output.extend_from_slice(text.as_bytes());
            self.output.extend_from_slice(b"\r\n");
        } else {
            self.bulk(text.as_bytes());
        }
    }

    /// Writes that there is no value.
    pub fn null(&mut self) {
        self.output.extend_from_slice(if self.is_resp3 { b"_\r\n" } else { b"$-1\r\n" });
    }

    /// Writes that there is no array.
    pub fn null_array(&mut self) {
        self.output.extend_from_slice(if self.is_resp3 { b"_\r\n" } else { b"*-1\r\n" });
    }

    /// Begins an array. Its elements have to follow.
    pub fn array(&mut self, length: usize) {
        self.length(b'*', length);
    }

    /// Begins a set, which is an array in RESP2. Its elements have to follow.
    pub fn set(&mut self, length: usize) {
        self.length(if self.is_resp3 { b'~' } else { b'*' }, length);
    }

    /// Begins a map, which is an array in RESP2. Its keys and values have to follow in turn.
    pub fn map(&mut self, length: usize) {
        if self.is_resp3 {
            self.length(b'%', length);
        } else {
            self.array(2 * length);
        }
    }

    fn line(&mut self, kind: u8, text: &[u8]) {
        self.output.push(kind);
        self.output.extend_from_slice(text);
        self.output.extend_from_slice(b"\r\n");
    }

    fn length(&mut self, kind: u8, length: usize) {
        self.number(kind, false, length as u64);
    }

    /// Writes a line with a number. This is several times as fast as `write!`.
    fn number(&mut self, kind: u8, is_negative: bool, mut rest: u64) {
        let mut digits = [0; 20];
        let mut start = digits.len();
        loop {
            start -= 1;
            digits[start] = b'0' + (rest % 10) as u8;
            rest /= 10;
            if rest == 0 {
                break;
            }
        }
        if is_negative {
            start -= 1;
            digits[start] = b'-';
        }
        self.line(kind, &digits[start..]);
    }
}
