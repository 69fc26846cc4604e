//! How stored bytes say which [level](super::Hosted::level) a program needs for them.

/// Stands before a level. Bytes of level 0 have neither, so they are those of the first release.
#[derive(Clone, Copy)]
pub(crate) struct Mark(&'static [u8]);

impl Mark {
    /// No encoded command begins with this byte.
    pub(crate) const ENTRY: Self = Self(b"\xff");

    /// A service can save any bytes, so a single one isn't enough.
    pub(crate) const STATE: Self = Self(b"\xffneeds level\n");

    /// Appends the mark and the level, unless that is 0.
    pub(crate) fn write(self, level: u16, bytes: &mut Vec<u8>) {
        if level > 0 {
            bytes.extend(self.0);
            bytes.extend(level.to_be_bytes());
        }
    }

    /// Splits bytes into their level and the rest.
    #[inline]
    pub(crate) fn split(self, bytes: &[u8]) -> (u16, &[u8]) {
        match bytes.strip_prefix(self.0) {
            Some([high, low, rest @ ..]) => (u16::from_be_bytes([*high, *low]), rest),
            _ => (0, bytes),
        }
    }
}
