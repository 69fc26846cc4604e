//! Tries forbidden things in the sandbox. A process can't leave the sandbox, so this test program
//! starts itself again for each attempt.
#![cfg(target_os = "linux")]

use judge::sandbox;
use std::fs;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Output};
use std::thread;
use support::deadline;

/// The environment variable that tells the child process what to try.
const ATTEMPT: &str = "SANDBOX_TEST_ATTEMPT";

/// The attempts, and whether the sandbox allows each of them.
const ATTEMPTS: [(&str, bool); 9] = [
    ("compute", true),
    ("panic", true),
    ("read a file", false),
    ("write a file", false),
    ("list a folder", false),
    ("start a process", false),
    ("start a thread", false),
    ("listen on TCP", false),
    ("open a UDP socket", false),
];

#[allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "this is what is tested")]
fn attempt(what: &str) {
    match what {
        "compute" => {
            let squares: std::collections::HashMap<u64, u64> =
                (0..100_000).map(|it| (it, it * it)).collect();
            assert_eq!(squares[&300], 90_000);
        }
        "panic" => {
            let caught = std::panic::catch_unwind(|| assert_eq!(1, 2, "a panic"));
            assert!(caught.is_err());
        }
        "read a file" => drop(fs::read("/etc/hostname")),
        "write a file" => drop(fs::write("/tmp/outside-of-the-sandbox", "")),
        "list a folder" => drop(fs::read_dir("/")),
        "start a process" => drop(Command::new("true").spawn()),
        "start a thread" => thread::spawn(|| ()).join().unwrap(),
        "listen on TCP" => drop(std::net::TcpListener::bind("127.0.0.1:0")),
        "open a UDP socket" => drop(std::net::UdpSocket::bind("127.0.0.1:0")),
        other => panic!("unknown attempt: {other}"),
    }
}

fn in_child_process(what: &str) -> Output {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", "child", "--ignored", "--test-threads=1", "--nocapture"]);
    deadline::output(command.env_clear().env(ATTEMPT, what))
}

#[test]
#[ignore = "another test runs it in child processes"]
fn child() {
    let Ok(what) = std::env::var(ATTEMPT) else { return };
    assert_eq!(sandbox::for_run(false), [""; 0]);
    attempt(&what);
    println!("{what}: done");
}

#[test]
fn a_run_can_only_compute() {
    /// The signal for a forbidden system call.
    const SIGSYS: i32 = 31;
    for (what, is_allowed) in ATTEMPTS {
        let output = in_child_process(what);
        let is_done = String::from_utf8_lossy(&output.stdout).contains(&format!("{what}: done"));
        assert_eq!(is_done, is_allowed, "{what}: {output:?}");
        let signal = (!is_allowed).then_some(SIGSYS);
        assert_eq!(output.status.signal(), signal, "{what}: {output:?}");
    }
}

#[test]
fn a_build_can_only_use_its_folders() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    for name in ["sources", "own", "secret"] {
        fs::create_dir(path(name)).unwrap();
        fs::write(path(name).join("file"), name).unwrap();
    }
    let is_denied = |error: io::Error| error.kind() == io::ErrorKind::PermissionDenied;
    thread::scope(|scope| {
        scope.spawn(|| {
            assert_eq!(sandbox::for_build(&[&path("sources")], &[&path("own")]), [""; 0]);
            assert_eq!(fs::read_to_string(path("sources/file")).unwrap(), "sources");
            assert!(fs::write(path("sources/file"), "").is_err_and(is_denied));
            fs::write(path("own/file"), "new").unwrap();
            assert!(fs::read(path("secret/file")).is_err_and(is_denied));
            assert!(fs::read_dir(folder.path()).is_err_and(is_denied));
        });
    });
    // Only the thread that called `for_build` is restricted.
    assert_eq!(fs::read_to_string(path("secret/file")).unwrap(), "secret");
}
