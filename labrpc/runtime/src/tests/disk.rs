//! How a node uses its disk.

use super::*;
use crate::journal::power_cuts::{Recorded, new_folder};
use labrpc::Rng;
use std::fs;

/// Returns the first of two servers and its options. The test plays the second one, at the returned
/// port.
pub(crate) fn first_of_two(folder: &Path) -> (Node, Options, TcpListener) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let options = options(&[free_addresses(1)[0], listener.local_addr().unwrap()], folder);
    (Node::new(options.clone()).unwrap(), options, listener)
}

/// Introduces itself as the second server, which has the id of the cluster. Returns the refusal.
pub(crate) fn join(options: &Options) -> String {
    say_hello(&hello(&options.servers, 1, Membership::Joined(7)), connect(options.listen))
}

/// Reads a connection to its end, and returns the contents of the frames of one kind.
fn read_frames(mut peer: TcpStream, wanted: Kind) -> Vec<Vec<u8>> {
    let (mut sent, mut frames, mut found) = (Vec::new(), FrameReader::default(), Vec::new());
    peer.read_to_end(&mut sent).unwrap();
    frames.receive(&sent);
    while let Some((kind, content)) = frames.next_frame().unwrap() {
        found.extend((kind == wanted).then(|| content.to_vec()));
    }
    found
}

#[test]
fn messages_and_answers_wait_for_the_sync() {
    let disk = Recorded::new(new_folder(), JournalOptions { segment_bytes: 1 << 16 }, Rng::new(1));
    let (node, options, listener) = first_of_two(disk.path());
    let node = std::thread::spawn(|| node.run(|_| Talker::silent(2), Echo::default()));

    let peer = accept_and_confirm(&listener);
    assert_eq!(join(&options), "");
    let mut client = connect(options.clients);
    client.write_all(b"a").unwrap();
    client.read_exact(&mut [0]).unwrap();
    disk.with_recorder(|recorder| recorder.syncs_left = 0);
    client.write_all(b"b").unwrap();
    let mut answers = Vec::new();
    client.read_to_end(&mut answers).unwrap();
    let messages = read_frames(peer, Kind::Message).len();
    let error = result_of(node).expect("the node stops").unwrap_err().to_string();
    assert!(error.contains("this sync fails"), "{error}");

    assert_eq!(answers, b"");
    assert_eq!(messages, 1, "only the first write was durable");
}

#[test]
fn an_old_copy_is_refused_once_although_the_disk_is_full() {
    let folder = new_folder();
    let (node, options, listener) = first_of_two(folder.path());
    let node = Running::start(node, |_| Talker::silent(2));

    let peer = accept_and_confirm(&listener);
    assert_eq!(join(&options), "");
    let mut client = connect(options.clients);
    // Now the file `cluster` can't be replaced.
    fs::create_dir(folder.path().join("cluster.new")).unwrap();
    for text in ["forgetful", "a", "b"] {
        client.write_all(text.as_bytes()).unwrap();
        client.read_exact(&mut vec![0; text.len()]).unwrap();
    }
    let why = join(&options);
    drop(node);
    assert!(why.contains("has got another directory since"), "{why}");
    let last = read_frames(peer, Kind::Hello).pop().unwrap();
    assert_eq!(Hello::decode(&last).unwrap().folders, [0, 1]);
}

/// A server that is alone gets no messages that would wake it.
#[test]
fn an_idle_node_notices_that_its_disk_has_room_again() {
    let (folder, servers) = (new_folder(), free_addresses(1));
    let options = options(&servers, folder.path());
    drop(Node::new(options.clone()).unwrap());
    let next_segment = folder.path().join("segment-00000002");
    fs::remove_file(&next_segment).unwrap();
    let disk = Recorded::new(folder, options.journal, Rng::new(1));
    disk.leave_free(0);
    let _node = Running::start(Node::new(options.clone()).unwrap(), |_| Talker::silent(1));
    let mut client = connect(options.clients);
    client.write_all(b"a").unwrap();
    client.read_exact(&mut [0]).unwrap();
    // Until then, the node may be busy with the client.
    std::thread::sleep(SECOND / 2);
    disk.leave_free(1 << 20);
    deadline::until(|| next_segment.exists());
}

/// Clients are recognised by random numbers, so a repeated number would stand for an earlier
/// client.
#[test]
fn a_restarted_node_draws_other_random_numbers() {
    let (folder, servers) = (new_folder(), free_addresses(1));
    let draw = || {
        let node = Node::new(options(&servers, folder.path())).unwrap();
        node.stopper().stop();
        let mut drawn = 0;
        let boot = |cx: &mut Context<'_, Message>| {
            drawn = cx.rng.next_u64();
            Talker::silent(1)
        };
        node.run(boot, Echo::default()).unwrap();
        drawn
    };
    // The first start also draws the id of the cluster.
    draw();
    assert_ne!(draw(), draw());
}

#[test]
fn a_server_whose_log_is_missing_does_not_start() {
    let (folder, servers) = (new_folder(), free_addresses(1));
    let start = || Node::new(options(&servers, folder.path())).map(drop);
    start().unwrap();
    for entry in fs::read_dir(folder.path()).unwrap().map(Result::unwrap) {
        if entry.file_name() != "cluster" {
            fs::remove_file(entry.path()).unwrap();
        }
    }
    let error = start().unwrap_err().to_string();
    assert!(error.contains("the log of this server is missing"), "{error}");
}

#[test]
fn a_process_can_send_itself_a_message_while_it_boots() {
    let (folder, (send, done)) = (new_folder(), channel());
    let node = Node::new(options(&free_addresses(1), folder.path())).unwrap();
    let _node = Running::start(node, |cx| {
        cx.send(cx.me, Message(vec![0; LARGE].into()));
        Talker::new(2, Instant::ZERO + 1000 * SECOND, send)
    });
    done.recv_timeout(LIMIT).expect("the message arrives");
}

/// A process that has much to do, such as loading a large state, does it in pieces, one for each
/// wake-up.
#[test]
fn a_process_whose_timer_is_always_due_hears_the_others() {
    let (folder, servers) = (new_folder(), free_addresses(1));
    let options = options(&servers, folder.path());
    let mut busy = Talker::new(1, Instant::ZERO, channel().0);
    busy.pause = Duration::ZERO;
    let _node = Running::start(Node::new(options.clone()).unwrap(), |_| busy);
    let mut client = connect(options.clients);
    client.write_all(b"a").unwrap();
    client.read_exact(&mut [0]).expect("the client is served");
}
