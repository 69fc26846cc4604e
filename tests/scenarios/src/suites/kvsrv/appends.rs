//! The clients of a server with get, put and append.

use super::load::Pace;
use crate::suites::generic::token;
use harness::Outcome;
use harness::kvsrv_cluster::{Client, KvsrvLab};
use kvraft::kv::Op;
use std::rc::Rc;

pub(super) async fn get(client: &Client, key: &str) -> String {
    client.call_plain(Op::Get { key: key.into() }).await
}

pub(super) async fn put(client: &Client, key: &str, value: String) {
    client.call_plain(Op::Put { key: key.into(), value }).await;
}

pub(super) async fn append(client: &Client, key: &str, value: String) -> String {
    client.call_plain(Op::Append { key: key.into(), value }).await
}

/// Does random operations on these keys: 40 % appends, 10 % puts and 50 % gets.
pub(crate) async fn use_keys(
    lab: KvsrvLab,
    client: Client,
    mut pace: Pace,
    keys: Rc<[String]>,
) -> Outcome {
    let mut round = 0;
    while pace.goes_on(&lab).await {
        round += 1;
        let (key, value) =
            (&keys[lab.below(keys.len() as u64) as usize], token(client.number, round));
        match lab.below(10) {
            0..4 => drop(append(&client, key, value).await),
            4 => put(&client, key, value).await,
            _ => drop(get(&client, key).await),
        }
    }
    Ok(())
}
