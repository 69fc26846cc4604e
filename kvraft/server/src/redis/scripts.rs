//! The Lua scripts with which client libraries take, extend and release locks.
//!
//! The server has no Lua. It recognises these scripts by their hashes, and does each as one operation of the store.
//! The texts belong to the authors of the libraries, so they are not here.
//!
//! Redis names a script by the SHA-1 hash of its text. `EVALSHA` sends only this name. If the server doesn't know it,
//! libraries send the text. All servers know the names in the [table] from the start, so a client can go on at another
//! server at once.
//!
//! To add a script, take the hash from the error that refuses it: that of its [words], which also stands for versions
//! with other comments or white space. The hash of the text comes from `sha1sum`.

mod table;

use super::meaning::Condition;
use kvraft::rsm::Stamp;
use kvraft::store::{Command, Expires, OldDeadline, Response};
use labgob::Bytes;
use replicated::resp::{Arguments, Writer, parse_integer};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use std::collections::BTreeMap;
use std::time::Duration;
use table::{Does, Keys, Lock, Returns, Script};

/// The longest script that the server looks at. Those of lock libraries are much shorter.
const MAX_SCRIPT: usize = 4 << 10;

/// How many names of scripts a server learns before it forgets them all. Libraries then send the text again.
const MAX_LEARNED: usize = 1_000;

/// How much larger than a script's arguments the commands to the store can be. The lock's token is repeated for each
/// key, so without a limit, a client could fill the server's memory.
pub(crate) const MAX_GROWTH: usize = 8;

/// How to make the answer to a script from the responses of the store.
pub(crate) struct Reply {
    script: &'static Script,
    /// How many responses it needs.
    pub responses: usize,
}

/// The scripts that a server knows.
#[derive(Default)]
pub(crate) struct Scripts {
    /// The names of scripts that clients have sent, and that are not in the table.
    learned: BTreeMap<String, &'static Script>,
}

impl Scripts {
    /// Answers `SCRIPT LOAD`.
    pub fn load(&mut self, text: &[u8], writer: &mut Writer) {
        match self.learn(text) {
            Ok((name, _)) => writer.bulk(name.as_bytes()),
            Err(error) => writer.error(&error),
        }
    }

    /// Answers `SCRIPT EXISTS`.
    pub fn exists(&self, names: Arguments<'_>, writer: &mut Writer) {
        writer.array(names.len());
        for name in names.from(0) {
            writer.integer(self.find(name).is_some().into());
        }
    }

    /// Answers `SCRIPT FLUSH`.
    pub fn flush(&mut self, writer: &mut Writer) {
        self.learned.clear();
        writer.status("OK");
    }

    pub fn find(&self, name: &[u8]) -> Option<&'static Script> {
        let name = str::from_utf8(name).ok()?.to_ascii_lowercase();
        Script::find(&name).or_else(|| self.learned.get(&name).copied())
    }

    /// Returns the name of a script, and what it does.
    pub fn learn(&mut self, text: &[u8]) -> Result<(String, &'static Script), String> {
        if text.len() > MAX_SCRIPT {
            return Err(unknown(&format!("with {} bytes", text.len())));
        }
        let name = hash(text);
        if let Some(script) = self.find(name.as_bytes()) {
            return Ok((name, script));
        }
        let words = hash(&words(text));
        let script = Script::find(&words).ok_or_else(|| unknown(&words))?;
        if self.learned.len() >= MAX_LEARNED {
            self.learned.clear();
        }
        self.learned.insert(name.clone(), script);
        Ok((name, script))
    }
}

fn unknown(script: &str) -> String {
    format!(
        "ERR unknown script {script}: this store has no Lua, and runs only the scripts of some lock \
         libraries. docs/CLIENTS.md lists them, and shows a lock and a rate limit without scripts"
    )
}

fn hash(bytes: &[u8]) -> String {
    let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes);
    hash.as_ref().iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat()
}

/// Returns the words of a script, and a line break after each: without comments and white space, with one kind of
/// quotes, and with the names of commands in lower case. Scripts with the same words do the same.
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

