//! Workers that share a queue. `kvraft/server/fuzz` has the cases that need several servers.

use crate::machine::{start_new, stop};

#[test]
#[ignore = "long"]
fn scripts_from_eval_do_not_drop_a_loaded_script() {
    let (machine, _, server) = start_new(&[]);
    let mut client = machine.client(1);
    let name = client.ask("SCRIPT LOAD \"return 'loaded'\"");
    for first in (0..10_500).step_by(500) {
        let numbers = first..first + 500;
        let commands: Vec<_> = numbers.clone().map(|it| format!("EVAL 'return {it}' 0")).collect();
        client.send(&commands.join("\r\n"));
        for number in numbers {
            assert_eq!(client.answer(), number.to_string());
        }
    }
    assert_eq!(client.ask(&format!("EVALSHA {name} 0")), "loaded");
    stop(server);
}

#[test]
fn a_lock_script_runs_in_lua_to_add_a_negative_time() {
    // The name of the script with which redis-py extends a lock. Only Lua needs its text.
    const EXTEND: &str = "EVALSHA f335028e570b0f7f958d558097d9857b8dd9b09b 1 lock me";
    let (machine, _, server) = start_new(&[]);
    let mut client = machine.client(1);
    assert_eq!(client.ask("SET lock me PX 1000000"), "OK");
    assert_eq!(client.ask(&format!("{EXTEND} 1000 0")), "1");
    assert_eq!(client.ask(&format!("{EXTEND} -1000 1")), "1");
    assert!(client.ask(&format!("{EXTEND} -1000 0")).starts_with("NOSCRIPT"));
    stop(server);
}

#[test]
#[ignore = "long"]
fn a_subscriber_that_does_not_read_is_listed_and_then_disconnected() {
    let (machine, _, server) = start_new(&[]);
    let [mut publisher, mut stuck, mut reader] = [(); 3].map(|()| machine.client(1));
    assert_eq!(stuck.ask("CLIENT SETNAME stuck"), "OK");
    for subscriber in [&mut stuck, &mut reader] {
        assert_eq!(subscriber.ask("SUBSCRIBE c"), "subscribe c 1");
    }
    let publish = "EVAL \"return redis.call('publish', 'c', ('x'):rep(2^20))\" 0";
    let mut was_listed = false;
    // The system's buffers take some megabytes, too.
    for _ in 0..200 {
        let subscribers = publisher.ask(publish);
        assert!(reader.answer().len() > 1 << 20);
        if subscribers == "1" {
            break;
        }
        let list = publisher.ask("CLIENT LIST TYPE pubsub");
        let line = list.lines().find(|it| it.contains("name=stuck ") && it.contains("flags=P"));
        was_listed |= line.is_some_and(|it| it.contains(" sub=1 ") && !it.contains(" omem=0 "));
    }
    assert!(was_listed);
    publisher.check("CLIENT LIST TYPE subscriber => …use normal or pubsub");
    assert_eq!(publisher.ask("PUBLISH c a"), "1");
    let log = machine.log(1);
    assert!(log.contains("disconnected a slow subscriber") && log.contains("name=stuck"), "{log}");
    stop(server);
}
