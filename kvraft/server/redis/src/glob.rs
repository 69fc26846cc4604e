//! Patterns such as `user:*`, as in the commands SCAN and CONFIG GET.

/// A pattern that text can match.
///
/// | in the pattern | matches |
/// |---|---|
/// | `*` | any number of bytes |
/// | `?` | one byte |
/// | `[a-cx]`, `[^a]` | one byte that is in the brackets or, after `^`, isn't |
/// | `\*` | the byte after the backslash |
///
/// ```
/// # use kvraft_redis::glob::Pattern;
/// let pattern = Pattern::new(b"user:[0-9]*").unwrap();
/// assert!(pattern.matches(b"user:42"));
/// assert!(!pattern.matches(b"user:x"));
/// ```
#[derive(Debug)]
pub struct Pattern(Vec<u8>);

impl Pattern {
    /// The largest length of a pattern. With this limit, matching a long key takes milliseconds.
    pub const MAX_LENGTH: usize = 1024;

    /// Returns `None` if the pattern is longer than [`MAX_LENGTH`](Self::MAX_LENGTH).
    pub fn new(pattern: &[u8]) -> Option<Self> {
        (pattern.len() <= Self::MAX_LENGTH).then(|| Self(pattern.to_vec()))
    }

    /// Returns an upper limit for the number of steps that [`matches`](Self::matches) takes.
    pub fn cost(&self, text: &[u8]) -> usize {
        (self.0.len() + 1) * (text.len() + 1)
    }

    /// Returns whether the whole text matches.
    pub fn matches(&self, text: &[u8]) -> bool {
        matches(&self.0, text)
    }
}

/// Returns whether the whole text matches a pattern of any length.
pub(crate) fn matches(mut pattern: &[u8], mut text: &[u8]) -> bool {
    // The pattern after the latest star, and the text that it is compared with. If they don't
    // match, the star takes one more byte of the text. Earlier stars needn't take more, because
    // the latest star can take the same bytes.
    let mut after_star = None;
    loop {
        if let [b'*', rest @ ..] = pattern {
            if rest.is_empty() {
                return true;
            }
            pattern = rest;
            after_star = Some((pattern, text));
            continue;
        }
        let Some((&byte, text_rest)) = text.split_first() else {
            return pattern.is_empty();
        };
        if let Some(pattern_rest) = match_byte(pattern, byte) {
            (pattern, text) = (pattern_rest, text_rest);
            continue;
        }
        let Some((start, compared)) = &mut after_star else { return false };
        *compared = &compared[1..];
        (pattern, text) = (*start, *compared);
    }
}

/// Returns the rest of the pattern if its first element matches a byte.
fn match_byte(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    let (is_match, rest) = match pattern {
        [b'?', rest @ ..] => (true, rest),
        [b'[', b'^', rest @ ..] => match_class(rest, byte, true),
        [b'[', rest @ ..] => match_class(rest, byte, false),
        [b'\\', first, rest @ ..] | [first, rest @ ..] => (*first == byte, rest),
        [] => return None,
    };
    is_match.then_some(rest)
}

/// Matches a byte with the inside of brackets, and returns the pattern after them. As in Redis, the
/// closing bracket may be missing.
fn match_class(mut class: &[u8], byte: u8, is_negated: bool) -> (bool, &[u8]) {
    let mut is_inside = false;
    loop {
        class = match class {
            [] => return (is_inside != is_negated, class),
            [b']', rest @ ..] => return (is_inside != is_negated, rest),
            [b'\\', first, rest @ ..] => {
                is_inside |= *first == byte;
                rest
            }
            [start, b'-', end, rest @ ..] => {
                is_inside |= (*start.min(end)..=*start.max(end)).contains(&byte);
                rest
            }
            [first, rest @ ..] => {
                is_inside |= *first == byte;
                rest
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Pattern;

    #[test]
    fn patterns_match_as_in_redis() {
        for (pattern, matching, other) in [
            ("", &[""] as &[_], &["a"] as &[_]),
            ("*", &["", "a", "ab"], &[]),
            ("a*c", &["ac", "abc", "acc"], &["a", "ab", "acb"]),
            ("*ab*ab", &["abab", "ababab", "xabxab"], &["ab", "aab", "ababa"]),
            ("a?c", &["abc", "a?c"], &["ac", "abbc"]),
            ("[a-c]", &["a", "b", "c"], &["", "d", "-", "ab"]),
            ("[c-a]", &["b"], &["d"]),
            ("[^a-c]x", &["dx", "^x"], &["ax", "d"]),
            (r"[\]a]", &["]", "a"], &["\\", "a]"]),
            ("[ab", &["a", "b"], &["["]),
            ("[]", &[], &["", "[", "]"]),
            (r"\*\?\[", &["*?["], &["a?["]),
            (r"a\", &[r"a\"], &["a"]),
        ] {
            let parsed = Pattern::new(pattern.as_bytes()).unwrap();
            for text in matching {
                assert!(parsed.matches(text.as_bytes()), "{pattern} should match {text}");
            }
            for text in other {
                assert!(!parsed.matches(text.as_bytes()), "{pattern} shouldn't match {text}");
            }
        }
    }

    #[test]
    fn many_stars_take_no_exponential_time() {
        let pattern = Pattern::new("*a".repeat(500).as_bytes()).unwrap();
        assert!(!pattern.matches("a".repeat(499).as_bytes()));
        assert!(!pattern.matches(format!("{}b", "a".repeat(10_000)).as_bytes()));
    }
}
