//! Checks what clients have seen against the promises of `docs/use/CLIENTS.md`.
//!
//! | module | job |
//! |---|---|
//! | `connection` | follows one connection through its transactions, and finds the operations on keys |
//! | `refusals` | decides whether a refusal is allowed, and what it says about the command |
//! | `pages` | turns the answers to `KEYS`, `SCAN` and `RANDOMKEY` into reads of single keys |
//! | `once` | joins the copies of a write with `ONCE` |
//! | `waiting` | finds the operations of subscriptions, and of blocking pops without an answer |
//! | `limits` | finds the limit that an operation must keep, and when keys were last used |
//! | `slots` | splits operations by slot, for a store with groups |
//! | `search` | looks for an order of the operations that explains their answers |

mod connection;
mod deadlines;
mod limits;
mod once;
mod pages;
mod refusals;
mod search;
mod slots;
mod waiting;

use crate::case::{Case, Evicts, Quota};
use crate::cluster::Run;
use crate::excuses::Excuse;
use crate::history::{Conversation, Failure, Request};
use crate::model::{Action, Effect, MAX_KEY, Spec};
use labgob::Bytes;
use labrpc::SimTime;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

/// The error for a command that a split database lacks.
pub(crate) const SPLIT: &str = "ERR unknown command…SELECT another database";

/// The same for a script.
const NO_LUA: &str = "ERR unknown script";

/// How often each event has occurred. The oracle adds its excuses.
type Events = RefCell<BTreeMap<&'static str, u64>>;

/// Something that takes effect at one moment, if at all.
#[derive(Clone)]
struct Op {
    /// Its connection, and its place there. `None` if it has no order with other commands.
    place: Option<(usize, usize)>,
    /// Whether it belongs to the session of its connection, and not to one of `ONCE`.
    is_in_session: bool,
    /// When its first command was sent. Times of day count from then.
    began: SimTime,
    sent: SimTime,
    /// `None` if it may or may not have taken effect, and may still do so.
    answered: Option<SimTime>,
    action: Action,
}

/// What the check of a run knows beforehand.
struct Facts<'a> {
    case: &'a Case,
    run: &'a Run,
    events: &'a Events,
    database: u8,
    /// The commands in the database, with their [ends](Conversation::with_ends).
    requests: Vec<(&'a Request, SimTime)>,
    /// Whether groups may split the database.
    may_split: bool,
    /// The limit of the database.
    quota: Option<Quota>,
    /// The keys that may ever have had a value.
    keys: BTreeSet<Bytes>,
    /// The keys of `XREADGROUP`. Even an empty try changes them, because it notes its consumer.
    consumed: BTreeSet<Bytes>,
    /// Whether a command [is long](refusals::is_long).
    has_long_values: bool,
}

impl Facts<'_> {
    /// Returns whether the condition of an excuse is met, and counts it if so.
    fn excuses(&self, excuse: Excuse, is_met: bool) -> bool {
        if is_met {
            *self.events.borrow_mut().entry(excuse.event()).or_default() += 1;
        }
        is_met
    }

    fn has_note(&self, note: &str) -> bool {
        self.run.notes.iter().any(|(it, _)| *it == note)
    }

    fn is_checked_by_slot(&self) -> bool {
        self.may_split && !self.case.has_types
    }

    /// Returns whether one server has run all commands of a database with a limit, each once.
    fn has_one_leader(&self) -> bool {
        let leaders = self.run.gauges.leaders(SimTime::ZERO, self.run.end).count();
        let case = self.case;
        leaders == usize::from(case.groups) && case.changes.is_empty() && !case.may_time_out()
    }
}

/// Checks a run. Returns whether the search has come to a result.
pub(crate) fn check(case: &Case, run: &Run, events: &Events) -> Result<bool, Failure> {
    let history = &run.history;
    let databases: BTreeSet<u8> = history.iter().map(|it| it.database).collect();
    let has_long_values = {
        let mut requests = history.iter().flat_map(|it| &it.requests);
        requests.any(|request| refusals::is_long(request.without_once()))
    };
    let mut is_decided = true;
    for database in databases {
        let (keys, consumed) = (BTreeSet::new(), BTreeSet::new());
        let may_split = case.may_split(database);
        let is_split = may_split && case.joined > 1;
        let history: Vec<_> = history.iter().filter(|it| it.database == database).collect();
        let facts = Facts {
            case,
            run,
            events,
            database,
            requests: history.iter().flat_map(|it| it.with_ends(run.end)).collect(),
            may_split,
            quota: case.limits.quota.filter(|it| it.database == database && !is_split),
            keys,
            consumed,
            has_long_values,
        };
        is_decided &= check_database(facts, &history)?;
    }
    Ok(is_decided)
}

/// Checks the connections of one database, as if the store had no others.
fn check_database(mut facts: Facts<'_>, history: &[&Conversation]) -> Result<bool, Failure> {
    let Facts { ref mut keys, ref mut consumed, .. } = facts;
    for request in history.iter().flat_map(|it| &it.requests) {
        let words = request.without_once();
        if let Ok(spec @ Spec { effect: Effect::Stores, .. }) = Spec::find(words) {
            consumed.extend(spec.keys(words).filter(|_| spec.name == "XREADGROUP").cloned());
            keys.extend(spec.keys(words).filter(|key| key.len() <= MAX_KEY).cloned());
        }
    }
    // The model applies these excuses, so they count once for each database.
    facts.excuses(Excuse::LateExpiry, deadlines::timing(facts.case).lateness.is_none());
    let evicts = facts.quota.is_some_and(|it| it.evicts != Evicts::Nothing);
    facts.excuses(Excuse::AnyVictim, evicts && !facts.has_one_leader());
    facts.excuses(Excuse::SplitLimit, facts.quota.is_some() && facts.may_split);
    facts.excuses(Excuse::FewerEntries, facts.quota.is_some() && !facts.consumed.is_empty());
    let (mut ops, mut copies) = (Vec::new(), Vec::new());
    for (number, conversation) in history.iter().enumerate() {
        connection::read(&facts, number, conversation, &mut ops, &mut copies)?;
        ops.extend(waiting::subscriptions(number, conversation)?);
    }
    ops.extend(once::join(copies)?);
    let parts = if facts.is_checked_by_slot() { slots::split(&facts, &ops) } else { vec![ops] };
    let mut is_decided = true;
    for part in parts {
        is_decided &= search::explain(&facts, &part)?;
    }
    Ok(is_decided)
}
