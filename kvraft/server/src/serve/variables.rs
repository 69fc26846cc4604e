//! The names of the environment variables that stand for options.

use clap::Command;
use std::env;

const PREFIX: &str = "KVRAFT_";

pub(crate) fn name_for(option: &str) -> String {
    format!("{PREFIX}{}", option.replace('-', "_").to_uppercase())
}

/// Refuses a variable without an effect that would leave the store open to all clients.
pub(crate) fn check_no_lost_login(command: &Command) -> Result<(), String> {
    // A configuration file can name a password file or a users file.
    let is_for_login = |name: &String| {
        let name = name.to_uppercase();
        name.contains("PAS") || name.contains("USER") || name == "KVRAFT_CONFIG"
    };
    let Some(name) = unknown(command).into_iter().find(is_for_login) else { return Ok(()) };
    let right: Vec<_> = known(command).into_iter().filter(is_for_login).collect();
    Err(format!(
        "the variable {name} has no effect, so clients might need no password. Use {}, or \
         remove it",
        right.join(" or ")
    ))
}

/// Logs a warning for each variable that looks like an option of `command`, but isn't one.
pub(crate) fn warn_of_unknown(command: &Command) {
    for name in unknown(command) {
        log::warn!("the variable {name} has no effect: see --help for the options");
    }
}

fn known(command: &Command) -> Vec<String> {
    let options = command.get_arguments().filter_map(|it| it.get_long());
    options.chain(["password"]).map(name_for).collect()
}

/// Returns the variables that are set and look like options of `command`, but aren't.
pub(crate) fn unknown(command: &Command) -> Vec<String> {
    let (mut found, known) = (Vec::new(), known(command));
    for (name, _) in env::vars_os().filter(|(_, value)| !value.is_empty()) {
        let name = name.to_string_lossy().into_owned();
        // Kubernetes sets such variables for each service whose name begins with 'kvraft'.
        let is_of_service = name.contains("_PORT") || name.contains("_SERVICE_");
        if name.to_uppercase().starts_with(PREFIX) && !known.contains(&name) && !is_of_service {
            found.push(name);
        }
    }
    found
}
