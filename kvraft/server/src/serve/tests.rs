//! Tests of the options.

use super::*;
use clap::Parser;

fn options(more: &str, checks_password: bool) -> Result<runtime::Options, String> {
    let arguments = format!("kvraft --id 1 {more}");
    let arguments = Serve::parse_from(arguments.split(' '));
    let found = arguments
        .options(checks_password, None)?
        .for_runtime(checks_password, advice::WORDING.warning);
    found.map(|(options, _)| options).map_err(|error| advice::explain(&error))
}

#[test]
fn lists_sizes_and_ids_can_be_written_in_several_ways() {
    let expected =
        "--id 2 --peers db1.lan:7001,db2.lan:7001 --max-data 4000000 --log-limit 1048576";
    let parse = |text: &str| {
        let arguments = ["kvraft"].into_iter().chain(text.split(' '));
        let Serve { id, peers, max_data, log_limit, .. } = Serve::try_parse_from(arguments)?;
        let peers = words(&peers);
        Ok::<_, clap::Error>((position(&id.unwrap(), &peers), peers, max_data, log_limit))
    };
    let expected = parse(expected).unwrap();
    assert_eq!(expected.0, Ok(1));
    for text in [
        "--id db2 --peers db1.lan:7001, db2.lan:7001 --max-data 4MB --log-limit 1MiB",
        "--id db2.lan --peers db1.lan:7001 db2.lan:7001, --max-data 4_000_000 --log-limit 1Mi",
        "--id 2 --peers db1.lan:7001 --peers db2.lan:7001 --max-data=4m --log-limit=1024KiB",
    ] {
        assert_eq!(parse(text).unwrap(), expected, "{text}");
    }
    for (text, why) in [
        ("--max-data 4,5", "it is not a number of bytes, such as 1000000, 4GB or 512MiB"),
        ("--log-limit 1K", "1000 is not in 65536..=1073741824"),
    ] {
        let why_not = parse(&format!("--id 1 --peers a:1 {text}")).unwrap_err().to_string();
        assert!(why_not.contains(why), "{why_not}");
    }
    for id in ["0", "3", "db", "db3", ""] {
        let why = position(id, &expected.1).unwrap_err();
        assert!(why.contains("neither a number from 1 to 2 nor the host of one server"), "{why}");
    }
    assert!(position("db1", &["db1:1", "DB1.:2"].map(String::from)).is_err());
    for host in ["db2.lan", "DB2.Lan", "db2.lan.", "db2."] {
        for id in ["DB2", "db2.", "Db2.LAN", "db2.lan."] {
            assert_eq!(position(id, &["db1:1".into(), format!("{host}:1")]), Ok(1), "{id} {host}");
        }
    }
}

/// A host can have another address after each start, above all a container.
#[test]
fn a_cluster_remembers_host_names() {
    let peers = "--peers localhost:7001,127.0.0.1:7002,[::1]:7003";
    let options = options(peers, true).unwrap();
    assert_eq!(options.names, ["localhost:17001", "127.0.0.1:17002", "[::1]:17003"]);
}

/// All servers must name the same cluster, while each has a proxy of its own.
#[test]
fn a_proxy_does_not_change_the_cluster() {
    let through = "--peers 127.0.0.1:7001,127.0.0.1:7002 --through 127.0.0.1:5001,127.0.0.1:5002";
    let found = options(through, true).unwrap();
    assert_eq!(found.names, ["127.0.0.1:17001", "127.0.0.1:17002"]);
    assert_eq!(found.servers[1].to_string(), "127.0.0.1:5002");
    assert_eq!(found.listen.port(), 17001);
    let why = options("--peers 127.0.0.1:7001 --through [::1]:1,[::1]:2", true);
    assert!(why.unwrap_err().contains("--through has 2 addresses"));
}

#[test]
fn other_machines_need_certificates_and_a_password() {
    let why = options("--peers 192.0.2.1:7001", true).unwrap_err();
    assert!(why.contains("need certificates"), "{why}");
    let why = options("--peers 127.0.0.1:7001 --listen 0.0.0.0:7001", true).unwrap_err();
    assert!(why.contains("need certificates"), "{why}");

    let folder = tempfile::tempdir().unwrap();
    runtime::create_certificates(folder.path(), &[Vec::new()]).unwrap();
    let folder = folder.path().display();
    let open = format!("--peers 192.0.2.1:7001 --certificates {folder}");
    let with_password = format!("{open} --password-file {folder}/authority.crt");
    for (arguments, checks_password, clients) in [
        (&open, true, "127.0.0.1:7001"),
        (&with_password, true, "192.0.2.1:7001"),
        (&open, false, "127.0.0.1:7001"),
    ] {
        let options = options(arguments, checks_password).unwrap();
        assert_eq!(options.clients.to_string(), clients);
        assert_eq!(options.listen.to_string(), "192.0.2.1:17001");
    }
    assert!(options(&with_password, false).unwrap_err().contains("has no passwords"));
}
