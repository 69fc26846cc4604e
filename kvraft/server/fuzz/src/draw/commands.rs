//! Random commands, as [text](crate::words::words).
//!
//! In a template, `K` stands for a key, `L` for a key that is mostly in the slot of the one before,
//! `V` for a value, `W` for a short word, `N` for a number, `T` for milliseconds, `S` for seconds,
//! and `a|b` for one of several words. `_` is no word.

use super::pick;
use crate::case::Case;
use crate::history::EPOCH_MS;
use crate::model::{RELEASE_TEXT, SCRIPTS};
use crate::words::KEYS;
use labrpc::Rng;

#[rustfmt::skip]
const WRITES: &[&str] = &[
    "SET K V", "SET K V", "SET K V NX|XX|_ GET|_ KEEPTTL|_|_", "APPEND K W", "APPEND K W", "GETSET K V", "SETNX K V", "MSET K V L V",
    "MSETNX K V L V", "SETRANGE K 0|2|9 W|W|''",
];

const DELETIONS: &[&str] = &["DEL K", "DEL K", "DEL|UNLINK K K K|_", "GETDEL K"];

#[rustfmt::skip]
const READS: &[&str] = &[
    "GET K", "GET K", "get K", "MGET K K K|_", "STRLEN K", "EXISTS|TOUCH K K|_", "TYPE K", "GETRANGE K 0|1|-3|-99 -1|2|-5|99",
];

#[rustfmt::skip]
const NUMBERS: &[&str] = &[
    "INCR|DECR K", "INCR K", "INCRBY|DECRBY K N", "SET K N", "INCRBYFLOAT K 0.25|-1.5|2|1e2",
];

#[rustfmt::skip]
const EXPIRY: &[&str] = &[
    "SET K V PX T NX|GET|_|_", "SET K V EX S", "SET K V EXAT|PXAT @", "SETEX K S V", "PSETEX K T V", "PEXPIRE K T|T|0|-1 NX|XX|GT|LT|_|_",
    "EXPIRE K S XX|_ GT|LT|_", "EXPIREAT|PEXPIREAT K @ GT|LT|_", "PERSIST K", "TTL|PTTL K", "PTTL K", "EXPIRETIME|PEXPIRETIME K",
    "GETEX K PX T", "GETEX K PERSIST", "GETEX K EXAT @",
];

#[rustfmt::skip]
const ALL_KEYS: &[&str] = &[
    "DBSIZE", "DBSIZE", "KEYS *|*|{a}*|*0", "RANDOMKEY", "SCAN $cursor COUNT 1|2|10", "SCAN $cursor COUNT 1|2", "SCAN $cursor MATCH *|{b}*|*1",
    "FLUSHALL|FLUSHDB ASYNC|_",
];

#[rustfmt::skip]
const WITHOUT_KEYS: &[&str] = &["PING", "PING W", "ECHO V", "SELECT 0|1", "HELLO 3|3|2|4", "UNWATCH", "GETEX K"];

#[rustfmt::skip]
const INVALID: &[&str] = &[
    "NOSUCH K", "GET", "SET K", "INCR K K", "MSET|MSETNX K V K", "SET K V NX XX", "SET K V EX 0|-1|x|9223372036854775807", "SET K V EX",
    "SET K V PX 5 KEEPTTL", "INCRBY K x|01|1.5", "INCRBYFLOAT K x|inf", "SETRANGE K -1|8388608|x W", "GETRANGE K 0 x", "SETEX K 0 V",
    "EXPIRE K 5 NX|GT LT", "EXPIRE K 5 SOON", "PEXPIRE K x|9223372036854775807", "GETEX K KEEPTTL", "FLUSHALL NOW", "SCAN 0 COUNT 0|x",
    "SCAN 7", "KEYS *^1025", "GET|DEL|WATCH {a}^65537", "MSET K V {a}^65537 W", "EXEC|DISCARD", "ONCE none 1 INCR K",
    "ONCE $session 0 GET K", "EVAL return%201 0", "EVALSHA 0^40 1|2|-1 K", "DECRBY K -9223372036854775808",
];

