//! The numbered folders in which the cluster on this machine keeps its servers.

use super::Local;
use crate::cli::output::warn;
use kvraft_host::operator::{MembershipClient, check_ignored};
use kvraft_host::{client_name, host_and_port, server_name};
use runtime::internal::Identity;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

pub(crate) const DEFAULT_DATA: &str = "kvraft-data";
pub(crate) const DEFAULT_PORT: u16 = 7001;

/// Returns the folders of servers, in the order of their numbers.
pub(crate) fn numbered(data: &Path) -> Vec<(usize, Identity)> {
    let read = |it: fs::DirEntry| {
        Some((it.file_name().to_str()?.parse().ok()?, Identity::read(&it.path())?))
    };
    let mut all: Vec<(usize, _)> =
        fs::read_dir(data).into_iter().flatten().flatten().filter_map(read).collect();
    all.sort_by_key(|it| it.0);
    all
}

/// Returns the numbers of the folders whose servers aren't removed, with their addresses, if the
/// cluster's list has changed.
pub(crate) fn changed_list(
    all: &[(usize, Identity)],
    cluster: u64,
) -> Option<Vec<(usize, String)>> {
    let all = || all.iter().filter(|it| it.1.cluster() == cluster && !it.1.standing.is_removed);
    let is_replaced =
        |old: &Identity| all().any(|it| it.1.address() == old.address() && it.1.me > old.me);
    let places =
        all().filter(|it| !is_replaced(&it.1)).map(|it| (it.0, client_name(it.1.address())));
    all().any(|it| it.1.standing.has_list).then(|| places.collect())
}

/// Returns the [changed list](changed_list) if that decides which servers start. Fails if the
/// options or other folders contradict it.
pub(crate) fn list_to_start(arguments: &Local) -> Result<Option<Vec<(usize, String)>>, String> {
    let Local { data, groups, servers, port, .. } = arguments;
    let all = numbered(data);
    let Some((_, first)) = all.first() else { return Ok(None) };
    let Some(list) = changed_list(&all, first.cluster()) else { return Ok(None) };
    let refuse = |why: &str| {
        Err(format!("the cluster in {} has changed its servers, {why}", data.display()))
    };
    if *groups > 1 {
        let has_grown = list.iter().any(|it| it.0 > usize::from(*servers));
        return if has_grown { refuse("so --groups needs another --data") } else { Ok(None) };
    }
    if *port != DEFAULT_PORT && !client_name(&first.founders[0]).ends_with(&format!(":{port}")) {
        return refuse("which keep their ports. Leave out --port, or choose another --data");
    }
    let mut folders = (1..=first.founders.len()).map(|number| data.join(number.to_string()));
    let is_prepared = |it: &PathBuf| {
        Identity::read(it).is_none()
            && fs::read_dir(it).is_ok_and(|mut files| files.next().is_some())
    };
    match folders.find(is_prepared) {
        Some(folder) => refuse(&format!(
            "and {} doesn't belong to it. Restore a backup into a new --data, and replace a server with 'kvraft add'",
            folder.display()
        )),
        None => Ok(Some(list)),
    }
}

