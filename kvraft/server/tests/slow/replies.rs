//! Details of replies that libraries and their tests rely on.

use crate::machine::{start_new, stop, wait_for};

#[test]
fn a_server_describes_itself_as_redis_does() {
    let (machine, _, server) = start_new(&["--max-data", "10MB"]);
    let mut client = machine.client(1);
    for (command, expected) in [
        ("CONFIG GET maxmemory", "maxmemory 10000000"),
        ("COMMAND LIST FILTERBY PATTERN CONFIG|g*", "config|get"),
        ("COMMAND LIST FILTERBY ACLCAT hyperloglog", "pfadd pfcount pfmerge"),
        ("COMMAND LIST FILTERBY MODULE json", ""),
        ("COMMAND LIST FILTERBY x y", "ERR syntax error"),
        ("COMMAND GETKEYS SORT_RO a STORE b", "a"),
        ("CLIENT KILL ID 0", "ERR client-id should be greater than 0"),
    ] {
        assert_eq!(client.ask(command), expected, "{command}");
    }
    for (command, part) in [
        ("INFO server", "\nrun_id:"),
        ("INFO server", "\narch_bits:"),
        ("CLIENT INFO", format!(" laddr={} ", machine.address(1)).as_str()),
        ("COMMAND INFO SORT_RO", "movablekeys"),
        ("EVAL 'redis.call(unpack(ARGV))' 0 XREAD BLOCK 1 STREAMS s 0", "not allowed with BLOCK"),
    ] {
        assert!(client.ask(command).contains(part), "{command} lacks {part}");
    }
    stop(server);
}

#[test]
fn saving_an_unchanged_store_succeeds() {
    let (machine, _, server) = start_new(&[]);
    let mut client = machine.client(1);
    client.expect(&[("SET a 1", "OK"), ("BGSAVE", "Background saving")]);
    assert!(wait_for(60, || client.figure("snapshot_index") > 0));
    client.expect(&[("BGSAVE", "Background saving")]);
    stop(server);
}

#[test]
fn collections_with_long_elements_are_scanned_in_pages() {
    let (machine, _, server) = start_new(&[]);
    let mut client = machine.client(1);
    let commands = [("HSET", "1", "HSCAN"), ("SADD", "", "SSCAN"), ("ZADD", "1", "ZSCAN")];
    for (add, value, scan) in commands {
        for (length, expected_pages) in [(64, 1), (65, 3)] {
            let names: Vec<_> = (0..30).map(|it| format!("{it:0length$}")).collect();
            for name in names.iter().map(String::as_str) {
                let [first, second] = if add == "ZADD" { [value, name] } else { [name, value] };
                client.expect(&[(&format!("{add} key {first} {second}"), "1")]);
            }
            let (mut cursor, mut pages, mut found) = ("0".to_string(), 0, Vec::new());
            while pages == 0 || cursor != "0" {
                let page = client.ask(&format!("{scan} key {cursor} COUNT 10"));
                cursor = page.split(' ').next().unwrap().into();
                found.extend(page.split(' ').filter(|it| it.len() == length).map(String::from));
                pages += 1;
            }
            found.sort();
            assert_eq!((pages, found), (expected_pages, names), "{scan}");
            client.expect(&[("DEL key", "1")]);
        }
    }
    stop(server);
}

#[test]
fn approximate_trimming_keeps_fewer_large_entries() {
    let (machine, _, server) = start_new(&[]);
    let mut client = machine.client(1);
    for (size, kept) in [(1, "109"), (1500, "11"), (5000, "10")] {
        let add = format!("'XADD', {size}, 'MAXLEN', '~', 10, '*', 'f', ('x'):rep({size})");
        client.expect(&[(&format!("EVAL \"for i = 1, 109 do redis.call({add}) end\" 0"), "nil")]);
        assert_eq!(client.ask(&format!("XLEN {size}")), kept, "entries of {size} bytes");
    }
    stop(server);
}
