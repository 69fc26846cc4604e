//! Programs that users of released versions have written for real servers. If one doesn't compile
//! or fails, see `tests/released/README.md`.

#![expect(clippy::disallowed_types, reason = "the servers are real")]

#[path = "../../../../tests/released/programs/calls.rs"]
#[allow(warnings, clippy::all, clippy::pedantic, reason = "users wrote it")]
mod calls;
#[path = "../../../../tests/released/programs/clients.rs"]
#[allow(warnings, clippy::all, clippy::pedantic, reason = "users wrote it")]
mod clients;
#[path = "../../../../tests/released/programs/node.rs"]
#[allow(warnings, clippy::all, clippy::pedantic, reason = "users wrote it")]
mod node;
#[path = "../../../../tests/released/programs/orders.rs"]
#[allow(warnings, clippy::all, clippy::pedantic, reason = "users wrote it")]
mod orders;
#[path = "../../../../tests/released/programs/overload.rs"]
#[allow(warnings, clippy::all, clippy::pedantic, reason = "users wrote it")]
mod overload;
#[path = "../../../../tests/released/programs/queue.rs"]
#[allow(warnings, clippy::all, clippy::pedantic, reason = "users wrote it")]
mod queue;
#[path = "../../../../tests/released/programs/queue_embedded.rs"]
#[allow(warnings, clippy::all, clippy::pedantic, reason = "users wrote it")]
mod queue_embedded;
#[path = "../../../../tests/released/programs/queue_server.rs"]
#[allow(warnings, clippy::all, clippy::pedantic, reason = "users wrote it")]
mod queue_server;
#[path = "../../../../tests/released/programs/shelf.rs"]
#[allow(warnings, clippy::all, clippy::pedantic, reason = "users wrote it")]
mod shelf;
#[path = "../../../../tests/released/programs/store_admin.rs"]
#[allow(warnings, clippy::all, clippy::pedantic, reason = "users wrote it")]
mod store_admin;

use std::env;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use support::ports::free_port;
use support::servers::{connect, stop};
use support::{Promise, deadline};

/// The variable with the arguments of the server, one per line.
const ARGUMENTS: &str = "QUEUE_ARGUMENTS";

/// Runs a server.
#[test]
#[ignore = "another test runs it in child processes"]
fn child() {
    let Ok(arguments) = env::var(ARGUMENTS) else { return };
    queue_server::serve(arguments.lines().map(Into::into)).unwrap();
}

#[test]
fn services_on_real_servers() {
    let _promise = Promise("services and protocols of users run on real servers");
    let folder = tempfile::tempdir().unwrap();
    let port = free_port();
    let data = folder.path().display();
    let arguments =
        format!("queue\n--stop-with-input\n--id=1\n--peers=127.0.0.1:{port}\n--data={data}");
    let mut server = Command::new(env::current_exe().unwrap())
        .args(["--exact", "programs_of_users_must_compile::child", "--ignored", "--quiet"])
        .env(ARGUMENTS, arguments)
        .env("RUST_LOG", "error")
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let connect = || TcpStream::connect(("127.0.0.1", port));
    deadline::until(|| {
        assert!(server.try_wait().unwrap().is_none(), "the server has ended");
        connect().is_ok()
    });
    let mut client = BufReader::new(deadline::socket(connect().unwrap()));
    let mut ask = |request: &str| {
        writeln!(client.get_mut(), "{request}").unwrap();
        let mut answer = String::new();
        client.read_line(&mut answer).unwrap();
        answer.trim_end().to_string()
    };
    deadline::until(|| ask("count") == "0"); // It answers when it leads.
    assert_eq!(["ADD first", "add second", "TAKE"].map(&mut ask), ["1", "2", "first"]);
    assert_eq!(ask("jump"), "error: try: add JOB");
    stop(server);
}

#[test]
fn processes_on_real_nodes() {
    let _promise = Promise("processes and frontends of users run on real nodes");
    let folder = tempfile::tempdir().unwrap();
    deadline::run(move || node::a_node_keeps_its_number(folder.path(), free_port()));
}

/// Runs the program `kvraft`, which must end with this status and print this text.
fn kvraft(arguments: &[&str], status: i32, part: &str) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kvraft"));
    let output = deadline::output(command.args(arguments).env_remove("KVRAFT_PASSWORD"));
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.code() == Some(status) && text.contains(part), "{text}");
}

/// Saves the state of a service of which the program `kvraft` knows nothing.
fn back_up(address: &str, file: &Path) {
    let [file, folder] = [file, &file.with_extension("new")].map(|it| it.display().to_string());
    kvraft(&["status", address], 0, " leader ");
    kvraft(&["backup", &file, address], 0, "MB");
    kvraft(&["restore", &file, &folder], 1, "of another service");
}