/// Fails if the servers in `places` would ignore or split up the data of a cluster.
pub(crate) fn check_data(arguments: &Local, places: &[(usize, String)]) -> Result<(), String> {
    let (data, servers) = (&arguments.data, usize::from(arguments.servers));
    let (all, folder) = (numbered(data), |number: usize| data.join(number.to_string()));
    // The directories of removed servers stay.
    let changed: Vec<_> = all.iter().filter(|it| it.1.standing.has_list).map(|it| it.0).collect();
    let used: Vec<_> = places.iter().map(|it| it.0).chain(changed.clone()).map(folder).collect();
    if let Some(warning) = check_ignored(data, &used)? {
        warn(&format!("kvraft: {warning}"));
    }
    // Takes the size of a group, and the number of all servers.
    let refuse = |size: usize, count: usize| {
        Identity::check(&folder(count + 1)).map_err(|error| error.to_string())?;
        let (data, groups) = (data.display(), count.div_ceil(size));
        Err(format!(
            "the data in {data} needs other options: run 'kvraft --groups {groups} --servers \
             {size} --data {data}', or choose another --data"
        ))
    };
    if let Some((_, first)) = all.first() {
        // The number of groups is free, because a group that has left needn't run.
        let fits = servers == first.founders.len() || !changed.is_empty();
        return if fits { Ok(()) } else { refuse(first.founders.len(), all.len()) };
    }
    let backup_in = |number| fs::read(folder(number).join("restored")).ok();
    let backups: Vec<_> = (1..usize::MAX).map_while(backup_in).collect();
    let count = backups.len();
    if places.iter().any(|it| it.0 > count && backup_in(it.0).is_some()) {
        let gap = folder(count + 1).display().to_string();
        return Err(format!("a later server has a backup, but {gap} has none. Restore it there"));
    }
    // Each group has a backup of its own. A single group can begin with fewer servers.
    let size = backups.iter().filter(|it| **it == backups[0]).count();
    let runs_all = servers == size && places.len() >= count;
    let is_one_group = count == size && arguments.groups == 1 && servers <= size;
    if count == 0 || runs_all || is_one_group { Ok(()) } else { refuse(size, count) }
}

/// Returns whether a server could listen at an address, for clients and for other servers.
pub(crate) fn is_free(address: &str) -> bool {
    TcpListener::bind(address).is_ok()
        && server_name(address).is_ok_and(|it| TcpListener::bind(it).is_ok())
}

/// A cluster, and the place of a server that is to be added.
pub(crate) struct NewServer {
    pub cluster: MembershipClient,
    pub address: String,
    pub folder: PathBuf,
}

/// Returns the cluster in a folder, and an address and a folder for one more server.
pub(crate) fn next_place(data: &Path) -> Result<NewServer, String> {
    let all = numbered(data);
    let servers: Vec<_> = all.iter().map(|it| client_name(it.1.address())).collect();
    let ports = servers.iter().filter_map(|it| Some(host_and_port(it).ok()?.1));
    let ((number, _), port) = all.last().zip(ports.max()).ok_or_else(|| {
        format!(
            "{} has no cluster. Name the --data of the running 'kvraft', or the address and the \
             directory of the new server",
            data.display()
        )
    })?;
    let mut addresses = (port..u16::MAX).skip(1).map(|port| format!("127.0.0.1:{port}"));
    let address = addresses.find(|it| is_free(it)).ok_or("no port is free")?;
    let mut cluster = MembershipClient::new(servers);
    // Another cluster may have taken the ports of this one.
    cluster.cluster = Some(all[0].1.cluster());
    Ok(NewServer { cluster, address, folder: data.join(number.saturating_add(1).to_string()) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serve::Record;

    #[test]
    fn a_changed_cluster_refuses_what_contradicts_it() {
        let data = tempfile::tempdir().unwrap();
        let [restored, added] = ["1", "4"].map(|it| data.path().join(it));
        fs::create_dir(&added).unwrap();
        let founders = (1..4).map(|it| format!("127.0.0.1:1700{it}")).collect();
        Identity::added(1, founders, 3, "127.0.0.1:17004".into()).write(&added).unwrap();
        let start = |groups, port| {
            let (data, record) = (data.path().into(), Record { record: None });
            list_to_start(&Local {
                groups,
                databases: crate::cli::groups::Databases::default(),
                servers: 3,
                port,
                data,
                record,
                allow_weaker_access: false,
            })
        };
        assert_eq!(start(1, 7001), Ok(Some(vec![(4, "127.0.0.1:7004".into())])));
        assert!(start(2, 7001).unwrap_err().contains("--groups"));
        assert!(start(1, 8001).unwrap_err().contains("--port"));
        fs::create_dir(&restored).unwrap();
        fs::write(restored.join("restored"), "").unwrap();
        assert!(start(1, 7001).unwrap_err().contains("doesn't belong"));
    }
}
