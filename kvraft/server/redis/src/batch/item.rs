//! A command of a client in its batch.

use super::requirements::Sharing;
use crate::answer::{Answer, Guarantee};
use crate::batch::watched::Watched;
use crate::meaning::Condition;
use crate::shared::Shared;
use kvraft_engine::NoAnswer;
use kvraft_host::resp::{ErrorReply, Writer};
use kvraft_store::calls::{Call, CallOffer};
use kvraft_store::{Command, Response};
use std::collections::BTreeSet;
use std::ops::Range;
use std::{mem, slice};

/// A command or a transaction of a client.
pub(super) struct Item {
    pub answers: Answers,
    /// The places of its commands for the store, and of their responses.
    pub places: Range<usize>,
    pub is_write: bool,
    /// Whether the leader runs it. Then it has a single command for the store.
    pub has_call: bool,
    /// Whether the leader may choose to run it.
    pub has_offer: bool,
    pub sharing: Sharing,
    /// What the client gets in place of the answers.
    pub error: Option<&'static str>,
}

/// How to answer an item.
pub(super) enum Answers {
    One(Answer),
    /// An array.
    Transaction(Vec<Answer>),
    /// The same, but the commands are in one `When`, which does nothing if a watched key has
    /// changed.
    Conditional(Vec<Answer>),
}

impl Answers {
    #[inline]
    pub(crate) fn has_offer(&self) -> bool {
        let is_offered = |answer: &Answer| matches!(answer, Answer::Offered(_));
        match self {
            Self::One(answer) => is_offered(answer),
            Self::Transaction(all) | Self::Conditional(all) => all.iter().any(is_offered),
        }
    }

    pub(crate) fn all(&self) -> &[Answer] {
        match self {
            Self::One(answer) => slice::from_ref(answer),
            Self::Transaction(answers) | Self::Conditional(answers) => answers,
        }
    }
}

impl Item {
    /// Returns whether the item needs this from the store.
    pub(crate) fn depends_on(&self, need: Guarantee) -> bool {
        let is_transaction = !matches!(self.answers, Answers::One(_));
        (need == Guarantee::OneMoment && is_transaction)
            || self.answers.all().iter().any(|answer| answer.needs().guarantee == need)
    }

    /// Replaces the answers that depend on the order of the keys, after the store has done the
    /// item.
    pub(crate) fn drop_ordered_keys(&mut self) {
        if !self.depends_on(Guarantee::KeyOrder) {
            return;
        }
        match &mut self.answers {
            Answers::Transaction(answers) | Answers::Conditional(answers) if self.is_write => {
                for answer in answers {
                    let needs = answer.needs();
                    if needs.guarantee == Guarantee::KeyOrder {
                        *answer = Answer::Outdated(needs.responses);
                    }
                }
            }
            _ => self.error = Some(ErrorReply::JustJoined.text()),
        }
    }

    /// Returns how many commands of the client have waited for the store.
    pub(crate) fn waiting_commands(&self) -> usize {
        if matches!(self.answers, Answers::One(Answer::Known(_))) {
            0
        } else {
            self.answers.all().len()
        }
    }

    /// Replaces the hashes of scripts with their texts, once for each script. Returns whether there
    /// were any.
    pub(crate) fn add_scripts(&self, commands: &mut [Command]) -> bool {
        // The answers and the calls have the same order.
        let mut texts = self.answers.all().iter().filter_map(|answer| match answer {
            Answer::Call(text) => text.as_ref(),
            _ => None,
        });
        let mut added = BTreeSet::new();
        for_each_call(&mut commands[self.places.clone()], &mut |call| {
            if mem::take(&mut call.has_script)
                && let Some(text) = texts.next()
                && added.insert(call.words[1].clone())
            {
                call.words[0] = if call.mode.is_read() { "eval_ro" } else { "eval" }.into();
                call.words[1] = text.clone();
            }
        });
        !added.is_empty()
    }

