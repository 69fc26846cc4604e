//! Cases that reach the limits of megabytes.
//!
//! They have one client. If another one made a value longer between two rounds of a pipeline, a
//! read there could fail for lack of room in the response, although it would fit alone.

use super::{at, pick};
use crate::case::{Case, Limits, Pipeline};
use labrpc::{Fault, Plan, Rng};

/// Each of these makes `{a}0` about 6 MB long.
const GROW: &[&str] = &["SETRANGE {a}0 6000000 a", "SETRANGE {a}0 6291000 b"];

/// Short commands that go between the long ones.
const BETWEEN: &[&str] =
    &["INCR {a}1", "APPEND {a}0 c", "STRLEN {a}0", "GET {a}1", "PING", "SET {b}0 d", "PTTL {a}0"];

const KINDS: u64 = 10;

/// Gives a case its client. The kinds of cases take turns by `number`.
pub(crate) fn fill(rng: &mut Rng, case: &mut Case, number: u64) {
    // A broken link would repeat megabytes again and again.
    case.streams.breaks = case.streams.breaks.min(20);
    case.limits = Limits { lacks_types: true, ..Limits::default() };
    case.streams.cuts = case.streams.cuts.min(300);
    let keys = |range: std::ops::Range<u32>, value: &str| {
        range.map(|it| format!("{{a}}-{it}^65000{value}")).collect::<Vec<_>>().join(" ")
    };
    let grow = pick(rng, GROW);
    let text = match number % KINDS {
        0 => format!("{grow}; MULTI, GET {{a}}0, GET {{a}}0, GETSET {{a}}0 e, EXEC, STRLEN {{a}}0"),
        1 => format!("{grow}; GET {{a}}0, GETRANGE {{a}}0 -2 -1, GET {{a}}0, GETDEL {{a}}0"),
        2 => format!("{grow}, GET {{a}}0, GETRANGE {{a}}0 0 1, GETSET {{a}}0 f, GET {{a}}0"),
        3 => "SETRANGE {a}0 8388600 12345678, APPEND {a}0 g; MGET {a}0 {a}0 {a}0; \
              MULTI, SETRANGE {a}1 8388000 h, SETRANGE {a}1 8388001 i, SETRANGE {a}1 8388002 j, EXEC"
            .into(),
        4 => "SET {a}0 k^8388609, MSET {a}0 l^8388608 {a}1 m^8388608, GET {a}0".into(),
        5 => format!("WATCH {}, MULTI, SET {{a}}0 n, EXEC, GET {{a}}0", keys(0..17, "")),
        6 => {
            let fill = (0..case.groups).flat_map(|group| case.group(group));
            case.faults = Plan::new(fill.map(|node| (at(0), Fault::FillDisk { node })).collect());
            case.fault_phase_ms = 2_000;
            let (first, second) = (keys(0..17, ""), keys(17..34, ""));
            format!("PING; DEL {first}, DEL {second}, SET {{a}}0 o; DEL {first} {second}")
        }
        7 => {
            *case = Case { servers: 1, faults: Plan::default(), ..case.clone() };
            format!("MSET {}, MSET {}; KEYS *; FLUSHALL", keys(0..130, " p"), keys(130..260, " q"))
        }
        8 => "SET {a}0 r^600000, ECHO s^600000, ECHO t^600000, GET {a}0, ECHO u^600000, GET {a}0; \
              GET {a}0, GET {a}0, GET {a}0, ECHO v^600000"
            .into(),
        _ => format!("{grow}; MULTI, GET {{a}}0, GET {{a}}0, GETEX {{a}}0 EX 500, EXEC, TTL {{a}}0"),
    };
    let server = rng.below(9) as usize;
    let pipeline = |(number, text): (u64, &str)| {
        let mut commands = Vec::new();
        for command in text.split(", ") {
            commands.push(command.to_string());
            // It is in another slot.
            let is_possible = |it: &&str| !(text.contains("MULTI") && it.contains("{b}"));
            commands.extend(
                Some(pick(rng, BETWEEN))
                    .filter(is_possible)
                    .filter(|_| rng.chance(1, 3))
                    .map(String::from),
            );
        }
        let server = (number == 0).then_some(server);
        Pipeline {
            at_ms: number * case.fault_phase_ms / 4,
            server,
            commands,
            ..Pipeline::default()
        }
    };
    case.clients = vec![(0..).zip(text.split("; ")).map(pipeline).collect()];
}
