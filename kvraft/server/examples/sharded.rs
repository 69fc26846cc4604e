//! Runs a store with two groups, writes to it, adds a third group, and reads everything back.

use kvraft_server::admin::{JoinOptions, StoreAdmin};
use kvraft_server::{Running, serve::Serve};
use replicated::Clerk;
use std::error::Error;
use std::path::Path;
use std::time::Duration;

pub(crate) fn run(folder: &Path, first_port: u16) -> Result<(), Box<dyn Error>> {
    // Each cluster has three servers, which would normally run on three hosts.
    let addresses = |from: u16| [0, 1, 2].map(|it| format!("127.0.0.1:{}", from + it));
    let [first, second, third] = [0, 3, 6].map(|it| addresses(first_port + it));
    let mut servers = Vec::new();
    let mut start = |peers: &[String; 3], name: &str| -> Result<(), String> {
        let peers = peers.each_ref().map(String::as_str);
        for number in 1..=3 {
            let data = folder.join(format!("{name}-{number}"));
            servers.push(Running::start_store(&Serve::new(number, &peers, data))?);
        }
        Ok(())
    };
    let (admin, limit) = (StoreAdmin::new(&first), Duration::from_secs(300));

    start(&first, "first")?;
    start(&second, "second")?;
    admin.wait(&admin.join(&second, JoinOptions::default().split())?, limit)?;

    let clerk = Clerk::connect(&first)?;
    for number in 0..100 {
        clerk.put(format!("key {number}"), number.to_string()).wait()?;
    }

    start(&third, "third")?;
    let plan = admin.wait(&admin.join(&third, JoinOptions::default())?, limit)?;
    assert_eq!(plan.groups.len(), 3);

    for number in 0..100 {
        let value = clerk.get(format!("key {number}")).wait()?;
        assert_eq!(value, Some(number.to_string().into_bytes()));
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    run(Path::new("sharded-data"), 7001)
}
