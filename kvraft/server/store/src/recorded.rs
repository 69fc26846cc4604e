//! The version of the program that has made a recording.

use crate::{
    Command, Existing, MAX_COMMAND, MAX_KEY, MAX_PAGE, MAX_SESSIONS, MAX_STATE, MAX_VALUE, Store,
};
use kvraft::rsm::Reads;
use kvraft_engine::{Config, Gateway, Hosted, MIN_RESULTS, MIN_SESSIONS, Once, Server};
use labgob::Bytes;
use labrpc::{CrashPoint, Fingerprint, Network, NodeId, World};
use raft::Raft;
use raft::beyond::Extensions;
use std::time::Duration;

/// Grows when servers do something else in a rare situation that the hash doesn't cover, such as a
/// slow link.
const REVISION: u32 = 3;

/// Returns the program's version, a hash of its behaviour, its [level](Hosted::level) and a
/// revision. The hash covers the limits and a short simulated run, in which three servers elect a
/// leader, do all commands of level 0, and replace the leader.
///
/// ```
/// assert_eq!(kvraft_store::recorded::program(), kvraft_store::recorded::program());
/// ```
#[inline] // Only a package that calls this function compiles its server.
pub fn program() -> String {
    program_over::<Raft>()
}

/// Returns [`program`]. `R` must wrap [`Raft`] and change nothing.
pub fn program_over<R: Extensions + 'static>() -> String {
    let mut world = World::new(1, Network::unreliable());
    let servers = [0, 1, 2].map(NodeId::new);
    let config = Config {
        raft: raft::Config {
            pre_vote: true,
            check_quorum: true,
            batching: true,
            ..Default::default()
        },
        max_raft_state: Some(2000),
        reads: Reads::Index,
        part_bytes: Some(500),
        shares_room: true,
    };
    for _ in servers {
        let config = config.clone();
        world.add(move |cx| {
            let store = Once::new(Store::large(usize::MAX));
            let server = Server::<_, R>::boot(cx, &servers, store, config.clone());
            Gateway::new(cx, server)
        });
    }
    for number in 0..40_u8 {
        world.poke(servers[usize::from(number) % 3], |gateway, cx| {
            let session = gateway.open();
            gateway.start(cx, session, command(number));
        });
        world.run_for(Duration::from_millis(100));
        let leader = world.node(servers[1]).and_then(Gateway::leader);
        if number == 20
            && let Some(leader) = leader
        {
            world.crash(leader, CrashPoint::Now);
            world.restart(leader).expect("its disk is there");
        }
    }
    let mut hash = Fingerprint::default();
    hash.word(world.fingerprint());
    for server in servers.iter().filter_map(|id| world.node(*id)) {
        hash.bytes(&server.server().service().save());
    }
    let limits = [
        MIN_SESSIONS,
        MIN_RESULTS,
        MAX_KEY,
        MAX_VALUE,
        MAX_COMMAND,
        MAX_STATE,
        MAX_SESSIONS,
        MAX_PAGE,
    ];
    for limit in limits {
        hash.word(limit as u64);
    }
    format!(
        "{} {:016x}, level {}, revision {REVISION}",
        env!("CARGO_PKG_VERSION"),
        hash.value(),
        Store::default().level()
    )
}

/// Returns one of the commands in the run of [`program`]. The run has all commands of level 0.
fn command(number: u8) -> Command {
    let (key, value) = (Bytes::from([number % 7].as_slice()), Bytes::from(vec![number; 100]));
    match number % 10 {
        0 => Command::Put { key, value },
        1 => Command::Delete { key },
        2 => Command::Add { key: "counter".into(), amount: number.into() },
        3 => Command::Set { key, value, only_if: Some(Existing::Missing), returns_old: true },
        4 => Command::Set { key, value, only_if: Some(Existing::Present), returns_old: false },
        5 => Command::All(vec![
            Command::Get { key: key.clone() },
            Command::Exists { key: key.clone() },
            Command::Length { key: key.clone() },
            Command::Count,
            Command::Scan { after: Some(key.clone()), limit: 2 },
            Command::Append { key, value },
        ]),
        _ => Command::Append { key, value },
    }
}
