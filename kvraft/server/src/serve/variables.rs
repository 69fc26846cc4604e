//! The names of the environment variables that stand for options.

use clap::Command;
use std::env;

const PREFIX: &str = "KVRAFT_";

pub(crate) fn name_for(option: &str) -> String {
    format!("{PREFIX}{}", option.replace('-', "_").to_uppercase())
}

/// Refuses a misspelled variable that would leave the store open to all clients.
pub(crate) fn check_no_lost_login(command: &Command) -> Result<(), String> {
    let is_for_login =
        |name: &String| ["PAS", "USER"].iter().any(|it| name.to_uppercase().contains(it));
    match unknown(command).into_iter().find(is_for_login) {
        Some(name) => Err(format!(
            "the variable {name} has no effect, so clients would need no password. Use \
             KVRAFT_PASSWORD, KVRAFT_PASSWORD_FILE or KVRAFT_USERS_FILE, or remove it"
        )),
        None => Ok(()),
    }
}

/// Logs a warning for each variable that looks like an option of `command`, but isn't one.
pub(crate) fn warn_of_unknown(command: &Command) {
    for name in unknown(command) {
        log::warn!("the variable {name} has no effect: see --help for the options");
    }
}

fn unknown(command: &Command) -> Vec<String> {
    let mut found = Vec::new();
    let options = command.get_arguments().filter_map(|it| it.get_long());
    let known: Vec<_> = options.chain(["password"]).map(name_for).collect();
    for (name, _) in env::vars_os() {
        let name = name.to_string_lossy().into_owned();
        // Kubernetes sets such variables for each service whose name begins with 'kvraft'.
        let is_of_service = name.contains("_PORT") || name.contains("_SERVICE_");
        if name.to_uppercase().starts_with(PREFIX) && !known.contains(&name) && !is_of_service {
            found.push(name);
        }
    }
    found
}
