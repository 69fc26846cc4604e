//! The clients of `replicated` 0.6.0, and the other items that are new in it and in `runtime`.
//! The private functions are only type-checked, because each server takes long to compile.

use replicated::client::{Builder, Error, ErrorKind, Value};
use replicated::testing::{LocalCluster, Simulation};
use replicated::{At, Clerk, Client, Machine, Queryable, Replica, Table};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::Duration;

type Outcome = Result<(), Box<dyn std::error::Error>>;

/// `address` belongs to an empty store.
pub fn a_clerk_calls_the_store(address: &str) -> Result<(), Error> {
    let clerk = Clerk::connect([address])?;
    clerk.put("log", "a").wait()?;
    assert_eq!(clerk.clone().append("log", b"b").wait()?, 2);
    assert_eq!(clerk.get("log").wait()?, Some(b"ab".to_vec()));
    assert_eq!(clerk.command(["INCR", "runs"]).wait()?, Value::Integer(1));
    assert_eq!(clerk.command(["GET", "runs"]).wait()?.as_str(), Some("1"));
    let values = Value::Array(vec![Value::Bytes(b"ab".to_vec()), Value::Null]);
    assert_eq!(clerk.command(["MGET", "log", "missing"]).wait()?, values);

    let error = clerk.command(["INCR", "log"]).wait().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Refused, "{}", error.message());
    let error = clerk.command(["MULTI"]).wait().unwrap_err();
    assert_eq!((error.kind(), error.may_be_done()), (ErrorKind::Invalid, false));
    Ok(())
}

fn a_clerk_with_options(servers: &[String]) -> Result<impl Future + Send, Error> {
    let builder: Builder<Clerk> = Clerk::builder(servers).user("shop").password("secret");
    let builder = builder.database(1).certificates("certificates").allow_plain().cluster_id(7);
    let clerk = builder.timeout(Duration::from_secs(5)).connect()?;
    Ok(async move { clerk.get("log").await })
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Tickets {
    owners: Table<u64, String>,
    last: u64,
}

impl Machine for Tickets {
    type Op = String;
    type Reply = u64;

    fn apply(&mut self, owner: &String, _: At) -> u64 {
        self.last += 1;
        self.owners.insert(self.last, owner.clone());
        self.last
    }
}

impl Queryable for Tickets {
    type Query = u64;
    type Answer = Option<String>;

    fn query(&self, ticket: &u64) -> Option<String> {
        self.owners.get(ticket).cloned()
    }
}

fn a_client_calls_a_machine() -> Outcome {
    let cluster = LocalCluster::new(1)?;
    let _: PathBuf = cluster.data(1);
    let builder = cluster.builder(1).serve_calls().serve_queries();
    let server = builder.password("admin").client_password("secret").start(Tickets::default())?;
    assert!(Client::<Tickets>::connect(cluster.peers()).is_err());
    let client = Client::<Tickets>::builder(cluster.peers()).password("secret").connect()?;
    let ticket = client.call("front desk".into()).wait()?;
    assert_eq!(client.clone().query(ticket).wait()?, Some("front desk".into()));
    let _: Vec<usize> = server.wait_for_status(|it| Some(it.missing_voters.clone())).wait()?;
    Ok(server.shutdown().wait()??)
}

fn a_feed_is_rewound(server: &Replica<Tickets>) -> Outcome {
    let feed = server.feed("printer", |tickets| &tickets.owners).announce_leaders();
    Ok(feed.next().wait()?.resume_after(Some(&1)).wait()?)
}

fn a_simulation_starts_upgraded(simulation: Simulation<Tickets>) {
    simulation.start_upgraded().run(0..1);
}

fn a_process_runs_on_sockets<P>(process: P) -> Result<(), runtime::Error>
where
    P: labrpc::Process<Message: labrpc::Wire> + Send + 'static,
{
    let server = runtime::Server::new(0, ["127.0.0.1:7101"], "data").certificates("certificates");
    let node: runtime::Handle<P> = server.start(move |_| process)?;
    node.call(|process, cx| process.on_wakeup(cx))?;
    let _: labrpc::Instant = node.wait_for(Duration::from_secs(1), P::next_wakeup)?;
    node.stopper().stop();
    node.wait()
}
