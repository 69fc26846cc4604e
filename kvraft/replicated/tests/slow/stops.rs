//! The ways to stop a server, and closures that use their own server.

use crate::cluster::{Cluster, LONG, get};
use crate::flags::Op;
use replicated::Error;
use std::sync::mpsc;

/// Fails if `test` hangs. On the test's own thread, dropping a server that hangs would hang too.
fn finishes(test: fn(&Cluster)) {
    let (done, is_done) = mpsc::channel();
    std::thread::spawn(move || {
        test(&Cluster::new(1));
        done.send(())
    });
    is_done.recv_timeout(LONG).unwrap();
}

#[test]
fn a_status_closure_stops_its_server_after_a_change() {
    finishes(|cluster| {
        let server = cluster.start(1);
        get(server.call(Op::Count));
        let (own, applied) = (server.clone(), server.status().applied);
        let stop = server.wait_for_status(move |it| (it.applied > applied).then(|| own.stop()));
        server.call(Op::Count).detach();
        assert_eq!(get(stop), Ok(()));
        assert_eq!(get(server.wait_for_status(|it| it.ended.clone())), Ok(()));
    });
}

#[test]
fn a_status_closure_stops_its_server_at_once_and_sees_the_end() {
    finishes(|cluster| {
        let server = cluster.start(1);
        let own = server.clone();
        let ended = server.wait_for_status(move |status| {
            own.stop().unwrap();
            status.ended.clone()
        });
        assert_eq!(get(ended), Ok(()));
    });
}

#[test]
fn a_status_closure_sees_a_change_that_came_while_it_ran() {
    finishes(|cluster| {
        let server = cluster.start(1);
        let mut own = Some(server.clone());
        get(server.wait_for_status(move |_| match own.take() {
            Some(own) => {
                get(own.call(Op::Count));
                None
            }
            None => Some(()),
        }));
    });
}

#[test]
fn a_read_stops_its_server() {
    finishes(|cluster| {
        let server = cluster.start(1);
        let own = server.clone();
        assert_eq!(get(server.read(move |_| own.stop())), Ok(()));
        assert_eq!(get(server.wait_for_status(|it| it.ended.clone())), Ok(()));
    });
}

#[test]
fn shutdown_returns_at_once_and_has_its_result_when_the_folder_is_free() {
    finishes(|cluster| {
        let server = cluster.start(1);
        let (entered, has_entered) = mpsc::channel();
        let (release, released) = mpsc::channel::<()>();
        let _blocked = server.read_local(move |_| (entered.send(()), released.recv()));
        has_entered.recv().unwrap();
        let shutdown = server.shutdown();
        assert_eq!(server.read(|_| ()).wait(), Err(Error::Stopped));
        assert_eq!(server.status().ended, None);
        drop(release);
        assert_eq!(get(shutdown), Ok(()));
        assert_eq!(get(cluster.start(1).call(Op::Count)), 1);
    });
}
