//! The queue and the store inside a program, and the parts of a server that a program can use alone. Written for 0.3.0.

use super::queue::{Answer as Reply, Op, Queue};
use kvraft::rsm::Stamp;
use kvraft::store::{Command, Expires, Response};
use kvraft_server::access::Access;
use kvraft_server::connection::{NodeInfo, REDIS_VERSION};
use kvraft_server::metrics::Published;
use kvraft_server::resp::{Arguments, Parsed, Parser, ProtocolError, Writer, parse_integer};
use kvraft_server::serve::{Serve, host_and_port, prepare_to_rejoin};
use kvraft_server::{
    Answer, BackupWriter, CallError, Connection, Figures, GatewayFrontend, Inspector, Protocol,
    RedisFrontend, Running, Server, ServerMessage, Shared, groups_in_backup, restore,
};
use std::path::Path;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

fn add(job: &str) -> Op {
    Op::Add { job: job.into(), at: Stamp::default() }
}

/// Waits for an answer as an asynchronous function does.
fn block_on(answer: Answer<Reply>) -> Result<Reply, CallError> {
    let mut future = pin!(async { answer.await });
    loop {
        match future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => return result,
            Poll::Pending => std::thread::sleep(Duration::from_millis(1)),
        }
    }
}

/// Calls the queue, lets `backup` save it to a file, and starts another cluster from that.
pub fn a_queue_is_called_and_restored(folder: &Path, address: &str, backup: impl Fn(&Path)) {
    let options = Serve::new(1, &[address], folder.join("old"));
    let server: Running<Queue> = Running::start(&options, Queue::default()).unwrap();
    while server.call(Op::Count) == Err(CallError::NotDone) {}
    assert_eq!(server.begin(add("first")).wait(), Ok(Reply::Count(1)));
    let second = server.begin(add("second")).wait_for(Duration::from_secs(60));
    assert_eq!(second, Some(Ok(Reply::Count(2))));
    let file = folder.join("backup");
    backup(&file);
    assert!(server.is_running());
    server.stop().unwrap();
    let error: Box<dyn std::error::Error> = server.call(Op::Take).unwrap_err().into();
    assert_eq!(error.to_string(), CallError::Stopped.to_string());

    assert_eq!(groups_in_backup(&file), Ok(Vec::new()));
    restore(&file, &folder.join("new"), Queue::default()).unwrap();
    let options = Serve::new(1, &[address], folder.join("new"));
    let connect = || Inspector::new(&Shared::new(None, 0));
    let server = Running::start_with(&options, Queue::default(), connect).unwrap();
    while server.call(Op::Count) == Err(CallError::NotDone) {}
    assert_eq!(block_on(server.begin(Op::Take)), Ok(Reply::Job(Some("first".into()))));
}

pub fn a_key_of_the_store_expires(folder: &Path, address: &str) {
    let store = Running::start_store(&Serve::new(1, &[address], folder)).unwrap();
    while store.call(Command::Count) == Err(CallError::NotDone) {}
    let (key, value, stamp) = ("k".into(), "v".into(), Stamp::default());
    let expires = Expires::In(Duration::from_secs(1000));
    let set = Command::SetFor { key, value, only_if: None, returns_old: false, expires, stamp };
    assert_eq!(store.call(set), Ok(Response::Stored));
    let left = store.call(Command::TimeLeft { key: "k".into(), stamp });
    assert!(matches!(left, Ok(Response::Integer(900_000..=1_000_000))), "{left:?}");
}

struct Node;

impl NodeInfo for Node {
    fn info(&self, _: Option<&str>) -> String {
        format!("redis_version:{REDIS_VERSION}")
    }

    fn writes(&self) -> Option<u64> {
        Some(0)
    }
}

/// Returns the sum of the numbers in a command.
fn sum(arguments: Arguments<'_>) -> i64 {
    arguments.from(1).filter_map(parse_integer).sum()
}

pub fn parts_work_alone(folder: &Path) {
    let (mut parser, mut writer) = (Parser::default(), Writer::default());
    parser.receive(b"SUM 1 2\r\n*x\r\n");
    let Ok(Parsed::Command(arguments)) = parser.peek(true, 1000) else { panic!("it is complete") };
    assert_eq!(arguments.size(), 5 + 3 * kvraft::store::OVERHEAD);
    writer.integer(sum(arguments));
    assert_eq!(writer.output, b":3\r\n");
    parser.consume();
    let error: ProtocolError = parser.peek(true, 1000).err().unwrap();
    assert_eq!(error.to_string(), "Protocol error: invalid multibulk length");

    let shared = Shared::new(None, 0);
    let mut client = Connection::new(&shared);
    client.receive(b"INFO\r\n");
    let node: &dyn kvraft_server::NodeInfo = &Node;
    assert_eq!(client.next_command(node), None);
    assert_eq!(client.output(), b"$19\r\nredis_version:7.2.0\r\n");

    let mut figures = Figures::new(7001, Published::default());
    figures.servers.push(format!("db1:{}", figures.port));
    assert_eq!(host_and_port(&figures.servers[0]), Ok(("db1", 7001)));
    let frontend = GatewayFrontend::new(move || Connection::new(&shared), figures);
    let _: RedisFrontend = frontend.with_recording();
    let _: (Option<Server>, Option<ServerMessage<Queue>>) = (None, None);

    let mut file: BackupWriter<Vec<u8>> = BackupWriter::new(Vec::new(), 7).unwrap();
    file.add(b"part").unwrap();
    assert!(file.finish().unwrap().starts_with(b"kvraft backup 1\n"));

    let password_file = folder.join("password");
    std::fs::write(&password_file, "secret\n").unwrap();
    let access = Access { certificates: None, password_file: Some(password_file) };
    assert_eq!(access.password(), Ok(Some("secret".into())));
    prepare_to_rejoin(&folder.join("rejoins")).unwrap();
}
