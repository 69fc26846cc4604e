//! Cases in which a database has a limit.
//!
//! In a template, `;` separates commands, and `|` choices. `A` is the key of a string, `Q` that of
//! a list, and `K` either. `V` is a value that takes a good part of the limit, and `T` a TTL.

use super::{LARGE_EVERY, pick, without_freeze};
use crate::case::{Case, Evicts, Kind, Limits, Pipeline, Quota};
use labrpc::{Plan, Rng};

/// The strings come first.
const KEYS: [&str; 7] = ["{a}0", "{a}1", "{a}2", "{b}0", "{b}1", "{a}q", "{a}r"];
const STRINGS: usize = 5;

const USUAL: &[&str] = &["SET A V", "SET A V", "SET A V EX 900", "GET A", "KEYS *"];

const OPTIONAL: &[&[&str]] = &[
    &["SET A V PX T", "SET A V PX T", "PEXPIRE K T", "PERSIST K"],
    &["MSET A V A V", "MSET|MSETNX A V A V A 1", "MGET|TOUCH A A"],
    &["MULTI;SET A V;APPEND A 1;EXEC", "MULTI;SET A V EX 900;GET|DEL A;RPUSH Q V;EXEC"],
    &["EVAL $append 1 A V", "RPUSH Q V;EVAL $fetch 3 Q Q unheard 1", "EVAL_RO $peek 1 Q"],
    &["WATCH K;SET A V;UNWATCH", "WATCH K", "WATCH K;MULTI;SET A V;EXEC", "MULTI;GET A;EXEC"],
    &["TYPE|EXISTS|TTL|PTTL|EXPIRETIME K", "MEMORY USAGE K", "TYPE K;TYPE K", "DBSIZE;SCAN 0"],
    &["RPUSH Q V 1", "LPOP Q", "BLMOVE Q Q RIGHT LEFT 0.001", "LRANGE Q 0 -1"],
    &["APPEND|SETNX|GETSET A V", "DEL K", "RENAME A A"],
];

/// Returns a case of another kind with a limit, or one whose clients use a cache.
pub(crate) fn draw(rng: &mut Rng, seed: u64) -> Case {
    if rng.chance(1, 2) {
        return cache(rng, seed);
    }
    let kinds = [Kind::Strings, Kind::Types, Kind::Types, Kind::Moves, Kind::Combined];
    let mut case = without_freeze(seed, pick(rng, &kinds));
    let bytes = rng.between(140..if case.has_types { 700 } else { 300 });
    add_quota(rng, &mut case, bytes as usize);
    case
}

/// Limits the database of the first client. Some servers may get twice the bytes, or no limit.
pub(crate) fn add_quota(rng: &mut Rng, case: &mut Case, usual: usize) {
    let database = case.database_of(0);
    let mut bytes = [Some(usual); 3];
    if rng.chance(1, 3) {
        bytes = bytes.map(|it| pick(rng, &[it, Some(2 * usual), None]));
    }
    let mut evicts =
        pick(rng, &[Evicts::Nothing, Evicts::AllKeys, Evicts::AllKeys, Evicts::Volatile]);
    // The model tries each set of victims. So it needs few keys, and must see them together.
    let is_large = case.seed % LARGE_EVERY == LARGE_EVERY - 1;
    let splits_later = case.may_split(database) && case.joined == 1;
    if !case.has_types && (is_large || splits_later) {
        evicts = Evicts::Nothing;
    }
    case.limits.quota = Some(Quota { database, bytes, evicts });
}

/// Most of these cases have one client and no fault, so that the order of use is known.
fn cache(rng: &mut Rng, seed: u64) -> Case {
    let mut case = without_freeze(seed, pick(rng, &[Kind::Types, Kind::Types, Kind::Moves]));
    case.databases.truncate(1);
    case.limits = Limits { max_data: None, sessions: None, ..case.limits };
    if rng.chance(3, 4) || case.may_split(case.database_of(0)) {
        case.faults = Plan::default();
        case.changes.clear();
        (case.groups, case.streams.stalls, case.streams.breaks) = (case.joined, 0, 0);
    }
    let limit = rng.between(400..2_000);
    add_quota(rng, &mut case, limit as usize);
    let mut families = vec![USUAL, USUAL];
    for family in OPTIONAL {
        if rng.chance(1, 3) {
            families.push(family);
        }
    }
    let longest = pick(rng, &[limit / 3, limit / 2, limit]);
    let max_templates = pick(rng, &[1, 1, 4]);
    case.clients.clear();
    for _ in 0..pick(rng, &[1, 1, 1, 2]) {
        let mut pipelines = Vec::new();
        for _ in 0..40 {
            let mut commands = Vec::new();
            for _ in 0..=rng.below(max_templates) {
                let family = pick(rng, &families);
                commands.extend(pick(rng, family).split(';').map(|it| expand(rng, it, longest)));
            }
            let at_ms = rng.below(case.fault_phase_ms);
            let server = rng.chance(1, 8).then(|| rng.below(9) as usize);
            pipelines.push(Pipeline { at_ms, server, commands, ..Pipeline::default() });
        }
        pipelines.sort_by_key(|it| it.at_ms);
        case.clients.push(pipelines);
    }
    if rng.chance(1, 8) {
        // The request that creates the database must evict already.
        let writes = KEYS[..STRINGS].iter().map(|key| format!("SET {key} v^{} EX 900", limit / 3));
        case.clients[0][0].commands = writes.collect();
    }
    case
}

fn expand(rng: &mut Rng, template: &str, longest: u64) -> String {
    let mut words = Vec::new();
    for choices in template.split(' ') {
        words.push(match pick(rng, &choices.split('|').collect::<Vec<_>>()) {
            "A" => pick(rng, &KEYS[..STRINGS]).into(),
            "Q" => pick(rng, &KEYS[STRINGS..]).into(),
            "K" => pick(rng, &KEYS).into(),
            "V" => format!("v{}^{}", rng.below(100_000), rng.below(longest)),
            "T" => pick(rng, &["1", "8", "30", "200"]).into(),
            word => word.into(),
        });
    }
    words.join(" ")
}
