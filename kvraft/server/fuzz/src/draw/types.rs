//! Random commands for collections, scripts and messages.
//!
//! In a template, `;` separates commands. `Q`, `Z`, `X`, `H`, `S` and `A` stand for keys that
//! mostly have a list, a sorted set, a stream, a hash, a set and a string, and `K` for any of those
//! that the case has used. `C` is a channel, `V` a new value, `N` the number of the command, `T`
//! milliseconds, and `B` a timeout in seconds.

use super::pick;
use crate::case::{Case, Ending, Pipeline};
use crate::words::TYPED_KEYS;
use labrpc::Rng;

type Templates = &'static [&'static str];

const LISTS: Templates =
    &["LPUSH|RPUSH Q V", "LPUSH|RPUSH Q V V|_ V|_", "LPOP|RPOP Q", "LPOP|RPOP Q", "LRANGE Q 0 -1"];
const POPS: Templates =
    &["BLPOP|BRPOP Q Q|_ B", "BLPOP|BRPOP Q B", "BLMOVE Q Q LEFT|RIGHT LEFT|RIGHT B"];

#[rustfmt::skip]
const OPTIONAL: &[Templates] = &[
    POPS,
    &["ZADD Z N N", "ZADD Z N N", "BZPOPMIN Z B", "ZRANGE Z 0 -1"],
    &["XADD X * f V", "XADD X * f V", "XGROUP CREATE X g 0 MKSTREAM", "XREADGROUP GROUP g c BLOCK T STREAMS X >", "XREAD BLOCK T STREAMS X 0|$"],
    &["HINCRBY H 1|2 1", "HDEL|HEXISTS H 1|2", "SADD|SADD|SREM S 1|2|3", "SCARD S"],
    &["SET|APPEND A V", "APPEND A V", "GET A", "GET|EXISTS|DEL K", "MSETNX K V", "RENAME K K", "GETDEL|TYPE K", "GETEX K PX T"],
    &["PEXPIRE K T", "PEXPIRE Q T", "SET A V PX T", "PTTL|PERSIST K"],
    &["PUBLISH C V", "PUBLISH C V", "PUBLISH C V", "HELLO 3;SUBSCRIBE|SUBSCRIBE|PSUBSCRIBE C", "UNSUBSCRIBE|PUNSUBSCRIBE C"],
];

#[rustfmt::skip]
const IF_WHOLE: &[Templates] = &[
    &["EVAL $fetch 3 Q Q C V", "EVAL $append 1 A V", "EVAL_RO $peek 1 Q", "EVAL $greedy 2 K C size", "SCRIPT LOAD $fetch;EVALSHA #fetch 3 Q Q C V",
        "EVALSHA #fetch 3 Q Q C V", "EVALSHA #append 1 A V"],
    &["MULTI", "MULTI", "WATCH K", "WATCH K;MULTI", "DBSIZE|DBSIZE|PING|FLUSHALL"],
];

struct Commands<'a> {
    rng: &'a mut Rng,
    families: Vec<Templates>,
    used: Vec<&'static str>,
    last_value: u64,
    /// The length of some values. Long ones fill the log, and the nodes of a collection.
    long_value: usize,
    /// How many servers the clients choose from.
    servers: u64,
}

/// Returns the pipelines of all clients, which begin around these times.
pub(crate) fn clients(rng: &mut Rng, case: &Case, bursts: &[u64]) -> Vec<Vec<Pipeline>> {
    let mut families = vec![LISTS, LISTS, pick(rng, &[LISTS, POPS])];
    let if_whole = if case.may_split(case.database_of(0)) { &[] } else { IF_WHOLE };
    for family in OPTIONAL.iter().chain(if_whole) {
        families.extend(std::iter::repeat_n(family, pick(rng, &[0, 0, 0, 1, 3])));
    }
    let (count, long_value) = (rng.between(2..6), pick(rng, &[0, 0, 300]));
    let servers = if case.databases.is_empty() { 3 } else { 3 * u64::from(case.groups) };
    let mut commands =
        Commands { rng, families, used: vec![TYPED_KEYS[0]], last_value: 0, long_value, servers };
    (0..count).map(|_| commands.client(bursts, case.fault_phase_ms)).collect()
}

fn waits(command: &str) -> bool {
    command.split(' ').any(|word| word.starts_with('B'))
}

