//! Runs a server if its argument is 1, 2 or 3, and a client if it has no argument.

use replicated::{At, Client, Machine, Queryable, Replica};
use serde::{Deserialize, Serialize};

const SERVERS: [&str; 3] = ["127.0.0.1:7101", "127.0.0.1:7102", "127.0.0.1:7103"];

/// The owner of each ticket.
#[derive(Default, Serialize, Deserialize)]
struct Tickets(Vec<String>);

impl Machine for Tickets {
    type Op = String;
    type Reply = usize;

    fn apply(&mut self, owner: &String, _: At) -> usize {
        self.0.push(owner.clone());
        self.0.len() - 1
    }
}

impl Queryable for Tickets {
    type Query = usize;
    type Answer = Option<String>;

    fn query(&self, ticket: &usize) -> Option<String> {
        self.0.get(*ticket).cloned()
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    if let Some(id) = std::env::args().nth(1) {
        let builder = Replica::builder(id.parse()?, SERVERS).serve_calls().serve_queries();
        let server = builder.data(format!("tickets-{id}")).start(Tickets::default())?;
        server.wait_for_status(|it| it.ended.clone()).wait()??;
    } else {
        let tickets = Client::<Tickets>::connect(SERVERS)?;
        let ticket = tickets.call("front desk".into()).wait()?;
        println!("ticket {ticket} belongs to {:?}", tickets.query(ticket).wait()?);
    }
    Ok(())
}
