//! Pub/sub. A subscription begins with all messages that its client will get, and each `PUBLISH`
//! must bring the next one.

use super::table::Effect::Frees;
use super::table::{Spec, spec};
use super::{Call, Done, IMPOSSIBLE};
use crate::reply::Reply;
use labgob::Bytes;

/// Its arguments are the channel, a name for the subscription, and the messages. An empty last one
/// says that no more may follow.
pub(crate) static BEGIN: Spec = spec("subscription", -3, Frees, |call, words| {
    call.state.due.insert([words[1].clone(), words[2].clone()], words[3..].to_vec());
    Ok(Reply::Any)
});

/// Its arguments are the channel and the name.
pub(crate) static END: Spec = spec("end of a subscription", 3, Frees, |call, words| {
    let due = call.state.due.remove(&[words[1].clone(), words[2].clone()]);
    due.filter(|due| due.iter().all(|it| it.is_empty())).map(|_| Reply::Any).ok_or(IMPOSSIBLE)
});

pub(crate) fn publish(call: &mut Call, channel: &Bytes, message: &Bytes) -> Done {
    for ([of, _], due) in &mut call.state.due {
        if of == channel && !due.is_empty() && due.remove(0) != *message {
            return Err(IMPOSSIBLE);
        }
    }
    Ok(Reply::Between(0, i64::MAX))
}