impl Commands<'_> {
    fn client(&mut self, bursts: &[u64], end: u64) -> Vec<Pipeline> {
        let (has_session, length) = (self.rng.chance(1, 4), pick(self.rng, &[1, 3, 3, 14]));
        let first = if has_session { "SESSION" } else { "PING" };
        let server = Some(self.rng.below(self.servers) as usize);
        let mut pipelines =
            vec![Pipeline { server, commands: vec![first.into()], ..Pipeline::default() }];
        for burst in bursts {
            for _ in 0..self.rng.below(3) {
                let is_once = has_session && self.rng.chance(2, 3);
                let commands = if is_once { vec![self.once()] } else { self.pipeline(length) };
                let often_leaves = is_once || commands.iter().any(|it| waits(it));
                let (at_ms, max_wait_ms) = (burst + self.rng.below(10), pick(self.rng, &[4, 30]));
                let ending = match self.rng.below(if often_leaves { 6 } else { 60 }) {
                    0 => Some(Ending::HalfCloseAfterMs(self.rng.below(max_wait_ms))),
                    1 => Some(Ending::LeaveAfterMs(self.rng.below(max_wait_ms))),
                    _ => None,
                };
                let server = Some(self.rng.below(self.servers) as usize);
                let pipeline = Pipeline { at_ms, ending, commands, ..Pipeline::default() };
                let copy = is_once.then(|| Pipeline { server, ending: None, ..pipeline.clone() });
                pipelines.extend([pipeline].into_iter().chain(copy));
            }
        }
        let last = pick(self.rng, &["UNSUBSCRIBE C", "UNSUBSCRIBE C", "BRPOP Q 0"]);
        let at_ms = if waits(last) { 0 } else { end };
        pipelines.push(Pipeline {
            at_ms,
            commands: vec![self.expand(last)],
            ..Pipeline::default()
        });
        pipelines
    }

    fn template(&mut self) -> &'static str {
        let family = pick(self.rng, &self.families);
        pick(self.rng, family)
    }

    fn once(&mut self) -> String {
        let writes = ["LP", "B", "ZADD", "XADD", "XREADGROUP", "HINCRBY", "PUBLISH", "EVAL "];
        loop {
            let template = self.template();
            if writes.iter().any(|it| template.starts_with(it)) {
                return self.expand(&format!("ONCE $session N {template}"));
            }
        }
    }

    fn pipeline(&mut self, max_length: u64) -> Vec<String> {
        let mut commands = Vec::new();
        for _ in 0..=self.rng.below(max_length) {
            let template = self.template();
            commands.extend(template.split(';'));
            if template.ends_with("MULTI") {
                let is_possible = |it: &&str| {
                    !["MULTI", "WATCH", "SUBSCRIBE"].iter().any(|name| it.contains(name))
                };
                commands.extend(
                    (0..3)
                        .map(|_| self.template())
                        .filter(is_possible)
                        .flat_map(|it| it.split(';')),
                );
                commands.push("EXEC");
            } else if waits(template) && self.rng.chance(3, 4) {
                break;
            }
        }
        commands.into_iter().map(|it| self.expand(it)).collect()
    }

    fn expand(&mut self, template: &str) -> String {
        self.last_value += 1;
        let words = template.split(' ').filter_map(|choices| {
            let word = pick(self.rng, &choices.split('|').collect::<Vec<_>>());
            (word != "_").then(|| self.word(word))
        });
        words.collect::<Vec<_>>().join(" ")
    }

    fn word(&mut self, word: &str) -> String {
        let rng = &mut *self.rng;
        match (word, ["Q", "", "A", "Z", "X", "H", "S"].iter().position(|it| *it == word)) {
            (_, Some(place)) if rng.chance(29, 30) => {
                let key = TYPED_KEYS[place + usize::from(place == 0 && rng.chance(1, 4))];
                self.used.push(key);
                key
            }
            ("K", _) | (_, Some(_)) => pick(rng, &self.used),
            ("V", _) => {
                self.last_value += 1;
                let length = if self.long_value > 0 && rng.chance(1, 2) {
                    format!("^{}", self.long_value)
                } else {
                    String::new()
                };
                return format!("v{}{length}", self.last_value);
            }
            ("N", _) => return self.last_value.to_string(),
            ("C", _) => pick(rng, &["c", "c", "c", "c", "d"]),
            ("T", _) => pick(rng, &["1", "8", "30", "200", "900"]),
            ("B", _) => pick(rng, &["0.001", "0.02", "0.1", "0.6"]),
            ("size", _) if rng.chance(1, 30) => "time",
            _ => word,
        }
        .into()
    }
}
