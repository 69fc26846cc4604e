//! Counts how often it has run.

use replicated::{At, Machine, Replica};
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
struct Counter {
    count: u64,
}

impl Machine for Counter {
    type Op = u64;
    type Reply = u64;

    fn apply(&mut self, amount: &u64, _: At) -> u64 {
        self.count = self.count.saturating_add(*amount);
        self.count
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let server = Replica::builder(1, ["127.0.0.1:7001"]).data("data").start(Counter::default())?;
    println!("run {}", server.call(1).wait()?);
    Ok(())
}
