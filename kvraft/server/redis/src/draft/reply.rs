//! The reply of a command, or why it has none.

use crate::double::format_double;
pub(crate) use crate::limits::Limit;
use kvraft_host::resp::Writer;
use std::borrow::Cow;

/// The result of a command, or of a part of it.
pub(crate) type Done<T = ()> = Result<T, Error>;

/// Why a command ends early.
#[derive(Debug)]
pub(crate) enum Error {
    /// The client gets this error. A script or a transaction can go on.
    Text(Cow<'static, str>),
    /// The command is undone, with its whole script or transaction.
    Limit(Limit),
}

impl From<&'static str> for Error {
    fn from(text: &'static str) -> Self {
        Self::Text(text.into())
    }
}

impl From<String> for Error {
    fn from(text: String) -> Self {
        Self::Text(text.into())
    }
}

impl From<Limit> for Error {
    fn from(limit: Limit) -> Self {
        Self::Limit(limit)
    }
}

/// Fails with an error unless a condition holds.
pub(crate) fn ensure(condition: bool, error: impl Into<Error>) -> Done {
    if condition { Ok(()) } else { Err(error.into()) }
}

/// Returns whether a reply says that there is nothing.
pub(crate) fn is_null(reply: &[u8]) -> bool {
    matches!(reply, b"_\r\n" | b"*-1\r\n" | b"$-1\r\n")
}

/// A [`Writer`] that fails when the reply is too long.
///
/// The methods that begin an array, a set or a map can't fail. They return `self`, so that the
/// first element can follow in the same line.
pub(crate) struct Out {
    pub writer: Writer,
    limit: usize,
}

impl Out {
    /// Continues an output, up to this many bytes.
    pub(crate) fn new(writer: Writer, limit: usize) -> Self {
        Self { writer, limit }
    }

    pub(crate) fn is_resp3(&self) -> bool {
        self.writer.is_resp3
    }

    /// Returns an empty reply in the same protocol, for elements whose number isn't known yet.
    pub(crate) fn new_part(&self) -> Self {
        Self::new(Writer { output: Vec::new(), is_resp3: self.is_resp3() }, self.limit)
    }

    /// Appends a [part](Self::new_part).
    pub(crate) fn append(&mut self, mut part: Self) {
        self.writer.output.append(&mut part.writer.output);
    }

    fn with(&mut self, write: impl FnOnce(&mut Writer)) -> Done {
        write(&mut self.writer);
        ensure(self.writer.output.len() <= self.limit, Limit::Reply)
    }

    pub(crate) fn status(&mut self, text: &str) -> Done {
        self.with(|writer| writer.status(text))
    }

    pub(crate) fn ok(&mut self) -> Done {
        self.status("OK")
    }

    pub(crate) fn integer(&mut self, number: impl Into<i64>) -> Done {
        self.with(|writer| writer.integer(number.into()))
    }

    pub(crate) fn count(&mut self, number: usize) -> Done {
        self.with(|writer| writer.count(number))
    }

    pub(crate) fn bulk(&mut self, bytes: impl AsRef<[u8]>) -> Done {
        self.with(|writer| writer.bulk(bytes.as_ref()))
    }

    pub(crate) fn null(&mut self) -> Done {
        self.with(Writer::null)
    }

    /// Writes a value, or null.
    pub(crate) fn maybe<T>(
        &mut self,
        value: Option<T>,
        write: impl FnOnce(&mut Self, T) -> Done,
    ) -> Done {
        match value {
            Some(value) => write(self, value),
            None => self.null(),
        }
    }

    pub(crate) fn null_array(&mut self) -> Done {
        self.with(Writer::null_array)
    }

    pub(crate) fn array(&mut self, length: usize) -> &mut Self {
        self.writer.array(length);
        self
    }

    pub(crate) fn set(&mut self, length: usize) -> &mut Self {
        self.writer.set(length);
        self
    }

    pub(crate) fn map(&mut self, length: usize) -> &mut Self {
        self.writer.map(length);
        self
    }

    /// Writes a key of a map.
    pub(crate) fn name(&mut self, name: &str) -> &mut Self {
        self.writer.bulk(name.as_bytes());
        self
    }

    /// Begins an array of [pairs](Self::pair), which is flat in RESP2.
    pub(crate) fn pairs(&mut self, count: usize) -> &mut Self {
        self.array(if self.is_resp3() { count } else { 2 * count })
    }

    /// Begins a pair, whose two elements follow.
    pub(crate) fn pair(&mut self) -> &mut Self {
        if self.is_resp3() { self.array(2) } else { self }
    }

    /// Writes elements without a length.
    pub(crate) fn each(&mut self, elements: impl IntoIterator<Item: AsRef<[u8]>>) -> Done {
        for element in elements {
            self.bulk(element)?;
        }
        Ok(())
    }

    /// Writes an array of strings.
    pub(crate) fn bulks(&mut self, elements: impl ExactSizeIterator<Item: AsRef<[u8]>>) -> Done {
        self.array(elements.len()).each(elements)
    }

    pub(crate) fn double(&mut self, number: f64) -> Done {
        let text = format_double(number);
        if self.is_resp3() {
            self.with(|writer| writer.output.extend([b",", text.as_bytes(), b"\r\n"].concat()))
        } else {
            self.bulk(text)
        }
    }
}
