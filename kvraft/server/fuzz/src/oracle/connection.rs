//! Follows one connection: its protocol, its transaction and its watched keys. Checks the answers
//! that depend on no key.

use super::once::Copy;
use super::pages::Pages;
use super::refusals::{self, Fate, MAX_COMMAND, WRONG, size};
use super::{Facts, NO_LUA, Op, SPLIT, waiting};
use crate::excuses::Excuse;
use crate::history::{Conversation, Failure, Request};
use crate::model::{
    self, Action, Effect, Keys, MAX_KEY, MAX_VALUE, Mark, Span, Spec, State, Step, integer, lua,
};
use crate::reply::Reply;
use crate::words::{garbage, is};
use labgob::Bytes;
use labrpc::SimTime;

/// How many bytes of watched keys the servers remember at least.
const MIN_WATCHED: usize = 1 << 20;

const NOT_IN_MULTI: &str = "ERR …is not possible in a transaction";

type Checked = Result<(), Failure>;

struct Reader<'a, 'b> {
    facts: &'a Facts<'a>,
    conversation: &'a Conversation,
    ops: &'b mut Vec<Op>,
    copies: &'b mut Vec<Copy<'a>>,
    /// The number of the connection, and that of the present command.
    place: (usize, usize),
    is_resp3: bool,
    transaction: Option<Transaction>,
    watched: Watched,
    pages: Pages,
    /// Whether the server must close the connection, and do nothing more.
    is_closing: bool,
}

struct Transaction {
    began: SimTime,
    steps: Vec<Step>,
    is_aborted: bool,
}

#[derive(Default)]
struct Watched {
    /// They count only if an `EXEC` follows.
    marks: Vec<(Mark, Op)>,
    has_failed: bool,
}

/// Adds the operations of a connection to `ops`, and those with `ONCE` to `copies`.
pub(super) fn read<'a>(
    facts: &'a Facts<'a>,
    number: usize,
    conversation: &'a Conversation,
    ops: &mut Vec<Op>,
    copies: &mut Vec<Copy<'a>>,
) -> Checked {
    let (is_resp3, transaction, watched, pages, is_closing) = Default::default();
    let place = (number, 0);
    let mut reader = Reader {
        facts,
        conversation,
        ops,
        copies,
        place,
        is_resp3,
        transaction,
        watched,
        pages,
        is_closing,
    };
    for request in &conversation.requests {
        match (reader.is_closing, request.answer.is_some()) {
            (true, false) => {}
            (true, true) => return Err(request.failure("one answer", "it follows the last answer")),
            (false, false)
                if conversation.is_closed
                    && !waiting::may_close(facts, conversation, reader.place.1) =>
            {
                return Err(request.failure("one answer", "the server has closed the connection"));
            }
            (false, _) => {
                reader.place.1 += 1;
                reader.read(request)?;
                reader.check_types(request)?;
                let waits = request.timeout().is_some() || request.is_for_subscribers();
                reader.is_closing |= waits
                    && conversation.is_closed
                    && request.answer.is_none()
                    && reader.transaction.is_none();
            }
        }
    }
    Ok(())
}

fn expect(request: &Request, expected: &Reply) -> Checked {
    if request.reply().is_none_or(|reply| reply.fits(expected)) {
        return Ok(());
    }
    Err(request.failure(WRONG, &format!("expected {expected}")))
}

fn expect_error(request: &Request, error: &str) -> Checked {
    expect(request, &Reply::Error(error.into()))
}

fn step(spec: &'static Spec, words: &[Bytes]) -> Step {
    Step { spec, words: words.to_vec(), reply: Reply::Any, is_optional: false }
}

