//! `kvraft backup` saves the state of a cluster to a file, and `kvraft restore` starts a new
//! cluster from that file. `kvraft rejoin` prepares a folder for a server that has lost its own.

use crate::client::{Client, Info, Servers, number};
use crate::output::{print_line, warn};
use crate::status::{is_outdated, role};
use kvraft::store::Store;
use kvraft_server::BackupWriter;
use kvraft_server::serve::prepare_to_rejoin;
use runtime::{fill_new_folder, rename_durably};
use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, IsTerminal};
use std::path::{Path, PathBuf};
use std::time::Duration;

const NO_LEADER: &str = "these servers know no leader that answers, so the backup could lack the \
    latest writes. See 'kvraft status', and try again";

/// The time between two checks of a server, and how many without any progress are an error.
const WAIT: Duration = Duration::from_millis(50);
const MAX_WAITS: u32 = 2400;

/// After this time, a leader without a majority has stepped down.
const STEPS_DOWN: Duration = Duration::from_secs(2);

#[derive(clap::Args)]
pub struct Backup {
    /// The file to write. It must not exist
    file: PathBuf,
    #[command(flatten)]
    servers: Servers,
}

#[derive(clap::Args)]
pub struct Restore {
    /// The backup
    file: PathBuf,
    /// A new or empty folder for the data of each server, such as kvraft-data/1 kvraft-data/2 kvraft-data/3
    #[arg(value_name = "FOLDER", required = true)]
    folders: Vec<PathBuf>,
}

#[derive(clap::Args)]
pub struct Rejoin {
    /// A new or empty folder for its data
    folder: PathBuf,
}

pub fn backup(arguments: &Backup) -> Result<(), String> {
    let file = &arguments.file;
    if file.exists() {
        return Err(format!("{} exists: choose another file", file.display()));
    }
    let (mut client, server, commit) = choose_server(&arguments.servers)?;
    let unfinished = with_suffix(file);
    if io::stderr().is_terminal() {
        warn(&format!("{server} saves its state, which takes half a minute for a gigabyte"));
    }
    let mut last_id = None;
    let result = loop {
        let info = wait_for_state(&mut client, commit).map_err(|why| format!("{server}: {why}"))?;
        let id = info.get("snapshot_id").cloned();
        match write(&unfinished, &mut client, &info) {
            Ok(None) if id == last_id => {
                break Err(io::Error::other(format!("{server} can't read its state: see its log")));
            }
            Ok(None) => last_id = id, // Perhaps the server has saved a later state meanwhile.
            Ok(Some(bytes)) => break Ok(bytes),
            Err(error) => break Err(error),
        }
    };
    let result = result.and_then(|bytes| rename_durably(&unfinished, file).map(|()| bytes));
    let bytes = result.map_err(|error| {
        let _ = fs::remove_file(&unfinished);
        format!("the backup {} is not finished: {error}", file.display())
    })?;
    print_line!("{}: {:.1} MB", file.display(), bytes.div_ceil(100_000) as f64 / 10.0)
}

fn with_suffix(path: &Path) -> PathBuf {
    // Without a slash at the end.
    let mut unfinished = path.components().collect::<PathBuf>().into_os_string();
    unfinished.push(".unfinished");
    unfinished.into()
}

/// Chooses the server that saves its state, if possible not the leader. Also returns the last log
/// entry that the state must cover, so that it has all acknowledged writes.
fn choose_server(servers: &Servers) -> Result<(Client, String, u64), String> {
    let (mut answers, mut commit) = (Vec::new(), None);
    for (server, answer) in servers.ask()? {
        match answer {
            Ok((info, mut client)) => {
                commit = commit.max(acknowledged(&info, &mut client));
                answers.push((server, info, client));
            }
            Err(why) => warn(&format!("{server}: {why}")),
        }
    }
    if commit.is_none()
        && let Some((info, mut client)) =
            answers.iter().find_map(|(_, info, _)| servers.ask_leader(info).ok())
    {
        commit = acknowledged(&info, &mut client);
        answers.push(("the leader".into(), info, client));
    }
    let infos: Vec<Info> = answers.iter().map(|(_, info, _)| info.clone()).collect();
    answers.retain(|(_, info, _)| {
        !matches!(role(info), "stopped" | "rejoins")
            && !infos.iter().any(|other| is_outdated(info, other))
    });
    let chosen = answers
        .into_iter()
        .max_by_key(|(_, info, _)| (role(info) != "leader", number(info, "applied_index")));
    let ((server, _, client), commit) = chosen.zip(commit).ok_or(NO_LEADER)?;
    Ok((client, server, commit))
}