/// These end the connection or its state.
const ENDINGS: &[&str] = &["QUIT", "RESET", "!*1%0d%0a+x%0d%0a", "!GET%20\"a%0d%0a", "!*x%0d%0a"];

#[derive(Clone, Copy, PartialEq)]
enum Family {
    Templates(&'static [&'static str]),
    Script,
    Transaction,
    Watch,
    Once,
}

/// Draws the commands of one case.
pub(crate) struct Commands {
    rng: Rng,
    /// Frequent ones are here several times.
    families: Vec<Family>,
    keys: &'static [&'static str],
    /// The keys in the slot of the last key.
    neighbours: Vec<&'static str>,
    /// The length of some values, beyond which the server treats them differently.
    long_value: usize,
    max_length: u64,
    last_value: u64,
    /// The client's writes with `ONCE` so far.
    once: Vec<String>,
    has_session: bool,
    /// The transaction that follows the client's last `WATCH`.
    postponed: Vec<String>,
}

impl Commands {
    pub(crate) fn new(rng: &mut Rng, case: &Case) -> Self {
        let mut families =
            [WRITES, WRITES, READS, READS, DELETIONS].map(Family::Templates).to_vec();
        let optional = [DELETIONS, NUMBERS, EXPIRY, ALL_KEYS, WITHOUT_KEYS, INVALID];
        let others = [Family::Script, Family::Transaction, Family::Watch, Family::Once];
        for family in optional.map(Family::Templates).into_iter().chain(others) {
            families.extend(std::iter::repeat_n(family, pick(rng, &[0, 0, 1, 3])));
        }
        let is_crowded = case.limits.max_input.is_some();
        Self {
            rng: Rng::new(rng.next_u64()),
            families,
            keys: &KEYS[..rng.between(1..8) as usize],
            neighbours: Vec::new(),
            long_value: if is_crowded { 66_000 } else { pick(rng, &[0, 0, 0, 100, 9_000]) },
            max_length: pick(rng, &[2, 6, 6, 14]),
            last_value: 0,
            once: Vec::new(),
            has_session: false,
            postponed: Vec::new(),
        }
    }

    pub(crate) fn next_client(&mut self) {
        (self.once, self.has_session, self.postponed) = Default::default();
    }

    /// Returns the client's next pipeline, and whether to send it over another connection.
    pub(crate) fn pipeline(&mut self) -> (Vec<String>, bool) {
        let mut commands = std::mem::take(&mut self.postponed);
        let repeats = commands.is_empty() && !self.once.is_empty() && self.rng.chance(1, 2);
        if repeats {
            let back = pick(&mut self.rng, &[1, 1, 1, 2]);
            commands.push(self.once[self.once.len().saturating_sub(back)].clone());
        }
        let had_session = self.has_session;
        for _ in 0..=self.rng.below(self.max_length) {
            match pick(&mut self.rng, &self.families) {
                Family::Transaction => commands.extend(self.transaction()),
                Family::Watch => {
                    commands.push(self.expand("WATCH K L|_"));
                    commands.push(self.expand("GET L"));
                    self.postponed = self.transaction();
                    if self.rng.chance(1, 2) {
                        commands.append(&mut self.postponed);
                    }
                }
                Family::Once if had_session && self.rng.chance(9, 10) => {
                    let templates = pick(&mut self.rng, &[WRITES, WRITES, DELETIONS, NUMBERS]);
                    let write = self.command(Family::Templates(templates));
                    self.once.push(format!("ONCE $session {} {write}", self.once.len() + 1));
                    commands.extend(self.once.last().cloned());
                    if self.once.len().is_multiple_of(4) {
                        commands.push(format!("ONCE $session {} DEL reused", self.once.len()));
                    }
                }
                Family::Once if had_session || !self.has_session => {
                    self.has_session = true;
                    commands.push("SESSION".into());
                }
                family => commands.push(self.command(family)),
            }
        }
        if self.rng.chance(1, 40) {
            let place = self.rng.below(commands.len() as u64 + 1) as usize;
            commands.insert(place, pick(&mut self.rng, ENDINGS).into());
        }
        (commands, repeats)
    }

