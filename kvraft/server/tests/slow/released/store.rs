//! A killed server of 0.7.0, with its configuration and a directory of `kvraft backup --keep`.

use super::{STORE_SAMPLE, reserve, start_restored, unpack};
use crate::groups::expect_soon;
use crate::machine::{Client, start, stop, succeeds, wait_for};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Child;
use support::ports::free_port;

const SAMPLE: &str = "store-0.7.0.tar.xz";
const PORT: u16 = STORE_SAMPLE.start;

/// Starts the sample's server, and waits until it leads.
fn start_sample(folder: &Path) -> Child {
    let before = format!("cd '{}'", folder.display());
    let more = ["--config=server.toml", "--log-limit=131072"];
    let server = start(&folder.join("data"), &before, 1, &format!("127.0.0.1:{PORT}"), &more);
    let log = || fs::read_to_string(folder.join("data/log")).unwrap();
    assert!(wait_for(60, || log().contains("server 1 leads")), "{}", log());
    server
}

/// Returns the backups, the oldest first.
fn backups(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder.join("backups")).unwrap();
    let mut files: Vec<_> = entries.map(|it| it.unwrap().path()).collect();
    files.retain(|file| file.extension().is_some_and(|it| it == "backup"));
    files.sort();
    files
}

/// Checks the keys that are `saved` in the snapshot, or `logged` after it.
fn check_keys(client: &mut Client, place: &str) {
    assert_eq!(client.ask(&format!("PFCOUNT {place}:sparse")), "4");
    assert_eq!(client.ask(&format!("PFCOUNT {place}:dense")), "2523");
    assert_eq!(client.ask(&format!("EXISTS {place}:expired")), "0");
    for key in ["dense", "lock"] {
        let seconds: i64 = client.ask(&format!("TTL {place}:{key}")).parse().unwrap();
        assert!((999_000..=1_000_000).contains(&seconds), "{place}:{key} has {seconds} s");
    }
}

#[test]
fn log_entries_and_spellings() {
    let (folder, _lock) = (unpack(SAMPLE), reserve(STORE_SAMPLE));
    let server = start_sample(folder.path());
    expect_soon(PORT + 1, "SENTINEL GET-MASTER-ADDR-BY-NAME shop", &format!("127.0.0.1 {PORT}"));
    let mut client = Client::new(PORT);
    assert_eq!(client.ask("AUTH 'only for tests'"), "OK");
    assert_eq!(client.ask("CONFIG GET maxmemory"), "maxmemory 4000000000");
    check_keys(&mut client, "saved");
    check_keys(&mut client, "logged");

    let retry = fs::read_to_string(folder.path().join("last-write")).unwrap();
    client.expect(&[("GET runs", "1"), (&retry, "1"), ("GET runs", "1")]);

    client.expect(&[("AUTH shop 'also only for tests'", "OK"), ("SELECT 1", "OK")]);
    for page in 25..35 {
        assert_eq!(client.ask(&format!("GET page:{page}")), format!("{page:0900}"));
    }
    client.expect(&[
        ("DBSIZE", "10"),
        ("FLUSHDB", "NOPERM"),
        (&format!("SET page:35 {}", "x".repeat(900)), "OK"),
        ("DBSIZE", "10"),
    ]);
    stop(server);
}

#[test]
fn a_series_of_backups_continues() {
    let (folder, _lock) = (unpack(SAMPLE), reserve(STORE_SAMPLE));
    let server = start_sample(folder.path());
    let [spared, before_flush, latest] = backups(folder.path()).try_into().unwrap();
    let path = folder.path().display();
    let options = format!("--keep 1 --password-file {path}/password");
    succeeds(&format!("backup {path}/backups 127.0.0.1:{PORT} {options}"), "");
    stop(server);

    // The flushed database was tiny, so only the catalog shows that it has shrunk.
    let renamed = before_flush.with_extension("before-shrink.backup");
    let left = backups(folder.path());
    assert!(left.contains(&spared) && left.contains(&renamed), "{left:?}");
    assert!(left.len() == 3 && !left.contains(&latest), "{left:?}");
}

#[test]
fn a_backup_from_before_a_flush() {
    let (folder, port) = (unpack(SAMPLE), free_port());
    let servers = start_restored(&backups(folder.path())[0], &[port]);
    expect_soon(port, "GET saved:lock", "owner");
    let mut client = Client::new(port);
    check_keys(&mut client, "saved");
    client.expect(&[("SELECT 3", "OK"), ("MGET a b c", "1 2 3")]);
    servers.into_iter().for_each(stop);
}
