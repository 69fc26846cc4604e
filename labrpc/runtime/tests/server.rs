//! Processes on real sockets and disks, through `Server`.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

#[path = "../../examples/paxos/protocol.rs"]
mod protocol;

use labrpc::{Context, Instant, NodeId, Process};
use protocol::Paxos;
use runtime::{Handle, Remedy, Server};
use std::sync::Mutex;
use std::time::Duration;
use support::ports::Block;
use tempfile::TempDir;

const LONG: Duration = Duration::from_secs(300);

struct Cluster {
    _ports: Block,
    addresses: Vec<String>,
    folder: TempDir,
}

impl Cluster {
    fn new(nodes: u16) -> Self {
        let (ports, first) = Block::reserve(nodes).unwrap();
        let addresses = (first..first + nodes).map(|port| format!("localhost:{port}")).collect();
        Self { _ports: ports, addresses, folder: tempfile::tempdir().unwrap() }
    }

    fn server(&self, me: u16) -> Server {
        Server::new(me, &self.addresses, self.folder.path().join(format!("data/{me}")))
    }

    fn paxos(&self, me: u16) -> Handle<Paxos> {
        self.server(me).start(|cx| Paxos::boot(cx, None)).unwrap()
    }
}

#[test]
fn a_chosen_value_survives_a_restart_and_a_lost_disk_is_refused() {
    let cluster = Cluster::new(3);
    let nodes = [0, 1, 2].map(|me| cluster.paxos(me));
    let values = nodes.each_ref().map(|node| node.wait_for(LONG, Paxos::learned).unwrap());
    assert_eq!(values, [values[0]; 3]);
    drop(nodes);

    // The two other nodes can know this value only from their disks.
    let author = values[0] as u16 - u16::from(b'A');
    let others = [1, 2].map(|it| cluster.paxos((author + it) % 3));
    assert_eq!(others[0].wait_for(LONG, Paxos::learned).unwrap(), values[0]);

    std::fs::remove_dir_all(cluster.folder.path().join(format!("data/{author}"))).unwrap();
    let error = cluster.paxos(author).wait_for(LONG, Paxos::learned).unwrap_err();
    let Some(Remedy::Rejoin(folder)) = error.remedy() else { panic!("{error}") };
    runtime::mark_rejoining(folder).unwrap();
    cluster.paxos(author).wait_for(LONG, Paxos::learned).unwrap();
}

/// Has no timer: it sends its greeting again only when it hears of a loss.
#[derive(Default)]
struct Greeter {
    losses: u32,
    is_greeted: bool,
}

