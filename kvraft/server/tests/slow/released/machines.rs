//! The data directories and backups of programs that embed the library.

#[path = "../../../../../tests/released/programs/orders.rs"]
#[allow(warnings, clippy::all, clippy::pedantic, reason = "it is written as users write")]
mod orders;
#[path = "../../../../../tests/released/programs/outbox.rs"]
#[allow(warnings, clippy::all, clippy::pedantic, reason = "it is written as users write")]
mod outbox;
#[path = "../../../../../tests/released/programs/shelf.rs"]
#[allow(warnings, clippy::all, clippy::pedantic, reason = "it is written as users write")]
mod shelf;

use support::deadline;
use support::ports::free_port;

/// Unpacks the data of one server. Its old port may be in use, so it gets this one.
fn unpack(archive: &str, port: u16) -> tempfile::TempDir {
    let folder = super::unpack(archive);
    let file = folder.path().join("data/cluster");
    let cluster = std::fs::read_to_string(&file).unwrap();
    std::fs::write(file, cluster.replace(":31448", &format!(":{}", port + 10_000))).unwrap();
    folder
}

#[test]
fn a_machine_with_its_folder() {
    let port = free_port();
    let folder = unpack("machine-0.4.0.tar.xz", port);
    deadline::run(move || {
        let address = format!("127.0.0.1:{port}");
        shelf::the_folder_and_the_backup_open(folder.path(), &address);
        shelf::a_loan_ends_and_a_new_backup_opens(folder.path(), &address);
    });
}

#[test]
fn a_machine_with_a_table_and_a_feed() {
    let port = free_port();
    let folder = unpack("tables-0.5.0.tar.xz", port);
    deadline::run(move || {
        orders::the_folder_and_the_backup_open(folder.path(), &format!("127.0.0.1:{port}"));
    });
}

#[test]
fn a_machine_with_skipped_rows_and_request_ids() {
    let port = free_port();
    let folder = unpack("feeds-0.9.0.tar.xz", port);
    deadline::run(move || {
        outbox::the_folder_and_the_backup_open(folder.path(), &format!("127.0.0.1:{port}"));
    });
}
