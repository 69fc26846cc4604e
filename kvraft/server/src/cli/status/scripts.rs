//! Tells a server that runs a long script from one that hangs.

use crate::admin::client::{Client, Failure, NO_REPLY, State, parse_info};
use crate::cli::client::Servers;

const BUSY: &str = "busy: ";

pub(crate) const ADVICE: &str = "the leader runs a long command, so all its clients wait. Send SCRIPT \
    KILL to any server if it has a script, or wait for --max-run-time. It then changes nothing";

/// Asks servers for their states. The failure of a server in a long script names that script.
pub(crate) fn states(servers: &Servers) -> Result<Vec<State>, String> {
    let mut states = servers.states()?;
    for (server, answer) in &mut states {
        if answer.as_ref().is_err_and(|it| it.text() == NO_REPLY)
            && let Some(script) = long_script(servers, server)
        {
            *answer = Err(Failure::Refusal(format!("{BUSY}{}", script.escape_debug())));
        }
    }
    Ok(states)
}

fn long_script(servers: &Servers, server: &str) -> Option<String> {
    let password = servers.access.password().ok()?;
    let certificates = servers.access.certificates.as_deref();
    let mut client = Client::connect(server, certificates, password.as_deref()).ok()?;
    parse_info(&client.command(&["INFO", "script"]).ok()??).remove("long_script")
}

/// Returns whether a server runs a long script.
pub(crate) fn is_busy((_, answer): &State) -> bool {
    answer.as_ref().is_err_and(|it| it.text().starts_with(BUSY))
}
