//! The numbered folders in which the cluster on this machine keeps its servers.

use replicated::{Admin, client_name, host_and_port, server_name};
use runtime::Identity;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

pub const DEFAULT_DATA: &str = "kvraft-data";

/// Returns the folders of servers, in the order of their numbers.
pub fn numbered(data: &Path) -> Vec<(usize, Identity)> {
    let read = |it: fs::DirEntry| {
        Some((it.file_name().to_str()?.parse().ok()?, Identity::read(&it.path())?))
    };
    let mut all: Vec<(usize, _)> =
        fs::read_dir(data).into_iter().flatten().flatten().filter_map(read).collect();
    all.sort_by_key(|it| it.0);
    all
}

/// Returns the numbers of the folders whose servers aren't removed, with their addresses, if the cluster's list has changed.
pub fn changed_list(data: &Path) -> Option<Vec<(usize, String)>> {
    let mut all = numbered(data);
    let cluster = all.first()?.1.cluster();
    all.retain(|it| it.1.cluster() == cluster && !it.1.standing.is_removed);
    let is_replaced =
        |old: &Identity| all.iter().any(|it| it.1.address() == old.address() && it.1.me > old.me);
    let places =
        all.iter().filter(|it| !is_replaced(&it.1)).map(|it| (it.0, client_name(it.1.address())));
    all.iter().any(|it| it.1.standing.has_list).then(|| places.collect())
}

/// Returns whether a server could listen at an address, for clients and for other servers.
pub fn is_free(address: &str) -> bool {
    TcpListener::bind(address).is_ok()
        && server_name(address).is_ok_and(|it| TcpListener::bind(it).is_ok())
}

/// Returns the cluster in a folder, and an address and a folder for one more server.
pub fn next_place(data: &Path) -> Result<(Admin, String, PathBuf), String> {
    let all = numbered(data);
    let servers: Vec<_> = all.iter().map(|it| client_name(it.1.address())).collect();
    let ports = servers.iter().filter_map(|it| Some(host_and_port(it).ok()?.1));
    let ((number, _), port) = all.last().zip(ports.max()).ok_or_else(|| {
        format!(
            "{} has no cluster. Name the --data of the running 'kvraft', or the address and the folder of the new server",
            data.display()
        )
    })?;
    let mut addresses = (port..u16::MAX).skip(1).map(|port| format!("127.0.0.1:{port}"));
    let address = addresses.find(|it| is_free(it)).ok_or("no port is free")?;
    Ok((
        Admin::new(servers).only_cluster(all[0].1.cluster()),
        address,
        data.join(number.saturating_add(1).to_string()),
    ))
}
