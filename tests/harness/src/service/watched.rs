//! Says which call of a service doesn't return.
//!
//! A service need not be [`Send`], so the test can't run it on another thread and give up. Instead, another thread watches
//! the test, and prints what the service is doing if that takes long. This never changes the result of a test.

use kvraft::rsm::{Outcome, Service, Sessions, Stamp};
use labrpc::{NodeId, SimTime};
use std::fmt;
use std::io::{self, Write};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// How often to check for progress.
const INTERVAL: Duration = Duration::from_secs(1);

/// After this many checks without progress, the call is printed.
const CHECKS: u32 = 5;

/// What the test is doing.
struct Place {
    /// Grows with each event, and with each operation that the service begins or completes.
    progress: u64,
    seed: u64,
    /// The number and the time of the latest event.
    event: (u64, SimTime),
    /// The operation that the service is applying, encoded, and the server.
    applying: Option<(Option<NodeId>, Vec<u8>)>,
}

/// A service whose calls of [`apply`](Service::apply) are watched.
#[derive(Clone)]
pub(crate) struct Watched<S> {
    service: S,
    /// `None` while the history is checked, which needs no server.
    server: Option<NodeId>,
    place: Arc<Mutex<Place>>,
    /// Ends the other thread when the last clone is dropped.
    _stop: Sender<()>,
}

impl<S: Service + 'static> Watched<S> {
    /// Starts to watch a service.
    pub(crate) fn new(service: S) -> Self {
        let start = Place { progress: 0, seed: 0, event: (0, SimTime::ZERO), applying: None };
        let place = Arc::new(Mutex::new(start));
        let (stop, stopped) = mpsc::channel();
        let watched = Arc::clone(&place);
        let watch = move || {
            let (mut last, mut checks) = (0, 0);
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let place = lock(&watched);
                checks = if place.progress == last { checks + 1 } else { 0 };
                last = place.progress;
                if checks == CHECKS {
                    // `eprintln!` would be hidden until the test ends.
                    let _ = writeln!(io::stderr(), "{}", describe::<S::Op>(&place));
                }
            }
        };
        // Without the thread, nothing is printed.
        drop(thread::Builder::new().name("watchdog".into()).spawn(watch));
        Self { service, server: None, place, _stop: stop }
    }

    /// Returns a copy for a server.
    pub(crate) fn at(&self, server: NodeId) -> Self {
        Self { server: Some(server), ..self.clone() }
    }

    /// Notes how far the test has got.
    pub(crate) fn note_event(&self, seed: u64, event: u64, at: SimTime) {
        let mut place = lock(&self.place);
        place.progress += 1;
        (place.seed, place.event, place.applying) = (seed, (event, at), None);
    }
}

fn lock(place: &Mutex<Place>) -> MutexGuard<'_, Place> {
    place.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Describes a call that hasn't returned for long.
fn describe<O: fmt::Debug + serde::de::DeserializeOwned>(place: &Place) -> String {
    let (event, at) = place.event;
    let call = match &place.applying {
        None => "a call of the service, or of the function that returns operations".to_string(),
        Some((server, op)) => {
            let op =
                labgob::decode::<O>(op).map_or_else(|it| it.to_string(), |op| format!("{op:?}"));
            let server =
                server.map_or("the check for linearizability".to_string(), |it| it.to_string());
            format!("`apply` with {op}, called by {server},")
        }
    };
    format!(
        "seed {}: {call} has not returned for {:?} (after event {event}, at {at}). If it is an endless loop, the test \
         never ends.",
        place.seed,
        INTERVAL * CHECKS,
    )
}

impl<S: fmt::Debug> fmt::Debug for Watched<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.service.fmt(f)
    }
}

impl<S: Service> Service for Watched<S> {
    type Op = S::Op;
    type Reply = S::Reply;

    fn apply(&mut self, op: &S::Op) -> Outcome<S::Reply> {
        let set = |applying| {
            let mut place = lock(&self.place);
            place.progress += 1;
            place.applying = applying;
        };
        set(Some((self.server, labgob::encode(op))));
        let outcome = self.service.apply(op);
        set(None);
        if matches!(outcome, Outcome::Done(_)) && !S::is_read(op) && self.sessions(op).is_none() {
            let mut again = self.service.clone();
            again.apply(op);
            assert!(
                again.save() == self.service.save(),
                "{op:?} was done without a session, so a retry would repeat it: return its sessions"
            );
        }
        outcome
    }

    fn sessions(&mut self, op: &S::Op) -> Option<&mut Sessions<S::Reply>> {
        self.service.sessions(op)
    }

    fn is_read(op: &S::Op) -> bool {
        S::is_read(op)
    }

    fn health_read() -> Option<S::Op> {
        S::health_read()
    }

    fn stamp(op: &mut S::Op, stamp: Stamp) {
        S::stamp(op, stamp);
    }

    fn level(&self) -> u16 {
        self.service.level()
    }

    fn needs(op: &S::Op) -> u16 {
        S::needs(op)
    }

    fn refuses(&self, op: &S::Op) -> Option<S::Reply> {
        self.service.refuses(op)
    }

    fn save(&self) -> Vec<u8> {
        self.service.save()
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        self.service.load(state)
    }

    fn first_part(&mut self) -> Vec<u8> {
        self.service.first_part()
    }

    fn next_part(&mut self, min_bytes: usize) -> Option<Vec<u8>> {
        self.service.next_part(min_bytes)
    }

    fn for_new_cluster(first_part: &[u8]) -> Result<Vec<u8>, labgob::Error> {
        S::for_new_cluster(first_part)
    }

    fn load_part(&mut self, part: &[u8], is_first: bool) -> Result<(), labgob::Error> {
        self.service.load_part(part, is_first)
    }

    fn checks_encoding() -> bool {
        S::checks_encoding()
    }
}

#[cfg(test)]
mod tests {
    /// A method with a default that isn't forwarded would be tested in place of the service's own.
    #[test]
    fn all_methods_are_forwarded() {
        let methods = |text: &str, start: &str| -> std::collections::BTreeSet<String> {
            let text = text.split(start).nth(1).expect("the start");
            let lines = text.lines().take_while(|line| *line != "}");
            let names = lines.filter_map(|line| line.strip_prefix("    fn ")?.split('(').next());
            names.map(str::to_string).collect()
        };
        let service = include_str!("../../../../kvraft/src/rsm/service.rs");
        assert_eq!(
            methods(include_str!("watched.rs"), "Service for Watched<S> {"),
            methods(service, "pub trait Service: Clone + Debug {")
        );
    }
}