impl<'a> Reader<'a, '_> {
    fn read(&mut self, request: &'a Request) -> Checked {
        let words = &request.words[..];
        if garbage(words).is_some() {
            self.is_closing = true;
            return expect_error(request, "ERR Protocol error");
        }
        let is_echo = is(&words[0], "ECHO") || is(&words[0], "PING");
        let has_long_value = !is_echo && words.iter().any(|it| it.len() > MAX_VALUE);
        if has_long_value && request.reply().is_some_and(|it| it.is_error("ERR the value has")) {
            return self.refuse(request, "");
        }
        if size(words) > MAX_COMMAND {
            return self.refuse(request, "ERR the command is too large");
        }
        let queued = self.transaction.as_ref().map(|it| &it.steps[..]);
        if refusals::is_too_much(self.facts, request, queued)? {
            return self.refuse(request, "");
        }
        if has_long_value {
            return self.refuse(request, "ERR the value has");
        }
        if request.reply().is_some_and(|reply| reply.is_error("LOADING")) {
            self.is_closing = true;
            return refusals::check_trouble(self.facts, request);
        }
        if self.facts.case.has_types
            && request.reply().is_some_and(|it| it.is_error(SPLIT) || it.is_error(NO_LUA))
            && self.facts.excuses(Excuse::SplitDatabase, self.facts.may_split)
        {
            return self.refuse(request, "");
        } else if request.is_for_subscribers() {
            return Ok(());
        }
        self.read_by_name(request)
    }

    fn read_by_name(&mut self, request: &'a Request) -> Checked {
        let words = &request.words[..];
        let (name, is_open) = (words[0].to_ascii_uppercase(), self.transaction.is_some());
        match (&name[..], &words[1..]) {
            (b"MULTI", []) if is_open => expect_error(request, "ERR MULTI calls can not be nested"),
            (b"MULTI", []) => {
                let (began, steps) = (request.sent, Vec::new());
                self.transaction = Some(Transaction { began, steps, is_aborted: false });
                expect(request, &Reply::ok())
            }
            (b"EXEC" | b"DISCARD", []) if !is_open => expect_error(request, "ERR …without MULTI"),
            (b"EXEC", []) => self.exec(request),
            (b"DISCARD", []) => {
                (self.transaction, self.watched) = Default::default();
                expect(request, &Reply::ok())
            }
            (b"RESET", []) => {
                (self.transaction, self.watched, self.is_resp3) = Default::default();
                expect(request, &Reply::Status("RESET".into()))
            }
            (b"QUIT", _) => {
                self.is_closing = true;
                expect(request, &Reply::ok())
            }
            (b"WATCH", [_, ..]) if is_open => expect_error(request, "ERR WATCH inside MULTI"),
            (b"WATCH", [_, ..]) => self.watch(request),
            (b"GETDEL" | b"KEYS", [_]) | (b"RANDOMKEY", [])
                if is_open && self.is_refused_by_groups(request) =>
            {
                self.refuse(request, NOT_IN_MULTI)
            }
            (b"ONCE", [_, _, _, ..]) if is_open => self.refuse(request, NOT_IN_MULTI),
            (b"ONCE", [_, _, _, ..]) => self.once(request),
            (b"HELLO" | b"SESSION" | b"SCAN", _) if is_open => {
                Err(request.failure("model", "the model doesn't know this in a transaction"))
            }
            (b"DATABASES", [_]) => Ok(()),
            // A server that can't tell whether there are databases does no more for the client.
            (b"SELECT", [_]) if request.reply().is_some_and(|it| it.is_error("NOMAJORITY")) => {
                self.is_closing = true;
                refusals::check_trouble(self.facts, request)
            }
            (b"SELECT", [_]) if self.place.1 == 1 && self.conversation.database > 0 => {
                expect(request, &Reply::ok())
            }
            (b"SELECT", [number]) if is_open && **number != *b"0" => {
                self.refuse(request, "ERR a command, a script or a transaction")
            }
            (b"HELLO", [version]) => self.hello(request, version),
            (b"SESSION", []) => match request.reply() {
                None | Some(Reply::Bulk(_)) => Ok(()),
                _ => Err(request.failure(WRONG, "expected a session")),
            },
            _ => match Spec::find(words) {
                Ok(spec) => self.command(request, step(spec, words)),
                Err(error) => self.refuse(request, error),
            },
        }
    }

    /// Expects an error that also prevents the transaction under way.
    fn refuse(&mut self, request: &Request, error: &str) -> Checked {
        if let Some(transaction) = &mut self.transaction {
            transaction.is_aborted = true;
        }
        expect_error(request, error)
    }

    fn hello(&mut self, request: &Request, version: &[u8]) -> Checked {
        let Ok(version @ (2 | 3)) = integer(version) else {
            return expect_error(request, "NOPROTO");
        };
        self.is_resp3 = version == 3;
        let mut elements = vec![Reply::Any; 14];
        elements[5] = Reply::Integer(version);
        expect(request, &Reply::Array(elements))
    }

    /// Checks that an answer is in the protocol of its connection, and has the right kind of null.
    fn check_types(&self, request: &Request) -> Checked {
        let Some(answer) = &request.answer else { return Ok(()) };
        let is_named = |name| is(&request.without_once()[0], name);
        let has_null_array = request.timeout().is_some()
            || ["EXEC", "XREAD", "XREADGROUP"].into_iter().any(is_named);
        let allowed: &[u8] = match answer.reply {
            _ if self.is_resp3 => b"_,%>",
            Reply::Null if has_null_array => b"*",
            Reply::Array(_) if self.facts.case.has_types => b"$*",
            _ => b"$",
        };
        let Some(&wrong) = answer.types.iter().find(|it| !allowed.contains(it)) else {
            return Ok(());
        };
        Err(request.failure(WRONG, &format!("its protocol has no `{}` here", char::from(wrong))))
    }

    /// Returns what [`refusals::fate`] does, and lets the model judge a refusal for the limit.
    fn fate<'r>(
        &mut self,
        request: &'r Request,
        marks: &[Mark],
        steps: &[Step],
        is_one: bool,
    ) -> Result<Fate<'r>, Failure> {
        let fate = refusals::fate(self.facts, request, marks, steps, is_one)?;
        if matches!(fate, Fate::OverLimit) {
            self.ops.push(self.op(request, fate, Action::Refused(steps.to_vec())));
        }
        Ok(fate)
    }

    fn op(&self, request: &Request, fate: Fate<'_>, action: Action) -> Op {
        let is_known = matches!(fate, Fate::Answered(_) | Fate::OverLimit);
        let answered = request.answer.as_ref().filter(|_| is_known).map(|answer| answer.at);
        let (place, sent) = (Some(self.place), request.sent);
        Op {
            place,
            is_in_session: request.timeout().is_none(),
            began: sent,
            sent,
            answered,
            action,
        }
    }

    fn command(&mut self, request: &Request, mut step: Step) -> Checked {
        if step.spec.name.starts_with('$') && is(&step.words[0], "EVALSHA") {
            // `ONCE` gives these errors before it looks at its command.
            let errors = [
                "ERR ONCE is not possible in a transaction",
                "ERR unknown session",
                "ERR invalid command number",
            ];
            let is_early_error = |reply: &Reply| errors.iter().any(|error| reply.is_error(error));
            let was_parsed = |it: &&Request| !it.reply().is_some_and(is_early_error);
            let parsed = self.conversation.requests[..self.place.1].iter().filter(was_parsed);
            let mut earlier = parsed.flat_map(|it| &it.words);
            step.is_optional =
                !earlier.any(|it| Some(it) == lua::expand(step.spec.name.as_bytes()).as_ref());
        }
        if let Some(transaction) = &mut self.transaction {
            transaction.steps.push(step);
            return expect(request, &Reply::Status("QUEUED".into()));
        }
        if step.spec.name == "UNWATCH" {
            self.watched = Watched::default();
        }
        let fate = self.fate(request, &[], std::slice::from_ref(&step), false)?;
        match fate {
            Fate::Answered(reply) => step.reply = reply.clone(),
            Fate::Unknown if step.spec.keys == Keys::BeforeLast => {
                self.ops.extend(waiting::orphan(
                    self.facts,
                    self.conversation,
                    request,
                    self.place,
                ));
                return Ok(());
            }
            Fate::Unknown if step.spec.effect != Effect::Reads => {}
            Fate::Unknown | Fate::Refused | Fate::OverLimit => return Ok(()),
        }
        if step.spec.keys == Keys::None {
            return check_alone(request, step);
        }
        let (name, op) = (step.spec.name, self.op(request, fate, one(step)));
        if ["KEYS", "SCAN", "RANDOMKEY"].contains(&name) {
            return self.pages.read(self.facts, request, &op, self.ops);
        }
        self.ops.push(op);
        Ok(())
    }

    /// Returns whether a command that needs the leader's path must be refused. After a fault, or
    /// around a join, its server may not know yet that the store has groups.
    fn is_refused_by_groups(&self, request: &Request) -> bool {
        let case = self.facts.case;
        let is_certain = case.joined > 1 && case.is_quiet();
        self.facts.may_split && (is_certain || request.reply().is_some_and(|it| it.is_error("")))
    }

    fn once(&mut self, request: &'a Request) -> Checked {
        let words = &request.words;
        let mut step = match Spec::find(&words[3..]) {
            _ if !words[1].contains(&b'-') => return expect_error(request, "ERR unknown session"),
            Ok(spec) if spec.effect != Effect::Reads => step(spec, &words[3..]),
            _ => return expect_error(request, "ERR"),
        };
        let earlier = self.conversation.requests[..self.place.1 - 1].last();
        if let Some(earlier) = earlier.filter(|it| is_reused(&it.words, words)) {
            // The server may have found the earlier command invalid, or had no room to read it. Its
            // number is then unused.
            let refusals = ["ERR", "CROSSSLOT", "OOM command not allowed: the clients"];
            let may_be_unused = |reply: &Reply| refusals.iter().any(|it| reply.is_error(it));
            if earlier.reply().is_some_and(may_be_unused) {
                return Ok(());
            }
            return expect_error(request, "ERR the session has used this number");
        }
        let fate = self.fate(request, &[], std::slice::from_ref(&step), true)?;
        if let Fate::Answered(reply) = fate {
            step.reply = reply.clone();
        }
        let op = Op { is_in_session: false, ..self.op(request, fate, one(step)) };
        self.copies.push(Copy { request, fate, op });
        Ok(())
    }

    fn watch(&mut self, request: &Request) -> Checked {
        let keys = &request.words[1..];
        if keys.iter().any(|key| key.len() > MAX_KEY) {
            return expect_error(request, "ERR the key has");
        }
        let fate = self.fate(request, &[], &[], false)?;
        let Fate::Answered(reply) = fate else {
            // Without an answer, the keys may be watched. An `EXEC` has no answer either then, so
            // it may be done or not.
            self.watched.has_failed |= request.answer.is_some();
            return Ok(());
        };
        for key in keys {
            if self.watched.marks.iter().all(|((watched, _), _)| watched != key) {
                let mark = (key.clone(), self.place.0 << 16 | self.place.1);
                self.watched
                    .marks
                    .push((mark.clone(), self.op(request, fate, Action::Watch(mark))));
            }
        }
        let size: usize = self.watched.marks.iter().map(|((key, _), _)| key.len() + 64).sum();
        if size > MIN_WATCHED && reply.is_error("ERR too many watched keys") {
            self.watched.has_failed = true;
            return Ok(());
        }
        expect(request, &Reply::ok())
    }

    fn exec(&mut self, request: &Request) -> Checked {
        let Transaction { began, mut steps, is_aborted } =
            self.transaction.take().expect("MULTI has come before");
        let Watched { marks, has_failed } = std::mem::take(&mut self.watched);
        if is_aborted {
            return expect_error(request, "EXECABORT");
        } else if has_failed {
            return expect(request, &Reply::Null);
        }
        let (marks, watches): (Vec<_>, Vec<_>) = marks.into_iter().unzip();
        let fate = self.fate(request, &marks, &steps, true)?;
        let action = match fate {
            Fate::Refused | Fate::OverLimit => return Ok(()),
            Fate::Unknown => Action::Commands(marks, steps),
            Fate::Answered(Reply::Null) if !marks.is_empty() => {
                // The keys of a slot that has moved count as changed.
                let facts = self.facts;
                let is_consumed = marks.iter().any(|it| facts.consumed.contains(&it.0));
                if facts.excuses(Excuse::WatchMoved, !facts.case.changes.is_empty())
                    || facts.excuses(Excuse::WatchConsumed, is_consumed)
                {
                    return Ok(());
                }
                Action::Prevented(marks)
            }
            Fate::Answered(Reply::Array(replies)) if replies.len() == steps.len() => {
                for (step, reply) in steps.iter_mut().zip(replies) {
                    step.reply = reply.clone();
                    if step.spec.keys == Keys::None {
                        check_alone(request, step.clone())?;
                    }
                }
                Action::Commands(marks, steps)
            }
            Fate::Answered(_) => {
                return Err(request.failure(WRONG, &format!("expected {} answers", steps.len())));
            }
        };
        let op = Op { began, ..self.op(request, fate, action) };
        self.ops.extend(watches.into_iter().chain([op]));
        Ok(())
    }
}

/// Returns whether two different commands with `ONCE` have the same session and number.
fn is_reused(earlier: &[Bytes], later: &[Bytes]) -> bool {
    earlier.starts_with(&later[..3])
        && earlier != later
        && !is_same_script(&earlier[3..], &later[3..])
}

/// Returns whether two commands run one of the cases' scripts alike, by its text or by its hash.
fn is_same_script(one: &[Bytes], other: &[Bytes]) -> bool {
    let (Ok(spec), Ok(other_spec)) = (Spec::find(one), Spec::find(other)) else { return false };
    spec.name.starts_with('$') && spec.name == other_spec.name && one[2..] == other[2..]
}

fn one(step: Step) -> Action {
    Action::Commands(Vec::new(), vec![step])
}

/// Checks a command whose answer depends on no key.
fn check_alone(request: &Request, step: Step) -> Checked {
    let action = one(step);
    if model::outcomes(&State::default(), &action, None, Span::default(), None).is_empty() {
        return Err(request.failure(WRONG, &format!("`{action}` is wrong")));
    }
    Ok(())
}
