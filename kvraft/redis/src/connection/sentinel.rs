//! The command `SENTINEL`. Each server answers from what it knows, so a server that is cut off
//! answers at once, and its client asks the next one.

use super::Connection;
use crate::sentinel::ip_and_port;
use replicated::Member;
use replicated::host::{ClusterView, NodeInfo};
use replicated::resp::{Arguments, Writer};

/// It begins with the words of Redis.
const NO_LEADER: &str = "ERR No such master with that name: this server hears no leader now";

impl Connection {
    /// Returns the cluster for a client that looks for its master, perhaps under a name.
    fn find_master(&self, name: Option<&[u8]>, node: &dyn NodeInfo) -> ClusterView {
        let mut sentinel = self.shared.sentinel.borrow_mut();
        sentinel.is_used = true;
        sentinel.has_named_leader = true;
        if let Some(name) = name {
            sentinel.learn(name);
        }
        node.cluster()
    }

    /// `SENTINEL GET-MASTER-ADDR-BY-NAME name`
    pub(crate) fn master_address(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) {
        match self.find_master(arguments.get(2), node).leader {
            Some(leader) => self.writer.bulks(&ip_and_port(&leader.address)),
            None => self.writer.null_array(),
        }
    }

    /// `SENTINEL MASTER name`
    pub(crate) fn master(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) {
        let cluster = self.find_master(arguments.get(2), node);
        match &cluster.leader {
            Some(leader) => write_master(&arguments[2], leader, &cluster, &mut self.writer),
            None => self.writer.error(NO_LEADER),
        }
    }

    /// `SENTINEL MASTERS`
    pub(crate) fn masters(&mut self, _: Arguments<'_>, node: &dyn NodeInfo) {
        let cluster = self.find_master(None, node);
        let Some(leader) = &cluster.leader else { return self.writer.array(0) };
        let names = &self.shared.sentinel.borrow().names;
        self.writer.array(names.len());
        for name in names {
            write_master(name.as_bytes(), leader, &cluster, &mut self.writer);
        }
    }

    /// `SENTINEL SENTINELS name`
    pub(crate) fn sentinels(&mut self, _: Arguments<'_>, node: &dyn NodeInfo) {
        let cluster = node.cluster();
        let others: Vec<_> = other_voters(&cluster).collect();
        self.writer.array(others.len());
        for server in others {
            let flags = [("flags", "sentinel".into())];
            write_server(server.address.as_bytes(), server, &cluster, &flags, &mut self.writer);
        }
    }
}

fn other_voters(cluster: &ClusterView) -> impl Iterator<Item = &Member> {
    cluster.members.iter().filter(|it| it.is_voter && it.id != cluster.me)
}

fn write_master(name: &[u8], leader: &Member, cluster: &ClusterView, writer: &mut Writer) {
    let voters = cluster.members.iter().filter(|it| it.is_voter).count();
    let fields = [
        ("flags", "master".into()),
        ("role-reported", "master".into()),
        ("num-slaves", "0".into()),
        ("num-other-sentinels", other_voters(cluster).count().to_string()),
        ("quorum", (voters / 2 + 1).to_string()),
    ];
    write_server(name, leader, cluster, &fields, writer);
}

fn write_server(
    name: &[u8],
    server: &Member,
    cluster: &ClusterView,
    fields: &[(&str, String)],
    writer: &mut Writer,
) {
    let [ip, port] = ip_and_port(&server.address);
    let run_id = format!("{:016x}{:024x}", cluster.id, server.id);
    let common = [("ip", ip), ("port", port), ("runid", run_id)];
    writer.map(1 + common.len() + fields.len());
    writer.bulk(b"name");
    writer.bulk(name);
    for (field, value) in common.iter().chain(fields) {
        writer.bulk(field.as_bytes());
        writer.bulk(value.as_bytes());
    }
}
