//! Measures how the rate of puts grows with the groups, if only the servers' CPUs limit it.

use super::Cluster;
use super::clerks::instant;
use super::sockets::Links;
use super::wires::{Host, address};
use crate::case::Case;
use crate::history::Failure;
use labrpc::{Rng, Trace};
use replicated::client::internal::{Caller, Service, Settings, request_of};
use std::sync::mpsc::channel;
use std::time::Duration;

/// The CPU time of each request at each server that handles it.
const REQUEST_MICROS: u32 = 500;

const CLERKS: usize = 2;

/// Each clerk keeps this many puts under way, times the number of groups.
const PUTS_PER_GROUP: usize = 32;

/// How often the clerks take a step.
const TICK: Duration = Duration::from_millis(1);

const STORE: &str = r#"{
    "seed": 1, "groups": 1, "joined": 1, "servers": 3, "limits": {},
    "network": "reliable", "streams": {"cuts": 0, "stalls": 0, "breaks": 0},
    "fault_phase_ms": 0, "faults": [], "changes": [], "clients": []
}"#;

/// Returns how many puts of random keys a store with one or more groups does in a simulated time.
/// All clerks get the addresses of the first group. Fails if a put does.
pub fn count_puts(groups: u16, time: Duration) -> Result<u32, Failure> {
    let mut case = Case { groups, joined: groups, ..Case::from_json(STORE).expect("it is valid") };
    case.limits.request_micros = Some(REQUEST_MICROS);
    case.network.delay = Duration::from_micros(100)..Duration::from_millis(1);
    let mut cluster = Cluster::new(&case, Trace::off());
    cluster.start()?;

    let addresses = case.group(0).into_iter().map(address).collect();
    let settings = Settings::new(Service::Store { database: 0 }, addresses);
    let mut rng = Rng::new(case.seed);
    let mut callers = Vec::new();
    // Has a clerk's number for each put that this clerk may begin.
    let mut free = Vec::new();
    for clerk in 0..CLERKS {
        callers.push(Caller::new(settings.clone(), rng.next_u64(), instant(cluster.world.now())));
        cluster.writers.push(Links::new(Host::Writer(clerk), 0));
        free.extend(vec![clerk; PUTS_PER_GROUP * usize::from(groups)]);
    }

    let (sender, results) = channel();
    // Until then, the clerks find the leaders and open their connections.
    let start = cluster.world.now() + time;
    let mut tag = 0;
    let mut puts = 0;
    while cluster.world.now() < start + time {
        let now = cluster.world.now();
        for clerk in free.drain(..) {
            let key = rng.next_u64().to_string();
            let request = request_of(&["SET", &key, "value"]).expect("it doesn't block");
            let sender = sender.clone();
            let on_result = Box::new(move |result| drop(sender.send((clerk, result))));
            tag += 1;
            callers[clerk].call(tag, request, settings.timeout, on_result, instant(now));
        }
        for (caller, links) in callers.iter_mut().zip(&mut cluster.writers) {
            caller.advance(links, instant(now));
            for packet in links.take_packets() {
                cluster.wires.send(now, packet);
            }
        }
        for (clerk, result) in results.try_iter() {
            result
                .map_err(|it| Failure { property: "clerk", facts: format!("a put fails: {it}") })?;
            puts += u32::from(now >= start);
            free.push(clerk);
        }
        cluster.run_to(now + TICK)?;
    }
    Ok(puts)
}
