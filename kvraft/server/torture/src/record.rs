//! What clients have asked, and what they were answered.

use crate::connection::Reply;
use linearizability::{
    DEFAULT_LIMIT, History, KvOp, OperationId, Verdict, check_kv, to_json_lines,
};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The operations of one round. All clients share it.
pub(crate) struct Record(Mutex<Contents>);

struct Contents {
    history: History<KvOp, String>,
    increments: Increments,
    figures: Figures,
    last_answer: Instant,
}

/// Figures about a round, or about a whole run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Figures {
    /// Operations with an outcome.
    pub answered: u64,
    /// Operations that may or may not have taken effect.
    pub unknown: u64,
    /// The longest time in which no client got an answer.
    pub longest_gap: Duration,
}

/// A counter to which clients add 1. This check finds lost and repeated increments.
#[derive(Debug, Default)]
struct Increments {
    started: i64,
    results: BTreeSet<i64>,
}

impl Record {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(Contents {
            history: History::default(),
            increments: Increments::default(),
            figures: Figures::default(),
            last_answer: Instant::now(),
        }))
    }

    fn lock(&self) -> MutexGuard<'_, Contents> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that a client is about to send these operations together.
    pub(crate) fn call(&self, client: u64, operations: &[KvOp]) -> Vec<OperationId> {
        let history = &mut self.lock().history;
        operations.iter().map(|operation| history.call(client, operation.clone())).collect()
    }

    /// Notes the answer to an operation. Returns whether the operation has an outcome.
    ///
    /// # Errors
    /// If it isn't an answer to such an operation.
    pub(crate) fn finish(
        &self,
        id: OperationId,
        operation: &KvOp,
        reply: Reply,
    ) -> Result<bool, String> {
        let output = match (operation, reply) {
            (_, Reply::Error(error)) => return self.on_error(&error),
            (KvOp::Get { .. }, Reply::Value(value)) => value.unwrap_or_default(),
            (KvOp::Put { .. }, Reply::Status(status)) if status == "OK" => String::new(),
            (KvOp::Append { value, .. }, Reply::Integer(length))
                if usize::try_from(length).is_ok_and(|length| length >= value.len()) =>
            {
                String::new()
            }
            (_, reply) => return Err(format!("{operation:?} was answered with {reply:?}")),
        };
        let mut contents = self.lock();
        contents.history.finish(id, output);
        contents.on_answer();
        Ok(true)
    }

    /// Notes that a server can't tell the outcome of an operation. Returns false.
    ///
    /// # Errors
    /// If the server says something else.
    pub(crate) fn on_error(&self, error: &str) -> Result<bool, String> {
        check_error(error)?;
        self.lock().figures.unknown += 1;
        Ok(false)
    }

    /// Notes that the connection was lost before the answers to some operations arrived.
    pub(crate) fn on_lost(&self, operations: usize) {
        self.lock().figures.unknown += operations as u64;
    }

    /// Notes that a client is about to add 1 to the counter. Returns the highest result so far.
    pub(crate) fn call_increment(&self) -> i64 {
        let increments = &mut self.lock().increments;
        increments.started += 1;
        increments.results.last().copied().unwrap_or_default()
    }

    /// Notes the result of an increment, before which the highest result was `highest`. Returns true.
    ///
    /// # Errors
    /// If increments were lost or repeated.
    pub(crate) fn finish_increment(&self, highest: i64, result: i64) -> Result<bool, String> {
        let mut contents = self.lock();
        contents.on_answer();
        let Increments { started, results } = &mut contents.increments;
        if result <= highest {
            return Err(format!(
                "INCR returned {result}, although {highest} was returned before it was sent"
            ));
        }
        if result > *started {
            return Err(format!("INCR returned {result}, but only {started} were sent"));
        }
        if !results.insert(result) {
            return Err(format!("INCR returned {result} twice"));
        }
        Ok(true)
    }

    pub(crate) fn figures(&self) -> Figures {
        self.lock().figures
    }

    /// Checks that all answers are linearizable.
    ///
    /// # Errors
    /// If they aren't.
    pub(crate) fn check(&self) -> Result<(), String> {
        match check_kv(self.lock().history.operations(), DEFAULT_LIMIT).verdict {
            Verdict::Linearizable => Ok(()),
            Verdict::NotLinearizable(violation) => Err(violation.to_string()),
            Verdict::Undecided(undecided) => Err(undecided.to_string()),
        }
    }

    /// Saves all operations but the increments as `history.jsonl` in `folder`. Returns a text for people
    /// that says so.
    pub(crate) fn save(&self, folder: &Path) -> String {
        let (contents, file) = (self.lock(), folder.join("history.jsonl"));
        let history = contents.history.operations();
        let result = fs::write(&file, to_json_lines(history));
        let file = file.display();
        match result {
            Ok(()) => format!(
                "The {} operations of this round are in {file}. To check them again, and draw a \
                 violation:\n    cargo run --release -p lab -- check-history {file} --html {file}.html",
                history.len()
            ),
            Err(error) => format!("can't write {file}: {error}"),
        }
    }
}

