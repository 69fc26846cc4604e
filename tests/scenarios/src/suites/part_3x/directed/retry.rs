//! Follows one client that repeats its request at a leader.

use harness::kv_cluster::{Client, KvLab};
use harness::property::NoProgress;
use harness::script::Task;
use harness::{Failure, Outcome};

/// Enough time for a clerk that tries random servers, of which one is down.
const RETRY_MS: u64 = 30_000;

/// Waits for a client's append. A failure is at the leader's last message to that client.
pub(crate) async fn wait_for_retry(
    lab: &KvLab,
    client: Client,
    append: &Task<()>,
    leader: usize,
) -> Outcome {
    let replies = || lab.simulation().world().links().sent(lab.id(leader), client.id);
    let moment = || (lab.simulation().world().events(), lab.now().as_nanos());
    let mut seen = replies();
    let (mut event, mut nanos) = moment();
    let mut what = "hasn't replied to it since this event";
    for waited_ms in 0..RETRY_MS {
        if waited_ms % 50 == 0 && append.is_finished() {
            return Ok(());
        }
        lab.sleep_ms(1).await;
        if replies() > seen {
            seen = replies();
            (event, nanos) = moment();
            what = "has last replied to it at this event";
        }
    }
    let facts = format!(
        "client {} has repeated its append for {RETRY_MS} ms, and leader n{leader} \
         {what}. Likely cause: the server has proposed this request in an earlier term, has lost \
         that entry, and doesn't propose it again",
        client.id
    );
    Err(Failure { event, nanos, ..Failure::new(NoProgress::RetryServed, facts) })
}
