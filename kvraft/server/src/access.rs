//! What clients need to reach the servers: the cluster's authority, and a password.

use crate::spelling::{decode, warn_of_odd_password};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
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
    /// Returns the password for clients, if there is one. If the file is a pipe, only the first
    /// call in a process reads it.
    ///
    /// # Errors
    /// If it can't be read, or is empty.
    pub fn password(&self) -> Result<Option<String>, String> {
        let (password, source) = match &self.password_file {
            Some(file) => {
                let name = file.display();
                let bytes =
                    read_repeatably(file).map_err(|error| format!("can't read {name}: {error}"))?;
                // In UTF-8, a byte order mark is a part of the password, which clients may send.
                let text = String::from_utf8(bytes.clone()).ok().or_else(|| decode(&bytes));
                let text = text.ok_or_else(|| format!("can't read {name}. Save it as UTF-8"))?;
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
        warn_of_odd_password(&password, &format!("the password in {source}"));
        Ok(Some(password))
    }
}

/// Reads a file. A pipe gives its contents only once, so these are kept for later calls.
fn read_repeatably(file: &Path) -> io::Result<Vec<u8>> {
    static PIPES: Mutex<BTreeMap<PathBuf, Vec<u8>>> = Mutex::new(BTreeMap::new());
    if file.is_file() {
        return fs::read(file);
    }
    let mut pipes = PIPES.lock().unwrap_or_else(PoisonError::into_inner);
    if !pipes.contains_key(file) {
        pipes.insert(file.into(), fs::read(file)?);
    }
    Ok(pipes[file].clone())
}
