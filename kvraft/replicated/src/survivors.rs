//! Makes a backup from the folders of stopped servers.

use crate::backup::BackupWriter;
use crate::prepared::MACHINE;
use crate::replica::builder::JOURNAL;
use kvraft::rsm::{Service, Survivor};
use labrpc::NodeId;
use raft::{Consensus, Members};
use runtime::{Identity, Journal};
use std::io::Write;
use std::path::Path;

/// Writes the state after the latest log in these folders. Returns whether they are a majority, so that no answered write is missing.
pub fn save_survivors<S: Service>(
    file: impl Write,
    folders: &[impl AsRef<Path>],
    service: S,
    is_machine: bool,
) -> Result<bool, String> {
    let mut all = Vec::new();
    for folder in folders.iter().map(AsRef::as_ref) {
        let (identity, survivor) =
            open(folder, is_machine).map_err(|why| format!("{}: {why}", folder.display()))?;
        all.push((folder, identity, survivor));
    }
    if let Some((other, ..)) = all.iter().find(|it| it.1.cluster() != all[0].1.cluster()) {
        return Err(format!(
            "{} and {} belong to different clusters",
            all[0].0.display(),
            other.display()
        ));
    }
    let is_whole = |it: &Survivor<_>| Consensus::view(&it.raft).is_some_and(raft::View::may_vote);
    let whole: Vec<_> = all
        .iter()
        .filter(|it| is_whole(&it.2) && !all.iter().any(|other| it.1.is_outdated(&other.1)))
        .map(|it| NodeId::new(it.1.me))
        .collect();
    let last = |it: &Survivor<_>| Consensus::status(&it.raft).last;
    let latest = all
        .into_iter()
        .filter(|it| last(&it.2).index.get() > 0)
        .max_by_key(|it| (last(&it.2).term, last(&it.2).index));
    let (folder, identity, mut survivor) = latest.ok_or("none of these folders has any data")?;
    let state = survivor.state(service).map_err(|why| format!("{}: {why}", folder.display()))?;
    if state.fixed_addresses().is_some() {
        // Slots may have moved since, and two groups would serve them.
        return Err(format!(
            "{} is of a group, which can't be saved without the others. Restore a backup of the whole store",
            folder.display()
        ));
    }
    let up_to = last(&survivor).index;
    let write = || {
        let mut writer = BackupWriter::new(file, up_to.get())?;
        survivor.parts(state).try_for_each(|part| writer.add(&part))?;
        writer.finish()?.flush()
    };
    write().map_err(|error| error.to_string())?;
    let first =
        Members::first(&(0..identity.founders.len() as u16).map(NodeId::new).collect::<Vec<_>>());
    Ok(survivor.raft.members(up_to).unwrap_or(&first).is_majority(&|id| whole.contains(&id)))
}

fn open(folder: &Path, is_machine: bool) -> Result<(Identity, Survivor<Journal>), String> {
    let identity = Identity::read(folder).filter(|_| Journal::exists(folder));
    let identity =
        identity.ok_or("it isn't the data folder of a server, or this user can't read it")?;
    match (folder.join(MACHINE).exists(), is_machine) {
        (true, false) => {
            return Err(
                "it is of a `replicated::Machine`: use `replicated::backup_folders` in its program"
                    .into(),
            );
        }
        (false, true) => return Err("it isn't of a `replicated::Machine`".into()),
        _ => {}
    }
    let journal = Journal::open(folder, JOURNAL).map_err(|error| error.to_string())?;
    let survivor = Survivor::new(NodeId::new(identity.me), journal);
    Ok((identity, survivor))
}
