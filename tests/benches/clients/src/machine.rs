//! The machine that a `Client` appends to.

use crate::Result;
use replicated::{At, Machine, Queryable, Replica};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Default, Serialize, Deserialize)]
pub struct Texts(BTreeMap<String, String>);

impl Machine for Texts {
    type Op = (String, String);
    type Reply = u64;

    fn apply(&mut self, (key, word): &Self::Op, _: At) -> u64 {
        let text = self.0.entry(key.clone()).or_default();
        text.push_str(word);
        text.len() as u64
    }
}

impl Queryable for Texts {
    type Query = String;
    type Answer = String;

    fn query(&self, key: &String) -> String {
        self.0.get(key).cloned().unwrap_or_default()
    }
}

/// Runs a server until it is removed.
pub fn serve(data: &str, id: &str, peers: &str) -> Result {
    let builder = Replica::builder(id.parse()?, peers.split(',')).serve_calls().serve_queries();
    let server = builder.data(data).start(Texts::default())?;
    Ok(server.wait_for_status(|it| it.ended.clone()).wait()??)
}
