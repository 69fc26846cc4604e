//! What clients need to reach the servers: the cluster's authority, and a password.

use std::path::PathBuf;
use std::{env, fs, io};

/// The environment variable with the password for clients.
const VARIABLE: &str = "KVRAFT_PASSWORD";

/// The arguments about certificates and passwords. There is none for the password itself, because
/// other users of the machine can see the arguments of a program.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct Access {
    /// Use TLS, with the certificates in this directory. `kvraft certificates` makes them
    #[arg(long, value_name = "DIR")]
    pub certificates: Option<PathBuf>,
    /// File with the password for clients. It can also be in the variable `KVRAFT_PASSWORD`
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
}

impl Access {
    /// Returns the password for clients, if there is one.
    ///
    /// # Errors
    /// If it can't be read, or is empty.
    pub fn password(&self) -> Result<Option<String>, String> {
        let (password, source) = match &self.password_file {
            Some(file) => {
                let text = fs::read_to_string(file).map_err(|error| {
                    let advice = match error.kind() {
                        io::ErrorKind::InvalidData => ". Save it as UTF-8",
                        _ => "",
                    };
                    format!("can't read {}: {error}{advice}", file.display())
                })?;
                // Editors add a line break at the end.
                (text.trim_end_matches(['\r', '\n']).to_string(), file.display().to_string())
            }
            None => match env::var(VARIABLE) {
                Ok(password) => (password, VARIABLE.to_string()),
                Err(env::VarError::NotPresent) => return Ok(None),
                Err(env::VarError::NotUnicode(_)) => {
                    return Err(format!("the password in {VARIABLE} is not valid UTF-8"));
                }
            },
        };
        if password.is_empty() {
            return Err(format!("the password in {source} is empty"));
        }
        let is_odd = |it: char| it.is_whitespace() || ['"', '\'', '\u{feff}'].contains(&it);
        let ends = password.chars().next().into_iter().chain(password.chars().next_back());
        if let Some(odd) = ends.into_iter().find(|it| is_odd(*it)) {
            log::warn!(
                "the password in {source} begins or ends with {odd:?}. Clients must send that too"
            );
        }
        Ok(Some(password))
    }
}