impl Process for Greeter {
    type Message = ();
    fn on_message(&mut self, _: &mut Context<'_, ()>, _: NodeId, (): ()) {
        self.is_greeted = true;
    }
    fn on_lost(&mut self, cx: &mut Context<'_, ()>, peer: NodeId) {
        self.losses += 1;
        cx.send(peer, ());
    }
    fn on_wakeup(&mut self, _: &mut Context<'_, ()>) {}
    fn next_wakeup(&self) -> Option<Instant> {
        None
    }
}

#[test]
fn a_sender_learns_of_the_messages_that_were_dropped_without_a_connection() {
    let cluster = Cluster::new(2);
    let start = |me| cluster.server(me).start(|_| Greeter::default()).unwrap();
    let is_greeted = |it: &Greeter| it.is_greeted.then_some(());
    let (sender, receiver) = (start(0), start(1));
    sender.call(|_, cx| cx.send(NodeId::new(1), ())).unwrap();
    receiver.wait_for(LONG, is_greeted).unwrap();
    let before = sender.call(|it, _| it.losses).unwrap();
    drop(receiver);
    sender.wait_for(LONG, move |it| (it.losses > before).then_some(())).unwrap();
    start(1).wait_for(LONG, is_greeted).unwrap();
}

#[test]
fn a_call_is_durable_when_it_returns() {
    let cluster = Cluster::new(1);
    let node = cluster.server(0).start(|_| ()).unwrap();
    node.call(|(), cx| cx.disk.save_state(b"kept")).unwrap();
    // After a panic, the node syncs nothing more.
    let error = node.call(|(), _| panic!("on purpose")).unwrap_err();
    assert_eq!(error.to_string(), "the node has ended: its process has panicked");
    drop(node);
    let node = cluster.server(0).start(|_| ()).unwrap();
    assert_eq!(node.call(|(), cx| cx.disk.state().to_vec()).unwrap(), b"kept");
    node.stopper().stop();
    node.wait().unwrap();
    assert_eq!(node.call(|(), _| ()).unwrap_err().to_string(), "the node has been stopped");
}

#[cfg(feature = "tls")]
#[test]
fn nodes_with_certificates_find_each_other() {
    let cluster = Cluster::new(2);
    let folder = cluster.folder.path().join("certificates");
    runtime::create_certificates(&folder, &[Vec::new(), Vec::new()]).unwrap();
    let start = |me| cluster.server(me).certificates(&folder).start(|_| ()).unwrap();
    let nodes = [0, 1].map(start);
    assert_eq!(nodes[1].call(|(), cx| cx.me).unwrap(), NodeId::new(1));
}

#[test]
fn errors_name_their_causes() {
    let cluster = Cluster::new(3);
    for (me, addresses, cause) in [
        (0, &["192.0.2.1:7001"][..], "isn't a loopback address"),
        (0, &["7001"], "such as 127.0.0.1:7001"),
        (0, &["0.0.0.0:7001"], "couldn't connect to it"),
        (0, &["127.0.0.1:7001", " 127.0.0.1:7001"], "two nodes have the address"),
        (1, &["127.0.0.1:7001"], "nodes count from 0"),
    ] {
        let error = Server::new(me, addresses, cluster.folder.path()).start(|_| ()).unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
    let error = cluster.paxos(0).wait_for(Duration::from_millis(10), Paxos::learned).unwrap_err();
    assert!(error.to_string().contains("waits until all its nodes"), "{error}");
}

#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
struct Put {
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<u64>,
}

impl labrpc::Wire for Put {}

/// Sends n0 a message that can't be decoded, again and again.
struct Garbler(Instant);

impl Process for Garbler {
    type Message = Put;
    fn on_message(&mut self, _: &mut Context<'_, Put>, _: NodeId, _: Put) {}
    fn on_wakeup(&mut self, cx: &mut Context<'_, Put>) {
        cx.send(NodeId::new(0), Put { value: None });
        self.0 = cx.now + Duration::from_millis(20);
    }
    fn next_wakeup(&self) -> Option<Instant> {
        Some(self.0)
    }
}

struct Warnings(Mutex<Vec<String>>);

impl log::Log for Warnings {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }
    fn log(&self, record: &log::Record<'_>) {
        self.0.lock().unwrap().push(record.args().to_string());
    }
    fn flush(&self) {}
}

#[test]
fn both_nodes_log_why_a_message_cannot_be_decoded() {
    static WARNINGS: Warnings = Warnings(Mutex::new(Vec::new()));
    log::set_logger(&WARNINGS).unwrap();
    log::set_max_level(log::LevelFilter::Warn);
    let cluster = Cluster::new(2);
    let nodes = [0, 1].map(|me| cluster.server(me).start(|cx| Garbler(cx.now)).unwrap());
    let cause = "can't be decoded: unexpected end of the bytes. Server 2 has sent it";
    for side in ["refused a connection", "it refuses"] {
        let is_logged = move |_: &Garbler| {
            let warnings = WARNINGS.0.lock().unwrap();
            warnings.iter().any(|it| it.contains(side) && it.contains(cause)).then_some(())
        };
        nodes[0].wait_for(LONG, is_logged).unwrap();
    }
}
