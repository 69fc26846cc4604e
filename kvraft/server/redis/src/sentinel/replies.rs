//! The replies to `SENTINEL`. Predis reads their fields by position.

use super::{Sentinel, ip_and_port};
use kvraft_host::resp::Writer;
use kvraft_host::{ClusterView, Member};
use labgob::Bytes;
use std::fmt::Write;

/// A subcommand that asks for the master.
pub(crate) enum Question {
    Address,
    Master(Bytes),
    Masters,
}

impl Sentinel {
    /// For a client that can't wait until a master is chosen, returns the leader, or else this
    /// server.
    fn master_in<'a>(&self, cluster: &'a ClusterView) -> Option<&'a Member> {
        let find = |id| cluster.members.iter().find(|it| it.id == id);
        let master = self.master.and_then(find).or(cluster.leader.as_ref());
        master.or_else(|| find(cluster.me))
    }

    /// Names the master.
    pub(crate) fn answer(&self, question: &Question, cluster: &ClusterView, writer: &mut Writer) {
        match (question, self.master_in(cluster)) {
            (Question::Address, Some(master)) => writer.bulks(&ip_and_port(&master.address)),
            (Question::Master(name), Some(master)) => write_master(name, master, cluster, writer),
            (Question::Masters, Some(master)) => {
                writer.array(self.names.len());
                for name in &self.names {
                    write_master(name.as_bytes(), master, cluster, writer);
                }
            }
            // After this code, libraries ask the next Sentinel.
            (_, None) => writer.error("IDONTKNOW this server knows no master: ask another one"),
        }
    }

    /// Returns the section of `INFO` that lists the masters.
    pub(crate) fn info(&self, cluster: &ClusterView) -> String {
        let mut text = format!("# Sentinel\r\nsentinel_masters:{}\r\n", self.names.len());
        let Some(master) = self.master_in(cluster) else { return text };
        let address = ip_and_port(&master.address).join(":");
        let status = if cluster.leader.is_some() { "ok" } else { "sdown" };
        let sentinels = other_voters(cluster).count() + 1;
        for (number, name) in self.names.iter().enumerate() {
            let _ = write!(
                text,
                "master{number}:name={name},status={status},address={address},slaves=0,\
                 sentinels={sentinels}\r\n"
            );
        }
        text
    }

    /// Says whether a majority is up. A leader shows that, even if not all servers report to it.
    pub(crate) fn check_quorum(&self, cluster: &ClusterView, writer: &mut Writer) {
        if cluster.leader.is_none() {
            return writer.error("NOQUORUM this server hears no leader: see 'kvraft status'");
        }
        let usable = self.alive.len().max(quorum(cluster));
        writer.status(&format!(
            "OK {usable} usable Sentinels. Quorum and failover authorization can be reached"
        ));
    }

    /// Returns the id under which the other servers [list](Self::list_others) this one.
    pub(crate) fn own_id(&self, is_at_port: bool, cluster: &ClusterView) -> String {
        let me = cluster.members.iter().find(|it| it.id == cluster.me);
        let address = me.map_or("", |it| &it.address);
        match (address.rsplit_once(':'), self.own_port) {
            (Some((host, _)), Some(port)) if is_at_port => run_id(&format!("{host}:{port}")),
            _ => run_id(address),
        }
    }

    /// Lists the other voters, with the kind of port at which the client has asked.
    pub(crate) fn list_others(&self, is_at_port: bool, cluster: &ClusterView, writer: &mut Writer) {
        let mut addresses = Vec::new();
        for Member { id, address, .. } in other_voters(cluster) {
            if !is_at_port {
                addresses.push(address.clone());
            } else if let Some(Some(port)) = self.ports.get(id)
                && let Some((host, _)) = address.rsplit_once(':')
            {
                addresses.push(format!("{host}:{port}"));
            }
        }
        writer.array(addresses.len());
        for address in addresses {
            write_server(address.as_bytes(), &address, &[("flags", "sentinel".into())], writer);
        }
    }
}

pub(crate) fn other_voters(cluster: &ClusterView) -> impl Iterator<Item = &Member> {
    cluster.members.iter().filter(|it| it.is_voter && it.id != cluster.me)
}

fn quorum(cluster: &ClusterView) -> usize {
    cluster.members.iter().filter(|it| it.is_voter).count() / 2 + 1
}

fn run_id(address: &str) -> String {
    sha1_smol::Sha1::from(address).digest().to_string()
}

fn write_master(name: &[u8], master: &Member, cluster: &ClusterView, writer: &mut Writer) {
    let fields = [
        ("flags", "master".into()),
        ("role-reported", "master".into()),
        ("num-slaves", "0".into()),
        ("num-other-sentinels", other_voters(cluster).count().to_string()),
        ("quorum", quorum(cluster).to_string()),
    ];
    write_server(name, &master.address, &fields, writer);
}

fn write_server(name: &[u8], address: &str, fields: &[(&str, String)], writer: &mut Writer) {
    let [ip, port] = ip_and_port(address);
    let common = [("ip", ip), ("port", port), ("runid", run_id(address))];
    writer.map(1 + common.len() + fields.len());
    writer.bulk(b"name");
    writer.bulk(name);
    for (field, value) in common.iter().chain(fields) {
        writer.bulk(field.as_bytes());
        writer.bulk(value.as_bytes());
    }
}