    fn transaction(&mut self) -> Vec<String> {
        let mut commands = vec!["MULTI".to_string()];
        let keys = self.keys;
        for _ in 0..self.rng.below(5) {
            let command = match pick(&mut self.rng, &self.families) {
                Family::Transaction | Family::Watch | Family::Once if self.rng.chance(1, 10) => {
                    let template =
                        pick(&mut self.rng, &["MULTI", "WATCH K", "ONCE $session 0 INCR K"]);
                    self.expand(template)
                }
                family => self.command(family),
            };
            let is_unknown = command.starts_with("HELLO") || command.starts_with("SCAN");
            let ends = command == "EXEC" || command == "DISCARD";
            commands.extend((!is_unknown && !ends).then_some(command));
            // With groups, most transactions would be refused otherwise.
            if self.rng.chance(4, 5)
                && self.neighbours.first().is_some_and(|it| it.starts_with("{a}"))
            {
                self.keys = &["{a}0", "{a}1"];
            }
        }
        self.keys = keys;
        commands.push(self.expand("EXEC|EXEC|EXEC|EXEC|EXEC|EXEC|EXEC|DISCARD"));
        commands
    }

    fn command(&mut self, family: Family) -> String {
        match family {
            Family::Templates(templates) => {
                let template = pick(&mut self.rng, templates);
                self.expand(template)
            }
            Family::Script => self.script(),
            Family::Transaction | Family::Watch | Family::Once => self.expand("APPEND K W"),
        }
    }

    fn script(&mut self) -> String {
        if self.rng.chance(1, 6) {
            return self.expand("SET K t0|t1 NX PX T");
        }
        let number = self.rng.below(SCRIPTS.len() as u64) as usize;
        let (_, hash, max_keys, arguments) = &SCRIPTS[number];
        let others = self.rng.below(*max_keys) as usize;
        let mut template = format!("{} K{} t0|t1", others + 1, " L".repeat(others));
        for argument in *arguments {
            template += match *argument {
                "time" => " T|T|T|T|T|T|T|x",
                "flag" => " 0|1",
                _ => " 2",
            };
        }
        let rest = self.expand(&template);
        if number == 0 && self.rng.chance(1, 2) {
            format!("EVAL {RELEASE_TEXT} {rest}")
        } else {
            format!("EVALSHA {hash} {rest}")
        }
    }

    fn expand(&mut self, template: &str) -> String {
        let mut words: Vec<String> = Vec::new();
        for choices in template.split(' ') {
            let choices: Vec<&str> = choices.split('|').collect();
            match pick(&mut self.rng, &choices) {
                "_" => {}
                "@" => {
                    // The model can't tell whether a time of day is over if it is close.
                    let millis = EPOCH_MS + pick(&mut self.rng, &[-1, 1, 1, 2]) * 1_000_000;
                    let is_in_millis = words.iter().any(|it| it == "PXAT" || it == "PEXPIREAT");
                    words.push((if is_in_millis { millis } else { millis / 1_000 }).to_string());
                }
                word => words.push(self.word(word)),
            }
        }
        words.join(" ")
    }

    fn word(&mut self, word: &str) -> String {
        let rng = &mut self.rng;
        self.last_value += 1;
        match word {
            "L" if !self.neighbours.is_empty() && rng.chance(5, 6) => {
                pick(rng, &self.neighbours).into()
            }
            "K" | "L" => {
                let key = pick(rng, self.keys);
                self.neighbours =
                    self.keys.iter().copied().filter(|it| it[..3] == key[..3]).collect();
                key.into()
            }
            "V" if self.long_value > 0 && rng.chance(1, 6) => {
                format!("v{}^{}", self.last_value, self.long_value)
            }
            "V" if rng.chance(1, 12) => pick(rng, &["''", "v%0d%0a%00\"", "7"]).into(),
            "V" | "W" => format!("v{}", self.last_value),
            "N" if rng.chance(1, 4) => pick(rng, &[i64::MAX, i64::MIN + 1]).to_string(),
            "N" => rng.below(100).to_string(),
            "T" => pick(rng, &["1", "30", "200", "900", "100000"]).into(),
            "S" => pick(rng, &["1", "50", "500"]).into(),
            _ => word.into(),
        }
    }
}