    /// Notes that there is no response. `needs_upgrade` tells whether a server may not know the
    /// commands.
    pub(crate) fn give_up(&mut self, why: NoAnswer, needs_upgrade: bool, shared: &Shared) {
        // After a sweep, the usual errors would mislead.
        let own = match &self.answers {
            Answers::One(Answer::Swept(sweep)) => Some(sweep.unanswered()),
            _ => None,
        };
        self.error = own.or(Some(match why {
            NoAnswer::Superseded if self.is_write => ErrorReply::Superseded.text(),
            NoAnswer::Forgotten if self.is_write => ErrorReply::Forgotten.text(),
            NoAnswer::NoMajority if needs_upgrade => ErrorReply::OldVersion.text(),
            _ if self.is_write && shared.has_groups() => ErrorReply::UnknownInGroups.text(),
            _ if self.is_write => ErrorReply::UnknownOutcome.text(),
            _ if shared.has_groups() => ErrorReply::NoMajorityInGroups.text(),
            _ => ErrorReply::NoMajority.text(),
        }));
    }

    /// Writes what the client gets.
    pub(crate) fn write(
        &self,
        responses: &[Response],
        writer: &mut Writer,
        watched: &mut Watched,
        shared: &Shared,
    ) {
        if let Answers::One(Answer::Watch(keys)) = &self.answers
            && let Err(error) =
                watched.add(keys, if self.error.is_some() { &[] } else { responses })
        {
            return writer.error(&error);
        }
        if let Some(error) = self.error {
            return writer.error(error);
        }
        match &self.answers {
            Answers::One(answer) => answer.write(responses, writer, shared, &mut 0),
            Answers::Transaction(answers) => write_array(answers, responses, writer, shared),
            // It has exceeded a limit.
            Answers::Conditional(_) if matches!(responses, [Response::Value(Some(_))]) => {
                Answer::write_reply(&responses[0], writer);
            }
            Answers::Conditional(answers) => match Condition::of(&responses[0]) {
                Condition::Met(responses) => {
                    watched.on_success();
                    write_array(answers, responses, writer, shared);
                }
                Condition::NotMet => {
                    watched.on_conflict();
                    writer.null_array();
                }
            },
        }
    }
}

/// Writes the answers of a transaction. If it has failed as a whole, there may be only one
/// response.
fn write_array(answers: &[Answer], responses: &[Response], writer: &mut Writer, shared: &Shared) {
    writer.array(answers.len());
    let (mut used, mut steps) = (0, 0);
    for answer in answers {
        let count = answer.needs().responses;
        let own =
            if count == 0 { &[] } else { responses.get(used..used + count).unwrap_or(responses) };
        answer.write(own, writer, shared, &mut steps);
        used += count;
    }
}

/// Returns the error of an item that is a script and has run, without the `-` and the line break.
pub(super) fn script_error<'a>(
    commands: &[Command],
    responses: &'a [Response],
) -> Option<&'a [u8]> {
    let ([Command::Call(call)], [Response::Value(Some(reply))]) = (commands, responses) else {
        return None;
    };
    let error = reply.strip_prefix(b"-")?.strip_suffix(b"\r\n")?;
    let name = call.words.first()?.to_ascii_lowercase();
    let is_missing = name.starts_with(b"evalsha") && **reply == *ErrorReply::NoScript.encoded();
    (name.starts_with(b"eval") && !is_missing).then_some(error)
}

/// Changes each call among some commands, also those that are only offered.
pub(super) fn for_each_call(commands: &mut [Command], change: &mut impl FnMut(&mut Call)) {
    for command in commands {
        match command {
            Command::Call(call) => change(call),
            Command::All(inner) | Command::When { then: inner, .. } => for_each_call(inner, change),
            _ => {
                if let Some(mut offer) = CallOffer::from_command(command) {
                    change(&mut offer.call);
                    *command = offer.into_command();
                }
            }
        }
    }
}

/// Replaces each offer with a read of its command's key, which keeps the places of the responses.
/// Groups would take an offer for a command on all keys.
pub(super) fn withdraw_offers(commands: &mut [Command]) {
    for command in commands {
        if let Command::When { then, .. } = command {
            withdraw_offers(then);
        } else if let Some(offer) = CallOffer::from_command(command) {
            *command =
                Command::Exists { key: offer.call.words.get(1).cloned().unwrap_or_default() };
        }
    }
}
