//! A ledger that may grow, with a feed, a long read and a backup: `ledger DIRECTORY`.

#![allow(unreachable_pub, reason = "nothing depends on this program")]
#![allow(clippy::disallowed_methods, reason = "the program around a machine may have threads")]

mod ledger;

use ledger::{BANK, Ledger, Op, Transfer};
use replicated::{Batch, Replica};
use std::error::Error;
use std::io::{self, Write};
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

/// Sends the journal to an outside system. Fails with `Stopped` when the server has ended.
fn deliver(server: &Replica<Ledger>) -> Result<(), replicated::Error> {
    let feed = server.feed("warehouse", |ledger| &ledger.journal).announce_leaders();
    loop {
        let batch = feed.next().wait()?;
        if send_to_warehouse(&batch).is_ok() {
            // After an error, this leader or the next one gets the rows again.
            let _ = batch.done().wait();
        } else {
            thread::sleep(Duration::from_secs(1));
        }
    }
}

fn send_to_warehouse(batch: &Batch<Ledger, u64, Transfer>) -> io::Result<()> {
    for (key, transfer) in batch.iter() {
        writeln!(io::stdout(), "token {}, line {key}: {transfer:?}", batch.fencing_token())?;
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    let directory = PathBuf::from(std::env::args().nth(1).ok_or("usage: ledger DIRECTORY")?);
    let builder = Replica::builder(1, ["127.0.0.1:7001"]).data(directory.join("data"));
    let server = builder.start(Ledger::default())?;
    let for_feed = server.clone();
    let feed = thread::spawn(move || deliver(&for_feed));

    for (account, owner) in [(BANK, "bank"), (1, "shop")] {
        // The accounts exist from the second run on.
        let _ = server.call(Op::Open { account, owner: owner.into() }).wait()?;
    }
    let transfer = Transfer { from: BANK, to: 1, amount: 70, memo: "loan".into() };
    let reply = server.call(Op::Transfer(transfer)).wait()?;
    println!("the transfer: {reply:?}");

    let view = server.view().wait()?;
    let turnover: u64 = view.journal.values().map(|it| u64::from(it.amount)).sum();
    println!("{} transfers have moved {turnover}", view.journal.len());

    let file = directory.join(format!("{}.backup", view.journal.len()));
    let index = server.backup(&file).wait()?;
    println!("{} has the log up to entry {index}", file.display());

    server.stop()?;
    match feed.join().map_err(|_| "the feed has panicked")? {
        Ok(()) | Err(replicated::Error::Stopped) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