impl Script {
    /// Appends what `EVAL` or `EVALSHA` asks the store, or returns the text of an error.
    pub(crate) fn run(
        &'static self,
        arguments: Arguments<'_>,
        to: &mut Vec<Command>,
    ) -> Result<Reply, String> {
        let count = parse_integer(&arguments[2]).and_then(|count| count.try_into().ok());
        let count = count.filter(|count| *count <= arguments.len() - 3);
        let count = count.ok_or("ERR invalid number of keys")?;
        let keys: Vec<Bytes> = arguments.from(3).take(count).map(Bytes::from).collect();
        let commands = self.commands(&keys, arguments.skip(3 + count))?;
        if commands.iter().map(Command::size).sum::<usize>() > MAX_GROWTH * arguments.size() {
            return Err("ERR the lock's token is too long for so many keys".into());
        }
        let responses = commands.len();
        to.extend(commands);
        Ok(Reply { script: self, responses })
    }

    /// Returns a command for each case, and for each key if the script looks at them one by one.
    fn commands(&self, keys: &[Bytes], values: Arguments<'_>) -> Result<Vec<Command>, String> {
        let missing = "ERR the script needs more keys or arguments";
        let token: &Bytes = &values.get(self.token).ok_or(missing)?.into();
        let mut time = Duration::ZERO;
        if self.cases.iter().any(|(_, does, _)| does.sets_time()) {
            let millis = parse_integer(values.get(self.time).ok_or(missing)?);
            let millis =
                millis.filter(|millis| *millis > 0).and_then(|millis| millis.try_into().ok());
            time = Duration::from_millis(millis.ok_or("ERR invalid expire time of a lock")?);
        }
        let adds = values.get(2).is_none_or(|it| it == b"0");
        let groups = match self.keys {
            Keys::First => keys.chunks(1).take(1),
            Keys::All => keys.chunks(keys.len().max(1)).take(1),
            Keys::Each => keys.chunks(1).take(keys.len()),
        };
        let mut commands = Vec::new();
        for keys in groups {
            for (lock, does, _) in self.cases {
                let value = (*lock == Lock::Held).then_some(token);
                let expected = keys.iter().map(|key| (key.clone(), value.cloned())).collect();
                let then = keys.iter().filter_map(|key| does.command(key, token, time, adds));
                let (then, stamp) = (then.collect(), Stamp::default());
                commands.push(Command::When { expected, versions: Vec::new(), then, stamp });
            }
        }
        if commands.is_empty() {
            return Err(missing.into());
        }
        Ok(commands)
    }
}

impl Does {
    fn sets_time(self) -> bool {
        matches!(self, Self::Set | Self::Expire | Self::Extend)
    }

    fn command(self, key: &Bytes, token: &Bytes, time: Duration, adds: bool) -> Option<Command> {
        let (key, stamp) = (key.clone(), Stamp::default());
        let expires = Expires::In(time);
        Some(match self {
            Self::Nothing => return None,
            Self::Delete => Command::Delete { key },
            Self::Set => {
                let (value, only_if, returns_old) = (token.clone(), None, false);
                Command::SetFor { key, value, only_if, returns_old, expires, stamp }
            }
            Self::Expire => Command::Expire { key, expires, only_if: None, stamp },
            Self::Extend => {
                let expires = if adds { Expires::Later(time) } else { expires };
                Command::Expire { key, expires, only_if: Some(OldDeadline::Present), stamp }
            }
            Self::TimeLeft => Command::TimeLeft { key, stamp },
        })
    }
}

impl Reply {
    /// Writes the answer. There is a response to each command, and none has failed.
    pub fn write(&self, responses: &[Response], writer: &mut Writer) {
        let (mut returns, mut numbers) = (None, Vec::new());
        for (response, (.., case)) in responses.iter().zip(self.script.cases.iter().cycle()) {
            let Condition::Met(parts) = Condition::of(response) else { continue };
            returns.get_or_insert(*case);
            numbers.extend(parts.iter().map(|part| match part {
                Response::Integer(number) => *number,
                _ => 1,
            }));
        }
        match returns.unwrap_or(self.script.otherwise) {
            Returns::Nil => writer.null(),
            Returns::Done => writer.status("OK"),
            Returns::Number(number) => writer.integer(number),
            Returns::Changed => writer.integer(numbers.iter().sum()),
            Returns::Shortest => {
                writer.integer(numbers.into_iter().filter(|time| *time > 0).min().unwrap_or(0));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::words;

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
