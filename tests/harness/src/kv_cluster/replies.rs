//! The replies of the reference solutions' clerks.

use kvraft::kv::Reply;
use kvraft::store::Failure;

/// Returns the text of a store's reply.
///
/// # Panics
/// If the store has refused the operation. All values of scenarios are short.
pub(crate) fn text(reply: &Result<Reply, Failure>) -> &str {
    match reply {
        Ok(reply) => reply.text(),
        Err(failure) => panic!("the store has refused an operation: {failure:?}"),
    }
}
