//! The replies to `SENTINEL`. Predis reads their fields by position.

use super::{Sentinel, ip_and_port};
use kvraft_host::{ClusterView, Member};
use kvraft_resp::{Writer, WriterExt};
use labgob::Bytes;

/// A subcommand that asks for the master.
pub enum Question {
    Address,
    Master(Bytes),
    Masters,
}

impl Sentinel {
    /// Names the master. For a client that can't wait until one is chosen, that is the leader, or
    /// else this server.
    pub fn answer(&self, question: &Question, cluster: &ClusterView, writer: &mut Writer) {
        let find = |id| cluster.members.iter().find(|it| it.id == id);
        let master = self.master.and_then(find).or(cluster.leader.as_ref());
        match (question, master.or_else(|| find(cluster.me))) {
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

    /// Lists the other voters, with the kind of port at which the client has asked.
    pub fn list_others(&self, is_at_port: bool, cluster: &ClusterView, writer: &mut Writer) {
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

pub fn other_voters(cluster: &ClusterView) -> impl Iterator<Item = &Member> {
    cluster.members.iter().filter(|it| it.is_voter && it.id != cluster.me)
}

fn write_master(name: &[u8], master: &Member, cluster: &ClusterView, writer: &mut Writer) {
    let voters = cluster.members.iter().filter(|it| it.is_voter).count();
    let fields = [
        ("flags", "master".into()),
        ("role-reported", "master".into()),
        ("num-slaves", "0".into()),
        ("num-other-sentinels", other_voters(cluster).count().to_string()),
        ("quorum", (voters / 2 + 1).to_string()),
    ];
    write_server(name, &master.address, &fields, writer);
}

fn write_server(name: &[u8], address: &str, fields: &[(&str, String)], writer: &mut Writer) {
    let [ip, port] = ip_and_port(address);
    let run_id = sha1_smol::Sha1::from(address).digest().to_string();
    let common = [("ip", ip), ("port", port), ("runid", run_id)];
    writer.map(1 + common.len() + fields.len());
    writer.bulk(b"name");
    writer.bulk(name);
    for (field, value) in common.iter().chain(fields) {
        writer.bulk(field.as_bytes());
        writer.bulk(value.as_bytes());
    }
}