#[test]
fn a_service_can_be_backed_up() {
    let _promise = Promise("a program calls its service, and restores it from a backup");
    let folder = tempfile::tempdir().unwrap();
    let address = format!("127.0.0.1:{}", free_port());
    deadline::run(move || {
        let backup = |file: &Path| back_up(&address, file);
        queue_embedded::a_queue_is_called_and_restored(folder.path(), &address, backup);
    });
}

#[test]
fn the_store_in_a_program() {
    let _promise = Promise("a program calls the store that runs in it");
    let folder = tempfile::tempdir().unwrap();
    let address = format!("127.0.0.1:{}", free_port());
    deadline::run(move || queue_embedded::a_key_of_the_store_expires(folder.path(), &address));
}

#[test]
fn groups_in_a_program() {
    let _promise = Promise("a `StoreAdmin` changes the groups, and keeps its kinds of errors");
    let folder = tempfile::tempdir().unwrap();
    let [first, second] = [free_port(), free_port()].map(|port| format!("127.0.0.1:{port}"));
    deadline::run(move || {
        store_admin::a_group_joins_and_leaves(folder.path(), &first, &second).unwrap();
    });
}

#[test]
fn a_slow_machine_in_the_simulator() {
    let _promise = Promise("a `Machine` can be tested with a slow `apply`, and with bursts");
    overload::bursts_are_refused_in_part();
}

/// Starts a store with one server. Also returns its address.
fn start_store(folder: &Path) -> (Child, String) {
    let port = free_port();
    let address = format!("127.0.0.1:{port}");
    let server = Command::new(env!("CARGO_BIN_EXE_kvraft"))
        .args(["serve", "--stop-with-input", "--log-limit=65536", "--id=1", "--peers", &address])
        .arg("--data")
        .arg(folder)
        .env_remove("KVRAFT_PASSWORD")
        .env("RUST_LOG", "error")
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    connect(port);
    (server, address)
}

#[test]
fn a_clerk_of_the_store() {
    let _promise = Promise("a `Clerk` keeps its replies and its kinds of errors");
    let folder = tempfile::tempdir().unwrap();
    let (server, address) = start_store(folder.path());
    deadline::run(move || clients::a_clerk_calls_the_store(&address).unwrap());
    stop(server);
}

#[test]
#[cfg(unix)]
fn calls_to_a_frozen_server() {
    let _promise = Promise("a call can be resumed after a timeout or a cancellation");
    let folder = tempfile::tempdir().unwrap();
    let (server, address) = start_store(folder.path());
    let id = server.id();
    let signal = move |name: &str| {
        let output =
            deadline::output(Command::new("sh").args(["-c", &format!("kill -{name} {id}")]));
        assert!(output.status.success(), "{output:?}");
    };
    deadline::run(move || {
        calls::resumed_writes_happen_once(&address, || signal("STOP"), || signal("CONT")).unwrap();
    });
    stop(server);
}

/// Unpacks the data of one server. Its old port may be in use, so it gets this one.
#[cfg(unix)]
fn unpack(archive: &str, port: u16) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released/data");
    let mut tar = Command::new("tar");
    tar.arg("-xf").arg(data.join(archive)).arg("-C").arg(folder.path());
    let output = deadline::output(&mut tar);
    assert!(output.status.success(), "{output:?}");

    let file = folder.path().join("data/cluster");
    let cluster = std::fs::read_to_string(&file).unwrap();
    std::fs::write(file, cluster.replace(":31448", &format!(":{}", port + 10_000))).unwrap();
    folder
}

#[test]
#[cfg(unix)]
fn a_machine_with_its_folder() {
    let _promise = Promise("a `Machine` compiles, and opens the folder and the backup of 0.4.0");
    let port = free_port();
    let folder = unpack("machine-0.4.0.tar.xz", port);
    deadline::run(move || {
        let address = format!("127.0.0.1:{port}");
        shelf::the_folder_and_the_backup_open(folder.path(), &address);
        shelf::a_loan_ends_and_a_new_backup_opens(folder.path(), &address);
    });
}

#[test]
#[cfg(unix)]
fn a_machine_with_a_table_and_a_feed() {
    let _promise = Promise("tables, cursors and fencing tokens of 0.5.0 are kept");
    let port = free_port();
    let folder = unpack("tables-0.5.0.tar.xz", port);
    deadline::run(move || {
        orders::the_folder_and_the_backup_open(folder.path(), &format!("127.0.0.1:{port}"));
    });
}

#[test]
fn parts_of_a_server() {
    let _promise = Promise("the public items of `kvraft_server` keep their paths");
    deadline::run(|| queue_embedded::parts_work_alone(tempfile::tempdir().unwrap().path()));
}
