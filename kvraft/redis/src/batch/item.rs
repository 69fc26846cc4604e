//! A command of a client in its batch.

use super::requirements::Sharing;
use crate::answer::{
    Answer, FORGOTTEN, NO_GROUP, NO_MAJORITY, Needs, OLD_VERSION, SUPERSEDED, UNKNOWN_IN_GROUPS,
    UNKNOWN_OUTCOME,
};
use crate::batch::transaction::Dated;
use crate::batch::watched::Watched;
use crate::meaning::Condition;
use crate::shared::Shared;
use kvraft::rsm::NoAnswer;
use kvraft::store::calls::Call;
use kvraft::store::{Command, Expires, Response};
use replicated::resp::Writer;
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
    pub sharing: Sharing,
    /// What the client gets in place of the answers.
    pub error: Option<&'static str>,
    pub dated: Vec<Dated>,
}

/// How to answer an item.
pub(super) enum Answers {
    One(Answer),
    /// An array.
    Transaction(Vec<Answer>),
    /// The same, but the commands are in one `When`, which does nothing if a watched key has changed.
    Conditional(Vec<Answer>),
}

impl Item {
    fn all_answers(&self) -> &[Answer] {
        match &self.answers {
            Answers::One(answer) => slice::from_ref(answer),
            Answers::Transaction(answers) | Answers::Conditional(answers) => answers,
        }
    }

    /// Returns whether the item needs this from the store.
    pub fn needs(&self, need: Needs) -> bool {
        need == Needs::OneMoment && !matches!(self.answers, Answers::One(_))
            || self.all_answers().iter().any(|answer| answer.needs().1 == need)
    }

    /// Returns how many commands of the client have waited for the store.
    pub fn waiting_commands(&self) -> usize {
        if matches!(self.answers, Answers::One(Answer::Known(_))) {
            0
        } else {
            self.all_answers().len()
        }
    }

    /// Takes the time that the item has waited off its remaining times.
    pub fn catch_up(&mut self, commands: &mut [Command], shared: &Shared) {
        let (commands, answers) = match (&mut commands[self.places.clone()], &mut self.answers) {
            ([Command::When { then, .. }], Answers::Conditional(all)) => {
                (&mut then[..], &mut all[..])
            }
            (own, Answers::Transaction(all) | Answers::Conditional(all)) => (own, &mut all[..]),
            (own, Answers::One(answer)) => (own, slice::from_mut(answer)),
        };
        for dated in &mut self.dated {
            let waited = shared.time_of_day().saturating_sub(dated.since);
            dated.since += waited;
            for command in commands.get_mut(dated.commands.clone()).unwrap_or_default() {
                if let Command::SetFor { expires: Expires::In(left), .. }
                | Command::Expire { expires: Expires::In(left), .. } = command
                {
                    *left = left.saturating_sub(waited);
                }
            }
            if let Answer::TimeLeft { since, .. } = &mut answers[dated.answer] {
                *since += waited;
            }
        }
    }

    /// Replaces the hashes of scripts with their texts, once for each script. Returns whether there were any.
    pub fn add_scripts(&self, commands: &mut [Command]) -> bool {
        let mut texts = self
            .all_answers()
            .iter()
            .filter_map(|it| if let Answer::Call(text) = it { text.as_ref() } else { None });
        let mut added = BTreeSet::new();
        for_each_call(
            &mut commands[self.places.clone()],
            &mut |Call { words, mode, has_script, .. }| {
                if mem::take(has_script)
                    && let Some(text) = texts.next()
                    && added.insert(words[1].clone())
                {
                    (words[0], words[1]) =
                        (if mode.is_read() { "eval_ro" } else { "eval" }.into(), text.clone());
                }
            },
        );
        !added.is_empty()
    }

    /// Notes that there is no response. `needs_update` tells whether a server may not know the commands.
    pub fn give_up(&mut self, why: NoAnswer, needs_update: bool, shared: &Shared) {
        let own = if let Answers::One(answer) = &self.answers { answer.unanswered() } else { None };
        self.error = own.or(Some(match why {
            NoAnswer::Superseded if self.is_write => SUPERSEDED,
            NoAnswer::Forgotten if self.is_write => FORGOTTEN,
            _ if needs_update => OLD_VERSION,
            _ if self.is_write && shared.has_groups() => UNKNOWN_IN_GROUPS,
            _ if self.is_write => UNKNOWN_OUTCOME,
            _ if shared.has_groups() => NO_GROUP,
            _ => NO_MAJORITY,
        }));
    }

    /// Writes what the client gets.
    pub fn write(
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
                Condition::Met(responses) => write_array(answers, responses, writer, shared),
                Condition::NotMet => writer.null_array(),
            },
        }
    }
}

/// Writes the answers of a transaction. If it has failed as a whole, there may be only one response.
fn write_array(answers: &[Answer], responses: &[Response], writer: &mut Writer, shared: &Shared) {
    writer.array(answers.len());
    let (mut used, mut steps) = (0, 0);
    for answer in answers {
        let (count, _) = answer.needs();
        let own =
            if count == 0 { &[] } else { responses.get(used..used + count).unwrap_or(responses) };
        answer.write(own, writer, shared, &mut steps);
        used += count;
    }
}

pub(super) fn for_each_call(commands: &mut [Command], change: &mut impl FnMut(&mut Call)) {
    for command in commands {
        match command {
            Command::Call(call) => change(call),
            Command::All(inner) | Command::When { then: inner, .. } => for_each_call(inner, change),
            _ => {}
        }
    }
}
