//! Calls `Kill` at the end of a run, as the course's tests do until 2025. They hang if it does.

use crate::child::Child;
use crate::record::Record;
use crate::stacks;
use harness::{Failure, Outcome};
use labrpc::NodeId;
use std::path::Path;
use std::time::Duration;

const TIME_LIMIT: Duration = Duration::from_secs(5);

/// The least time between two steps, in nanoseconds.
const TICK: u64 = 1_000_000;

/// Fails unless a server's `Kill` returns. Meanwhile, only its own timers fire.
pub(crate) fn kill(id: NodeId, child: &mut Child, sources: &Path) -> Outcome {
    let (mut event, mut time, mut deadline) = ("kill", 0, None);
    loop {
        let answers = child.step(time, &Record::new(event)).map_err(|failure| Failure {
            facts: format!("after the call of `Kill`, {id} {}", failure.facts),
            ..failure
        })?;
        if answers.iter().any(|it| it.name == "killed") {
            return Ok(());
        }
        let Some(Ok(timer)) = answers.last().map(|done| done.parse::<u64>(0)) else { break };
        (event, time) = ("wake", timer.max(time + TICK));
        if time > *deadline.get_or_insert(time + TIME_LIMIT.as_nanos() as u64) {
            break;
        }
    }
    let places = stacks::waiting(&child.stacks(), sources).join("\n  ");
    let facts = format!(
        "`Kill` of {id} hasn't returned within {TIME_LIMIT:?}, so `go test` would hang at the end \
         of this test\nIts goroutines wait at:\n  {places}"
    );
    Err(Failure::new("shutdown", facts))
}
