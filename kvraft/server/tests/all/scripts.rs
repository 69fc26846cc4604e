//! Golden scripts: what a client sends, what the store is asked, and what the client gets.
//!
//! `UPDATE_GOLDENFILES=1 cargo test -p kvraft-server` writes the present output into the files; check
//! it before you commit it.

use crate::answers::show;
use crate::server::{Node, Server};
use kvraft_server::store;
use kvraft_server::{NoAnswer, Protocol};
use std::error::Error;
use std::fmt::Write;
use support::scripts;

#[derive(goldenscript::Command)]
enum Command {
    /// Connects a new client to a new server.
    Connect {
        #[arg(key)]
        password: Option<String>,
    },
    /// Sends text. The store does all commands at once.
    Send { text: String },
    /// Sends text. The store doesn't finish the first command yet.
    Begin { text: String },
    /// The store finishes the command that has begun, and does all others.
    Finish,
    /// The command that has begun gets no result: because no majority of the servers answers, or
    /// because its session is "superseded" or "forgotten".
    Lose {
        #[arg(key)]
        why: Option<String>,
    },
}

#[derive(Default)]
struct Runner {
    server: Option<Server>,
    begun: Option<store::Command>,
}

impl goldenscript::Runner for Runner {
    type Command = Command;

    fn run(
        &mut self,
        command: &Command,
        _: &goldenscript::Context,
    ) -> Result<String, Box<dyn Error>> {
        let server = self.server.get_or_insert_with(|| Server::new(None));
        let mut shown = String::new();
        match command {
            Command::Connect { password } => *server = Server::new(password.as_deref()),
            Command::Send { text } => server.client.receive(text.as_bytes()),
            Command::Begin { text } => {
                server.client.receive(text.as_bytes());
                let begun =
                    server.client.next_command(&Node).ok_or("the store is asked nothing")?;
                writeln!(shown, "store: {begun:?}")?;
                if let Some((session, seq)) = server.client.once() {
                    writeln!(shown, "session {session} {seq:?}")?;
                }
                self.begun = Some(begun);
            }
            Command::Finish => {
                let begun = self.begun.take().ok_or("no command has begun")?;
                server.client.finish(Ok(server.store.apply(&begun)));
            }
            Command::Lose { why } => {
                self.begun.take().ok_or("no command has begun")?;
                server.client.finish(Err(match why.as_deref() {
                    Some("superseded") => NoAnswer::Superseded,
                    Some("forgotten") => NoAnswer::Forgotten,
                    _ => NoAnswer::NoMajority,
                }));
            }
        }
        let answers = server.run(|command| {
            let _ = writeln!(shown, "store: {command:?}");
        });
        for answer in show(&answers) {
            writeln!(shown, "{answer}")?;
        }
        if server.client.is_closing() {
            writeln!(shown, "the connection is closed")?;
        }
        Ok(shown)
    }
}

scripts! { Runner, "tests/scripts", every_script_is_run:
    values
    batches
    transactions
    watch
    expiry
    locks
    scan
    connecting
    login
    protocol_errors
    no_answer
    once
}
