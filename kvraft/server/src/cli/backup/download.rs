//! Copies the snapshot of a server into a backup, and begins again if that server fails.

use crate::admin::client::{Client, Failure, Info, advise, has_groups, number};
use crate::cli::admin::retry;
use kvraft_engine::OfflineState;
use kvraft_host::operator::backup::BackupWriter;
use kvraft_host::operator::client::ClientError;
use kvraft_store::{Store, large};
use runtime::internal::began_after_0_4;
use std::fs::File;
use std::io::{self, BufWriter, Seek, SeekFrom};
use std::time::Duration;

/// Why an attempt has ended.
pub(crate) enum Stop {
    /// Another attempt may succeed, later or at another server.
    Wait(String),
    Fail(String),
}

impl Stop {
    pub(crate) fn at(mut self, server: &str) -> Self {
        let (Self::Wait(why) | Self::Fail(why)) = &mut self;
        *why = format!("{server}: {why}");
        self
    }
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Self::Fail(error.to_string())
    }
}

impl From<ClientError> for Stop {
    fn from(error: ClientError) -> Self {
        if error.is_refusal() {
            return Self::Fail(advise(&error));
        }
        Self::Wait(Failure::of(error).into())
    }
}

/// Repeats an attempt to append to a file, without what earlier attempts have written.
pub(crate) fn repeat<T>(
    file: &mut File,
    timeout: Duration,
    mut attempt: impl FnMut(&mut File) -> Result<T, Stop>,
) -> io::Result<T> {
    let (start, mut retry) = (file.stream_position()?, retry(timeout));
    let mut furthest = start;
    loop {
        let why = match attempt(file) {
            Ok(value) => return Ok(value),
            Err(Stop::Fail(why)) => return Err(io::Error::other(why)),
            Err(Stop::Wait(why)) => why,
        };
        // A download can take longer than the timeout.
        if file.stream_position()? > furthest {
            furthest = file.stream_position()?;
            retry.on_progress();
        }
        file.set_len(start)?;
        file.seek(SeekFrom::Start(start))?;
        retry.wait(&why).map_err(io::Error::other)?;
    }
}

/// Appends the saved state to a file. Returns false if the server no longer has all parts.
pub(crate) fn write(file: &mut File, client: &mut Client, info: &Info) -> Result<bool, Stop> {
    let field =
        |key| number(info, key).ok_or_else(|| io::Error::other(format!("no {key} in INFO")));
    let mut file = BackupWriter::new(BufWriter::new(file), field("snapshot_index")?)?;
    let id = field("snapshot_id")?.to_string();
    let mut must_add_databases = has_databases_by_id(client, info)?;
    let mut parts = Vec::new();
    for part in 0..field("snapshot_parts")? {
        let command = ["SNAPSHOTPART", &id, &part.to_string(), "GROUP"];
        let Some(part) = client.command(&command[..3 + usize::from(has_groups(info))])? else {
            return Ok(false);
        };
        parts.push(part);
        if must_add_databases {
            let edit = Store::first_part_with_databases;
            let edited = OfflineState::<Store>::edit_first_part(&parts, large::LEVEL, edit);
            let Some(edited) = edited.map_err(io::Error::other)? else { continue };
            parts = vec![edited];
            must_add_databases = false;
        }
        parts.drain(..).try_for_each(|part| file.add(&part))?;
    }
    if !parts.is_empty() {
        return Err(Stop::Fail("the end of the snapshot is missing".into()));
    }
    file.finish()?.into_inner().map_err(io::IntoInnerError::into_error)?;
    Ok(true)
}

/// Returns whether the id of its cluster gives a store the databases above 0. A restored cluster
/// gets a new id, so the state in the backup must say it. With groups, the plan does.
fn has_databases_by_id(client: &mut Client, info: &Info) -> Result<bool, Stop> {
    let is_store = info.contains_key("collections");
    if !is_store || has_groups(info) {
        return Ok(false);
    }
    // `INFO` has only a part of the id.
    let members = client.command(&["MEMBERS"])?.unwrap_or_default();
    let members = String::from_utf8_lossy(&members);
    let id = members.split_whitespace().nth(1).and_then(|it| u64::from_str_radix(it, 16).ok());
    id.map(began_after_0_4).ok_or_else(|| Stop::Fail("the server doesn't name its cluster".into()))
}
