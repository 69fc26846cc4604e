//! A node that takes steps while its thread syncs.

use super::disk::{first_of_two, join};
use super::*;
use crate::journal::power_cuts::new_folder;
use crate::{Frontend, Journal, Output, Status};
use labrpc::{Persister, Process};
use std::path::PathBuf;
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex};

type Gate = Arc<Mutex<Receiver<()>>>;

/// The folders whose sync threads need a permit for each sync.
static GATES: Mutex<Vec<(PathBuf, Gate)>> = Mutex::new(Vec::new());

/// Returns the sender of the permits for a folder. Without it, all syncs pass.
fn close_gate(folder: &Path) -> Sender<()> {
    let (permits, gate) = channel();
    GATES.lock().unwrap().push((folder.into(), Arc::new(Mutex::new(gate))));
    permits
}

pub(crate) fn wait_at_gate(file: &Path) {
    let gate = GATES.lock().unwrap().iter().find(|it| file.starts_with(&it.0)).cloned();
    if let Some((_, gate)) = gate
        && std::thread::current().name() == Some("sync")
    {
        let _ = gate.lock().unwrap().recv_timeout(LIMIT);
    }
}

/// Tells the other server of each sync. Messages that begin with `!` may leave at once.
#[derive(Default)]
struct Reporter {
    has_heard: bool,
}

fn send(cx: &mut Context<'_, Message>, text: &str) {
    cx.send(NodeId::new(1), Message(text.into()));
}

impl Process for Reporter {
    type Message = Message;

    fn on_message(&mut self, _: &mut Context<'_, Message>, _: NodeId, _: Message) {
        self.has_heard = true;
    }

    fn on_wakeup(&mut self, _: &mut Context<'_, Message>) {}

    fn next_wakeup(&self) -> Option<Instant> {
        None
    }

    fn steps_during_sync(&self) -> bool {
        true
    }

    fn may_leave(&self, message: &Message, _: &dyn Persister) -> bool {
        message.0.starts_with(b"!")
    }

    fn on_synced(&mut self, cx: &mut Context<'_, Message>) {
        send(cx, &format!("!durable below {}", cx.disk.durable_end().unwrap()));
    }
}

/// Sends each byte of its one client to the other server, and back to the client. For a digit, it
/// first appends a record.
#[derive(Default)]
struct Commands {
    received: Vec<u8>,
    answers: Vec<u8>,
    /// The step after the other server's first message lasts until this channel closes.
    long_step: Option<Receiver<()>>,
}

impl Frontend<Reporter> for Commands {
    /// Any message shows that the other server is an old copy.
    fn forgetful(&self, reporter: &Reporter) -> Option<u16> {
        reporter.has_heard.then_some(1)
    }

    fn open(&mut self, _: usize) {}

    fn receive(&mut self, _: usize, bytes: &[u8]) {
        self.received.extend(bytes);
    }

    fn wants_input(&self, _: usize) -> bool {
        true
    }

    fn is_stranger(&self, _: usize) -> bool {
        false
    }

    fn is_answered(&self, _: usize) -> bool {
        true
    }

    fn close(&mut self, _: usize) {}

    fn advance(&mut self, reporter: &mut Reporter, cx: &mut Context<'_, Message>, _: &Status) {
        if let Some(end) = self.long_step.take_if(|_| reporter.has_heard) {
            let _ = end.recv();
        }
        for byte in self.received.drain(..) {
            if byte.is_ascii_digit() {
                cx.disk.append(cx.disk.log().end, &[byte]);
            }
            send(cx, &char::from(byte).to_string());
            self.answers.push(byte);
        }
    }

    fn next_output(&mut self) -> Option<Output<'_>> {
        let bytes = &mut self.answers;
        (!bytes.is_empty()).then_some(Output { client: 0, bytes, close: false, has_more: false })
    }

    fn too_many_clients(&self) -> &'static [u8] {
        b"full"
    }

    fn is_idle(&self) -> bool {
        true
    }

    fn steps_during_sync(&self) -> bool {
        true
    }
}

/// Returns the content of the next frame of a kind.
fn next_frame(peer: &mut TcpStream, frames: &mut FrameReader, wanted: Kind) -> Vec<u8> {
    // A lost frame must fail the test soon.
    peer.set_read_timeout(Some(60 * SECOND)).unwrap();
    loop {
        match frames.next_frame().unwrap() {
            Some((kind, content)) if kind == wanted => return content.to_vec(),
            Some(_) => {}
            None => {
                let mut byte = [0];
                peer.read_exact(&mut byte).unwrap();
                frames.receive(&byte);
            }
        }
    }
}

#[test]
fn messages_wait_for_their_own_batch_and_answers_for_none() {
    let folder = new_folder();
    let (node, options, listener) = first_of_two(folder.path());
    let (permits, stopper) = (close_gate(folder.path()), node.stopper());
    let node = std::thread::spawn(|| node.run(|_| Reporter::default(), Commands::default()));
    let (mut peer, mut frames) = (accept_and_confirm(&listener), FrameReader::default());
    assert_eq!(join(&options), "");
    let mut client = connect(options.clients);
    let mut command = |byte: u8| {
        client.write_all(&[byte]).unwrap();
        client.read_exact(&mut [0]).unwrap();
    };
    let mut next_message = || {
        let Message(text) =
            labgob::decode(&next_frame(&mut peer, &mut frames, Kind::Message)).unwrap();
        String::from_utf8(text.to_vec()).unwrap()
    };

    (*b"1a2b!").into_iter().for_each(&mut command);
    assert_eq!(next_message(), "!");
    permits.send(()).unwrap();
    assert_eq!([(); 3].map(|()| next_message()), ["1", "a", "!durable below 2"]);
    (*b"3!").into_iter().for_each(&mut command);
    assert_eq!(next_message(), "!");
    permits.send(()).unwrap();
    assert_eq!([(); 3].map(|()| next_message()), ["2", "b", "!durable below 3"]);

    // A node that stops syncs both of its batches.
    command(b'4');
    stopper.stop();
    drop(permits);
    result_of(node).expect("the node stops").unwrap();
    assert_eq!(Journal::open(folder.path(), options.journal).unwrap().log(), 1..5);
}

#[test]
fn an_old_copy_is_refused_before_a_long_step() {
    let folder = new_folder();
    let (node, options, listener) = first_of_two(folder.path());
    let stopper = node.stopper();
    let (end_of_step, long_step) = channel();
    let commands = Commands { long_step: Some(long_step), ..Commands::default() };
    let node = std::thread::spawn(|| node.run(|_| Reporter::default(), commands));
    let (mut peer, mut frames) = (accept_and_confirm(&listener), FrameReader::default());
    let mut to_node = connect(options.listen);
    assert_eq!(say_hello(&hello(&options.servers, 1, Membership::Joined(7)), &mut to_node), "");
    // An answer shows that the process runs.
    let mut client = connect(options.clients);
    client.write_all(b"a").unwrap();
    client.read_exact(&mut [0]).unwrap();

    let mut frame = Vec::new();
    write_frame(Kind::Message, &mut frame, |to| labgob::encode_into(&Message("old".into()), to));
    to_node.write_all(&frame).unwrap();
    let folders = loop {
        let hello = Hello::decode(&next_frame(&mut peer, &mut frames, Kind::Hello)).unwrap();
        if hello.folders.contains(&1) {
            break hello.folders;
        }
    };
    assert_eq!(folders, [0, 1]);

    drop(end_of_step);
    stopper.stop();
    result_of(node).expect("the node stops").unwrap();
}
