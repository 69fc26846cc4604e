//! The text of a step: a word such as `timer:0` for links, and a sentence for people.

use crate::cli::text::{clip, count};
use harness::internal::Action::{
    self, AwaitMessage, Campaign, CancelCrash, Commit, Crash, Deliver, DeliverWithAnswers, Drop,
    Elect, Exchange, PlanCrash, Propose, Release, RepeatLatest, Restart, Snapshot, Timer, Wait,
};
use std::time::Duration;

pub(crate) fn word(step: &Action) -> String {
    let list = |all: &[usize]| all.iter().map(usize::to_string).collect::<Vec<_>>().join(":");
    match step {
        Deliver(message) => format!("deliver:{message}"),
        Drop(message) => format!("drop:{message}"),
        Propose(server) => format!("propose:{server}"),
        Snapshot(server) => format!("snapshot:{server}"),
        Crash(server) => format!("crash:{server}"),
        Restart(server) => format!("restart:{server}"),
        PlanCrash(server, writes) => format!("plan-crash:{server}:{writes}"),
        CancelCrash(server) => format!("cancel-crash:{server}"),
        Timer(server) => format!("timer:{server}"),
        Wait(server, time) => format!("wait:{server}:{}", time.as_millis()),
        Campaign(server) => format!("campaign:{server}"),
        AwaitMessage(leader, follower) => format!("send:{leader}:{follower}"),
        DeliverWithAnswers(message) => format!("ask:{message}"),
        RepeatLatest(leader, follower) => format!("repeat:{leader}:{follower}"),
        Exchange(leader, follower, times) => format!("exchange:{leader}:{follower}:{times}"),
        Commit(leader, followers) => format!("commit:{leader}:{}", list(followers)),
        Elect(candidate, voters) => format!("elect:{candidate}:{}", list(voters)),
        Release => "release".into(),
    }
}

/// Reads a [`word`]. Refuses a step that a cluster of this size can never make.
pub(crate) fn parse(word: &str, size: usize) -> Result<Action, String> {
    let invalid = || format!("`{}` isn't a step for {}", clip(word, 40), count(size, "server"));
    let mut parts = word.split(':');
    let verb = parts.next().unwrap_or_default();
    let numbers: Vec<usize> =
        parts.map(str::parse).collect::<Result<_, _>>().map_err(|_| invalid())?;
    let is_majority = numbers.len() > 1 && numbers.len() > size / 2;
    let step = match (verb, &numbers[..]) {
        ("deliver", &[message]) => Deliver(message),
        ("drop", &[message]) => Drop(message),
        ("propose", &[server]) => Propose(server),
        ("snapshot", &[server]) => Snapshot(server),
        ("crash", &[server]) => Crash(server),
        ("restart", &[server]) => Restart(server),
        ("plan-crash", &[server, writes @ ..=1_000]) => PlanCrash(server, writes as u32),
        ("cancel-crash", &[server]) => CancelCrash(server),
        ("timer", &[server]) => Timer(server),
        ("wait", &[server, ms @ ..=10_000]) => Wait(server, Duration::from_millis(ms as u64)),
        ("campaign", &[server]) => Campaign(server),
        ("send", &[leader, follower]) => AwaitMessage(leader, follower),
        ("ask", &[message]) => DeliverWithAnswers(message),
        ("repeat", &[leader, follower]) => RepeatLatest(leader, follower),
        ("exchange", &[leader, follower, times @ ..=10]) => {
            Exchange(leader, follower, times as u64)
        }
        ("commit", [leader, followers @ ..]) if is_majority => Commit(*leader, followers.into()),
        ("elect", [candidate, voters @ ..]) if is_majority => Elect(*candidate, voters.into()),
        ("release", []) => Release,
        _ => return Err(invalid()),
    };
    let named = servers(&step);
    for (at, server) in named.iter().enumerate() {
        if *server >= size || named[..at].contains(server) {
            return Err(invalid());
        }
    }
    Ok(step)
}

/// Returns the servers that a step names.
pub(crate) fn servers(step: &Action) -> Vec<usize> {
    match step {
        Deliver(_) | Drop(_) | DeliverWithAnswers(_) | Release => Vec::new(),
        Propose(a)
        | Snapshot(a)
        | Crash(a)
        | Restart(a)
        | PlanCrash(a, _)
        | CancelCrash(a)
        | Timer(a)
        | Wait(a, _)
        | Campaign(a) => vec![*a],
        AwaitMessage(a, b) | RepeatLatest(a, b) | Exchange(a, b, _) => vec![*a, *b],
        Commit(a, others) | Elect(a, others) => [&[*a], &others[..]].concat(),
    }
}

/// Returns the message that a step names.
pub(crate) fn message(step: &Action) -> Option<usize> {
    match step {
        Deliver(number) | Drop(number) | DeliverWithAnswers(number) => Some(*number),
        _ => None,
    }
}

/// Returns whether a step consists of other steps.
pub(crate) fn is_compound(step: &Action) -> bool {
    matches!(step, DeliverWithAnswers(_) | RepeatLatest(..) | Exchange(..) | Commit(..) | Elect(..))
}

/// Describes a step. `message` names its [`message`], and `to` is that message's receiver.
pub(crate) fn sentence(step: &Action, to: usize, message: &str) -> String {
    let list = |all: &[usize]| all.iter().map(|it| format!("n{it}")).collect::<Vec<_>>().join(", ");
    match step {
        Deliver(_) => format!("n{to} gets {message}"),
        Drop(_) => format!("n{to} misses {message}"),
        Propose(a) => format!("a command is proposed to n{a}"),
        Snapshot(a) => format!("n{a}'s service takes a snapshot, if it has applied a new command"),
        Crash(a) => format!("n{a} crashes"),
        Restart(a) => format!("n{a} restarts from its disk"),
        PlanCrash(a, writes) => {
            let writes = count(*writes as usize, "write");
            format!("n{a} will crash in its next step that writes, after {writes}")
        }
        CancelCrash(a) => format!("n{a}'s planned crash is cancelled"),
        Timer(a) => format!("n{a}'s next timer fires"),
        Wait(a, time) => format!("n{a}'s clock runs for {} ms", time.as_millis()),
        Campaign(a) => format!("n{a}'s clock runs until it starts an election"),
        AwaitMessage(a, b) => format!("n{a}'s clock runs until it sends to n{b}"),
        DeliverWithAnswers(_) => format!("n{to} gets {message}, and its answers arrive"),
        RepeatLatest(a, b) => format!("n{b} gets n{a}'s next message at each heartbeat for 2 s"),
        Exchange(a, b, times) => {
            format!("n{a} and n{b} make {}", count(*times as usize, "round trip"))
        }
        Commit(a, others) => {
            format!("n{a} should commit an entry of its term with {}", list(others))
        }
        Elect(a, others) => format!("n{a} should campaign in a new term, and ask {}", list(others)),
        Release => "all clocks and links work, and all servers should apply a new command".into(),
    }
}
