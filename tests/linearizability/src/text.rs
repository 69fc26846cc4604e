//! Strings that share memory with the shorter strings from which they were made.

use std::hash::{Hash, Hasher};
use std::rc::Rc;

/// A string as a linked list of pieces, the last one first.
///
/// The search holds thousands of values that differ only in their last pieces. Adding a piece takes
/// one small allocation, and the hash of the whole string is stored with it.
#[derive(Clone, Default)]
pub(crate) struct Text {
    last: Option<Rc<Piece>>,
}

struct Piece {
    before: Text,
    text: Box<str>,
    /// The length and the hash of the text up to the end of this piece.
    len: usize,
    hash: u64,
}

/// Continues an FNV-1a hash. The division of a text into pieces doesn't change its hash.
fn extend_hash(hash: u64, piece: &str) -> u64 {
    piece.bytes().fold(hash, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

impl Text {
    fn len(&self) -> usize {
        self.last.as_ref().map_or(0, |last| last.len)
    }

    fn hash_value(&self) -> u64 {
        self.last.as_ref().map_or(0xcbf2_9ce4_8422_2325, |last| last.hash)
    }

    /// Returns this text followed by `piece`.
    #[must_use]
    pub(crate) fn with(&self, piece: &str) -> Self {
        if piece.is_empty() {
            return self.clone();
        }
        let (len, hash) = (self.len() + piece.len(), extend_hash(self.hash_value(), piece));
        let piece = Piece { before: self.clone(), text: piece.into(), len, hash };
        Self { last: Some(Rc::new(piece)) }
    }

    /// Returns whether this text equals `text`. Compares from the end, where values mostly differ.
    pub(crate) fn is(&self, text: &str) -> bool {
        self.len() == text.len()
            && self
                .pieces()
                .map(str::as_bytes)
                .try_fold(text.as_bytes(), <[u8]>::strip_suffix)
                .is_some()
    }

    /// Returns the pieces, the last one first.
    fn pieces(&self) -> impl Iterator<Item = &str> {
        let pieces = std::iter::successors(self.last.as_deref(), |it| it.before.last.as_deref());
        pieces.map(|piece| &*piece.text)
    }
}

impl PartialEq for Text {
    fn eq(&self, other: &Self) -> bool {
        if (self.len(), self.hash_value()) != (other.len(), other.hash_value()) {
            return false;
        }
        let (mut left, mut right) = (self, other);
        let (mut a, mut b): (&[u8], &[u8]) = (&[], &[]);
        loop {
            if a.is_empty() && b.is_empty() {
                match (&left.last, &right.last) {
                    (None, None) => return true,
                    (Some(l), Some(r)) if Rc::ptr_eq(l, r) => return true,
                    _ => {}
                }
            }
            for (rest, at) in [(&mut a, &mut left), (&mut b, &mut right)] {
                if rest.is_empty()
                    && let Some(last) = &at.last
                {
                    (*rest, *at) = (last.text.as_bytes(), &last.before);
                }
            }
            let common = a.len().min(b.len());
            let ((a_rest, a_end), (b_rest, b_end)) =
                (a.split_at(a.len() - common), b.split_at(b.len() - common));
            if a_end != b_end {
                return false;
            }
            (a, b) = (a_rest, b_rest);
        }
    }
}

impl Eq for Text {}

impl Hash for Text {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash_value());
    }
}

impl std::fmt::Display for Text {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let pieces: Vec<&str> = self.pieces().collect();
        pieces.into_iter().rev().try_for_each(|piece| f.write_str(piece))
    }
}

impl std::fmt::Debug for Text {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}", self.to_string())
    }
}

impl Drop for Piece {
    /// Drops the list in a loop. Recursion would overflow the stack.
    fn drop(&mut self) {
        let mut next = self.before.last.take();
        while let Some(piece) = next {
            next = Rc::into_inner(piece).and_then(|mut piece| piece.before.last.take());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(pieces: &[&str]) -> Text {
        pieces.iter().fold(Text::default(), |text, piece| text.with(piece))
    }

    #[test]
    fn texts_in_different_pieces_are_equal() {
        let texts = [of(&["abc"]), of(&["a", "", "bc"]), of(&["ab", "c"]), of(&["a", "b", "c"])];
        for left in &texts {
            assert!(left.is("abc") && !left.is("abd") && !left.is("bc") && !left.is("xabc"));
            assert_eq!(left.to_string(), "abc");
            assert!(
                texts.iter().all(|right| left == right && left.hash_value() == right.hash_value())
            );
            for other in [of(&[]), of(&["abd"]), of(&["xbc"]), of(&["ab"]), of(&["a", "d", "c"])] {
                assert_ne!(*left, other);
            }
        }
        assert!(of(&[]).is("") && of(&["", ""]) == of(&[]));
        let common = of(&["a", "b"]);
        assert_eq!(common.with("c"), common.with("c"));
        assert_ne!(common.with("c"), common.with("d"));
    }

    #[test]
    fn dropping_a_long_text_does_not_overflow_the_stack() {
        let text = (0..1_000_000).fold(Text::default(), |text, _| text.with("x"));
        let other = text.with("y");
        drop(text);
        assert_eq!(other.len(), 1_000_001);
    }
}
