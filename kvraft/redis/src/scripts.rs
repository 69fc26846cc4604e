//! The commands that run Lua.

use crate::db::Db;
use crate::lua::{Commands, Scripts, Stop};
use crate::reply::{Done, Error, Limit, Out};
use crate::table::{Entry, read, write};
use crate::words::{SYNTAX_ERROR, is};
use labgob::Bytes;
use replicated::resp::{Writer, script_key_count};
use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

#[rustfmt::skip]
pub const COMMANDS: &[Entry] = &[
    write("eval", -3, "script count [key ...] [argument ...]", |d, w, o| eval(d, w, o, true, true)).no_keys(),
    write("evalsha", -3, "hash count [key ...] [argument ...]", |d, w, o| eval(d, w, o, false, true)).no_keys(),
    read("eval_ro", -3, "script count [key ...] [argument ...]", |d, w, o| eval(d, w, o, true, false)).no_keys().any_key(),
    read("evalsha_ro", -3, "hash count [key ...] [argument ...]", |d, w, o| eval(d, w, o, false, false)).no_keys().any_key(),
    read("script", -2, "LOAD script | FLUSH", script).no_keys(),
];

fn with_scripts(db: &mut Db<'_>, run: impl FnOnce(&mut Db<'_>, &mut Scripts) -> Done) -> Done {
    let scripts = db.scripts.take().expect("a script runs no other one");
    let result = catch_unwind(AssertUnwindSafe(|| run(db, scripts)));
    if result.is_err() {
        scripts.reset();
    }
    (db.scripts, db.may_write) = (Some(scripts), true);
    result.unwrap_or_else(|panic| resume_unwind(panic))
}

fn script(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    with_scripts(db, |_, scripts| {
        if is(&words[1], "load") {
            return out.bulk(scripts.learn(words.get(2).ok_or(SYNTAX_ERROR)?)?);
        }
        scripts.flush();
        out.ok()
    })
}

fn eval(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, has_text: bool, may_write: bool) -> Done {
    let (keys, arguments) = words[3..].split_at(script_key_count(&words[2], words.len() - 3)?);
    with_scripts(db, |db, scripts| {
        let name =
            if has_text { scripts.learn(&words[1])?.as_str().into() } else { words[1].clone() };
        db.may_write = may_write;
        let mut store = ForScript { db, limit: Limit::TIME };
        let result =
            scripts.run(&name, keys, arguments, out.0.is_resp3, &mut store, &mut out.0.output);
        Ok(result.map_err(|stop| match stop {
            Stop::Told => store.limit,
            Stop::Memory => Limit::MEMORY,
            Stop::Reply => Limit::REPLY,
        })?)
    })
}

struct ForScript<'a, 'b> {
    db: &'a mut Db<'b>,
    /// The reason if the script is told to end.
    limit: Limit,
}

impl Commands for ForScript<'_, '_> {
    fn call(&mut self, words: &[Bytes], is_resp3: bool, reply: &mut Vec<u8>) -> bool {
        let mut out = Out(Writer { output: mem::take(reply), is_resp3 });
        let entry = Entry::find(&words[0]);
        let check = |it: &Entry| {
            self.db.check_for_script(
                it.takes(words.get(1).map(|it| &**it), words.len()),
                it.group != "scripting",
                !it.mode.is_read(),
            )
        };
        if let Some(Err(Error::Text(text))) = entry.map(check) {
            out.0.error(&text);
        } else if let Err(limit) = self.db.call(entry, words, &mut out) {
            self.limit = limit;
            return false;
        }
        *reply = out.0.output;
        true
    }

    fn has_time(&mut self) -> bool {
        self.db.has_time()
    }

    fn forbid_writes(&mut self) {
        self.db.may_write = false;
    }
}
