//! The texts of the scripts that clients have sent lately.
//!
//! Redis names a script by the SHA-1 hash of its text. `EVALSHA` sends only this name. If the
//! server doesn't know it, libraries send the text.
//!
//! An application that has sent `SCRIPT LOAD` may not be ready for that. So loaded scripts have a
//! space of their own, and no number of `EVAL`s drops them.

use super::lock_table::LockScript;
use kvraft_store::calls::Call;
use labgob::Bytes;
use sha1_smol::Sha1;
use std::collections::BTreeMap;

/// How many bytes and scripts the cache keeps of each [`Origin`].
const MAX_BYTES: usize = 32 << 20;
pub(crate) const MAX_SCRIPTS: usize = 10_000;

/// The longest text that can be a lock script. Those of libraries are much shorter.
pub(crate) const MAX_LOCK_SCRIPT: usize = 4 << 10;

/// The SHA-1 hash of a text, in lower-case hex.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name([u8; 40]);

impl Name {
    pub(crate) fn of(text: &[u8]) -> Self {
        Self::parse(Sha1::from(text).digest().to_string().as_bytes()).expect("it has 40 digits")
    }

    /// Reads a client's word, in any letter case. Returns `None` if its length is wrong.
    pub(crate) fn parse(word: &[u8]) -> Option<Self> {
        let mut name = Self(word.try_into().ok()?);
        name.0.make_ascii_lowercase();
        Some(name)
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

/// The command with which a script has come.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Eval,
    Load,
}

/// The scripts of one origin.
#[derive(Default)]
struct Space {
    by_last_use: BTreeMap<u64, Name>,
    bytes: usize,
}

impl Space {
    /// Returns the least recently used script, if there are too many.
    fn surplus(&self) -> Option<Name> {
        if self.bytes <= MAX_BYTES && self.by_last_use.len() <= MAX_SCRIPTS {
            return None;
        }
        self.by_last_use.values().next().copied()
    }
}

struct Script {
    origin: Origin,
    text: Bytes,
    /// What it does, if it is the script of a lock library.
    lock: Option<&'static LockScript>,
    last_use: u64,
}

/// The most recently used scripts.
#[derive(Default)]
pub(crate) struct ScriptCache {
    by_name: BTreeMap<Name, Script>,
    /// Indexed by [`Origin`].
    spaces: [Space; 2],
    uses: u64,
}

impl ScriptCache {
    pub(crate) fn text(&self, name: Name) -> Option<&Bytes> {
        Some(&self.by_name.get(&name)?.text)
    }

    /// Returns the name of a script. An `EVAL` needs it several times, so a script that was just
    /// used isn't hashed again.
    pub(crate) fn name_of(&self, text: &[u8]) -> Name {
        for space in &self.spaces {
            if let Some((_, latest)) = space.by_last_use.last_key_value()
                && *self.by_name[latest].text == *text
            {
                return *latest;
            }
        }
        Name::of(text)
    }

    /// Returns the lock script with this name. Every server knows the usual names from its start.
    pub(crate) fn lock_named(&self, name: Name) -> Option<&'static LockScript> {
        match self.by_name.get(&name) {
            Some(script) => script.lock,
            None => LockScript::find(name.as_bytes()),
        }
    }

    /// Returns the lock script with this text, whose name is `name`.
    pub(crate) fn recognise(&self, name: Name, text: &[u8]) -> Option<&'static LockScript> {
        if let Some(script) = self.by_name.get(&name) {
            return script.lock;
        }
        if text.len() > MAX_LOCK_SCRIPT {
            return None;
        }
        LockScript::find(name.as_bytes())
            .or_else(|| LockScript::find(name_of_words(text).as_bytes()))
    }

    /// Returns whether any of the scripts needs Lua.
    pub(crate) fn has_lua(&self) -> bool {
        self.by_name.values().any(|script| script.lock.is_none())
    }

    /// Keeps a script, and drops the least recently used ones of its origin if there are too many.
    pub(crate) fn insert(&mut self, name: Name, text: &[u8], origin: Origin) {
        let known = self.by_name.get(&name).map(|script| script.origin);
        if known == Some(Origin::Load) || known == Some(origin) {
            self.touch(name);
            return;
        }
        let lock = self.recognise(name, text);
        self.remove(name);
        self.by_name.insert(name, Script { origin, text: text.into(), lock, last_use: 0 });
        self.spaces[origin as usize].bytes += text.len();
        self.touch(name);
        while let Some(oldest) = self.spaces[origin as usize].surplus() {
            self.remove(oldest);
        }
    }

    fn remove(&mut self, name: Name) {
        let Some(script) = self.by_name.remove(&name) else { return };
        let space = &mut self.spaces[script.origin as usize];
        space.by_last_use.remove(&script.last_use);
        space.bytes -= script.text.len();
    }

    /// Notes that a script is used. Returns whether the cache has it.
    pub(crate) fn touch(&mut self, name: Name) -> bool {
        let Some(script) = self.by_name.get_mut(&name) else { return false };
        self.uses += 1;
        let space = &mut self.spaces[script.origin as usize];
        space.by_last_use.remove(&script.last_use);
        space.by_last_use.insert(self.uses, name);
        script.last_use = self.uses;
        true
    }
}