/// Checks that an error says that the outcome is unknown, or that a write isn't possible now.
pub(crate) fn check_error(error: &str) -> Result<(), String> {
    let expected = ["UNKNOWN ", "NOMAJORITY ", "OOM ", "LOADING ", "ERR the store has just got "];
    if expected.iter().any(|start| error.starts_with(start)) {
        return Ok(());
    }
    Err(format!("a server answered with the error '{error}'"))
}

impl Contents {
    fn on_answer(&mut self) {
        let now = Instant::now();
        let figures = &mut self.figures;
        figures.answered += 1;
        figures.longest_gap = figures.longest_gap.max(now - self.last_answer);
        self.last_answer = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use linearizability::from_json_lines;

    #[test]
    fn lost_and_repeated_writes_are_found() {
        let (append, get) = (KvOp::append("k", "a|"), KvOp::get("k"));
        for (value, is_right) in [("a|", true), ("", false), ("a|a|", false)] {
            let record = Record::new();
            let ids = record.call(1, std::slice::from_ref(&append));
            record.finish(ids[0], &append, Reply::Integer(2)).unwrap();
            let ids = record.call(2, std::slice::from_ref(&get));
            record.finish(ids[0], &get, Reply::Value(Some(value.into()))).unwrap();
            assert_eq!(record.check().is_ok(), is_right, "{value:?}");
        }
    }

    #[test]
    fn a_saved_history_can_be_read() {
        let (folder, record) = (tempfile::tempdir().unwrap(), Record::new());
        let operations = [KvOp::append("k", "a|"), KvOp::get("k")];
        record.call(1, &operations);
        let text = record.save(folder.path());
        let file = folder.path().join("history.jsonl");
        assert!(text.contains(&*file.to_string_lossy()), "{text}");
        let history = from_json_lines(&fs::read(file).unwrap()).unwrap();
        assert!(history.into_iter().map(|it| it.op).eq(operations));
    }

    #[test]
    fn an_outcome_may_be_unknown_and_nothing_else() {
        let record = Record::new();
        let put = KvOp::put("k", "a|");
        let ids = record.call(1, &[put.clone(), put.clone(), put.clone()]);
        let error = |text: &str| Reply::Error(text.into());
        record.finish(ids[0], &put, error("UNKNOWN outcome")).unwrap();
        record.finish(ids[1], &put, error("OOM command not allowed: the disks are full")).unwrap();
        record.finish(ids[2], &put, error("ERR syntax error")).unwrap_err();
        record.finish(ids[2], &put, Reply::Value(None)).unwrap_err();
        assert_eq!(record.figures().unknown, 2);
    }

    #[test]
    fn lost_and_repeated_increments_are_found() {
        let record = Record::new();
        let (one, two) = (record.call_increment(), record.call_increment());
        record.finish_increment(one, 2).unwrap();
        record.finish_increment(two, 2).unwrap_err(); // the same again
        record.finish_increment(two, 3).unwrap_err(); // one was done twice
        let three = record.call_increment();
        record.finish_increment(three, 1).unwrap_err(); // one was lost
        record.finish_increment(three, 3).unwrap();
    }
}