/// Returns the commit index, which covers all acknowledged writes, if this server leads. `info` is
/// its latest answer to `INFO`.
fn acknowledged(info: &Info, client: &mut Client) -> Option<u64> {
    if role(info) != "leader" {
        return None;
    }
    let still_leads =
        |after: &Info| role(after) == "leader" && after.get("term") == info.get("term");
    // A deposed leader passes the read to the new leader. If this server leads in the same term before
    // and after the read, it has done the read itself, so a majority has confirmed that it leads.
    match client.command(&["DBSIZE"]) {
        Ok(_) => {}
        // It may be another service, of which this program knows no read. But a leader that hears from no majority steps
        // down within a second. All acknowledged writes are in the log of this one.
        Err(error) if error.kind() == ErrorKind::Other => {
            #[expect(clippy::disallowed_methods, reason = "this program waits for another")]
            std::thread::sleep(STEPS_DOWN);
            return client.info().ok().filter(still_leads).and_then(|_| number(info, "last_index"));
        }
        Err(_) => return None,
    }
    let after = client.info().ok()?;
    still_leads(&after).then(|| number(&after, "commit_index"))?
}

/// Waits until the server has saved a state that covers the entry `commit`.
fn wait_for_state(client: &mut Client, commit: u64) -> Result<Info, String> {
    let (mut progress, mut waits) = (None, 0);
    loop {
        let info = client.info()?;
        let [saved, applied] = ["snapshot_index", "applied_index"].map(|key| number(&info, key));
        if saved.is_some_and(|saved| saved >= commit) {
            return Ok(info);
        }
        if applied.is_some_and(|applied| applied >= commit)
            && let Err(error) = client.command(&["BGSAVE"])
            // The server refuses while it saves a state. Then the loop tries again.
            && error.kind() != ErrorKind::Other
        {
            return Err(error.to_string());
        }
        let now = Some((applied, number(&info, "disk_bytes")));
        waits = if progress == now { waits + 1 } else { 0 };
        progress = now;
        if waits == MAX_WAITS {
            return Err("it has made no progress for two minutes: see 'kvraft status'".into());
        }
        #[expect(clippy::disallowed_methods, reason = "this program waits for another")]
        std::thread::sleep(WAIT);
    }
}

/// Creates a file that other users can't read.
fn create_secret(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true).create(true).truncate(true).open(path)
}

/// Writes the saved state to a file, and returns the size of the file. Returns `None` if the server
/// no longer has all parts.
fn write(path: &Path, client: &mut Client, info: &Info) -> io::Result<Option<u64>> {
    let field =
        |key| number(info, key).ok_or_else(|| io::Error::other(format!("no {key} in INFO")));
    let file = BufWriter::new(create_secret(path)?);
    let mut file = BackupWriter::new(file, field("snapshot_index")?)?;
    let id = field("snapshot_id")?.to_string();
    for part in 0..field("snapshot_parts")? {
        let Some(part) = client.command(&["SNAPSHOTPART", &id, &part.to_string()])? else {
            return Ok(None);
        };
        file.add(&part)?;
    }
    let file = file.finish()?.into_inner().map_err(io::IntoInnerError::into_error)?;
    file.sync_all()?;
    Ok(Some(file.metadata()?.len()))
}

pub fn restore(arguments: &Restore) -> Result<(), String> {
    let file = &arguments.file;
    for folder in &arguments.folders {
        kvraft_server::restore(file, folder, Store::default())?;
        print_line!("{}: restored", folder.display())?;
    }
    print_line!("Restore the same file for all servers of the new cluster, then start them.")
}

pub fn rejoin(Rejoin { folder }: &Rejoin) -> Result<(), String> {
    fill_new_folder(folder, prepare_to_rejoin)
        .map_err(|error| format!("can't prepare {}: {error}", folder.display()))?;
    print_line!(
        "Start the server with this folder while all others run. Its old folder is useless from then on."
    )
}