/// Returns whether a call must reach the leader's cache before the client's later scripts do.
///
/// A server keeps a script as soon as it reads the command, and that server may be the leader:
///
/// 1. A client sends `EVALSHA` for an unknown script, and then `SCRIPT LOAD`, in one pipeline.
/// 2. The leader reads both commands, and keeps the script.
/// 3. It runs `EVALSHA` and finds the script, where Redis replies `NOSCRIPT`.
///
/// Likewise, `SCRIPT FLUSH` would drop a lock script that the client has loaded after it.
pub(crate) fn must_precede_later_scripts(call: &Call) -> bool {
    let has_word = |at: usize, word: &[u8]| call.words[at].eq_ignore_ascii_case(word);
    if has_word(0, b"evalsha") || has_word(0, b"evalsha_ro") {
        return !call.has_script;
    }
    has_word(0, b"script") && has_word(1, b"flush")
}

/// Returns a name that all versions of a script share which differ only in comments and spacing.
pub(crate) fn name_of_words(script: &[u8]) -> Name {
    Name::of(&words(script))
}

/// Returns the words of a script, and a line break after each: without comments and white space,
/// with one kind of quotes, and with the names of commands in lower case. Scripts with the same
/// words do the same.
fn words(script: &[u8]) -> Vec<u8> {
    let mut words = Vec::with_capacity(2 * script.len());
    let mut rest = script;
    while let Some((&first, after)) = rest.split_first() {
        let length = |is_in: &dyn Fn(u8) -> bool| after.iter().take_while(|it| is_in(**it)).count();
        let is_text = first == b'"' || first == b'\'';
        let end = if is_text {
            length(&|it| it != first)
        } else if is_in_name(first) {
            length(&is_in_name)
        } else if rest.starts_with(b"--") && !rest.starts_with(b"--[") {
            // A comment of several lines would begin with `--[`. No known script has one.
            rest = &after[length(&|it| it != b'\n' && it != b'\r')..];
            continue;
        } else if first.is_ascii_whitespace() {
            rest = after;
            continue;
        } else {
            0
        };
        let is_command = is_text && words.ends_with(b"call\n(\n");
        let start = words.len();
        words.push(if is_text { b'"' } else { first });
        words.extend_from_slice(&after[..end]);
        words.push(b'\n');
        if is_command {
            words[start..].make_ascii_lowercase();
        }
        rest = after.get(end + usize::from(is_text)..).unwrap_or_default();
    }
    words
}

fn is_in_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

#[cfg(test)]
mod tests {
    use super::{MAX_BYTES, MAX_SCRIPTS, Name, Origin, ScriptCache, words};

    #[test]
    fn the_least_recently_used_scripts_go_first() {
        let mut cache = ScriptCache::default();
        let add = |cache: &mut ScriptCache, text: &str| {
            let name = Name::of(text.as_bytes());
            cache.insert(name, text.as_bytes(), Origin::Eval);
            name
        };
        let names: Vec<Name> =
            (0..MAX_SCRIPTS).map(|number| add(&mut cache, &format!("return {number}"))).collect();
        let kept = |cache: &ScriptCache| [0, 1, 2, 4, 5].map(|at| cache.text(names[at]).is_some());
        assert!(cache.touch(names[0]));
        add(&mut cache, "return");
        assert_eq!(kept(&cache), [true, false, true, true, true]);

        cache.spaces[Origin::Eval as usize].bytes = MAX_BYTES;
        add(&mut cache, "return 'three go for me'");
        assert_eq!(kept(&cache), [true, false, false, false, true]);
    }

    #[test]
    fn a_name_does_not_depend_on_the_scripts_in_the_cache() {
        let mut cache = ScriptCache::default();
        let texts = [&b"return 1"[..], b"return 2", b"return 12", b""];
        for origin in [Origin::Eval, Origin::Load] {
            for text in texts {
                cache.insert(Name::of(text), text, origin);
                assert_eq!(texts.map(|it| cache.name_of(it)), texts.map(Name::of));
            }
        }
    }

    #[test]
    fn scripts_with_the_same_words_are_the_same() {
        let expected = b"return\nredis\n.\ncall\n(\n\"del\n,\n\"Key\n)\n";
        for script in [
            "return redis.call('del', 'Key')",
            "\n  -- a comment\n\treturn redis.call ( \"DEL\",\"Key\" ) -- another",
        ] {
            assert_eq!(words(script.as_bytes()), expected, "{script}");
        }
        for script in [
            "return redis.call('del', 'key')",
            "return redis.call('del', Key)",
            "returnredis.call('del', 'Key')",
            "return redis.call('del', 'Key",
            "--[[ return redis.call('del', 'Key') ]]",
            "--[[\nreturn redis.call('del', 'Key') --]]",
            r"return redis.call('del', '\Key')",
            "",
        ] {
            assert_ne!(words(script.as_bytes()), expected, "{script}");
        }
    }
}
