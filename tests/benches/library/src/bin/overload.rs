//! Offers three servers more calls than they can take: `overload NEW_FOLDER [WORKLOAD]`.
//!
//! The servers run in this process, with real sockets and real syncs. `apply` sleeps, as if each
//! server had a processor of its own. Calls arrive at a fixed rate, whatever becomes of them.

#[path = "../../../compare/src/proxy.rs"]
mod proxy;

use proxy::{Link, Proxy};
use replicated::{At, Client, Machine, Pending, Replica};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, RwLock};
use std::task::{Context, Poll, Wake};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

/// The first of the servers' ports. Behind a proxy, a server listens ten ports higher.
const PORT: u16 = 14_211;
const LOADS: [f64; 4] = [0.5, 1.0, 2.0, 10.0];

/// How long each load is offered. That is twice the timeout of a call.
const RUN: Duration = Duration::from_secs(10);

/// The pause before each restart.
const BETWEEN_RESTARTS: Duration = Duration::from_secs(2);

#[derive(Default, Serialize, Deserialize)]
struct Slow(u64);

#[derive(Clone, Serialize, Deserialize)]
enum Op {
    Nothing,
    Sleep { micros: u64 },
    Carry(String),
}

impl Machine for Slow {
    type Op = Op;
    type Reply = ();

    fn apply(&mut self, op: &Op, _: At) {
        if let Op::Sleep { micros } = op {
            sleep(Duration::from_micros(*micros));
        }
        self.0 += 1;
    }
}

#[derive(Clone)]
struct Workload {
    name: &'static str,
    /// Calls take these in turn.
    ops: Vec<Op>,
    link: Option<Link>,
    /// With none, the calls are those of the servers' own program.
    clients: usize,
    timeout: Duration,
    has_restarts: bool,
}

fn workloads() -> [Workload; 8] {
    let sleeps = |name, micros| Workload {
        name,
        ops: vec![Op::Sleep { micros }],
        link: None,
        clients: 0,
        timeout: Duration::from_secs(5),
        has_restarts: false,
    };
    let mut mixed = vec![Op::Nothing; 9];
    mixed.push(Op::Sleep { micros: 20_000 });
    let narrow = Link { bytes_per_second: Some(1e6), ..Link::default() };
    let long = Link { delay: Duration::from_millis(100), ..Link::default() };
    [
        Workload { has_restarts: true, ..sleeps("0.1 ms", 100) },
        Workload { has_restarts: true, ..sleeps("2 ms", 2_000) },
        Workload { has_restarts: true, ..sleeps("20 ms", 20_000) },
        Workload { ops: mixed, ..sleeps("mixed costs", 0) },
        Workload {
            ops: vec![Op::Carry("x".repeat(10_000))],
            link: Some(narrow),
            ..sleeps("narrow link", 0)
        },
        Workload { link: Some(long), ..sleeps("round trip of 200 ms", 2_000) },
        Workload { clients: 40, ..sleeps("forty clients", 2_000) },
        Workload { timeout: Duration::from_secs(1), ..sleeps("callers wait 1 s", 2_000) },
    ]
}

/// An error says whether the call may be done.
type Call = Pin<Box<dyn Future<Output = Result<(), bool>>>>;

type Caller = Box<dyn Fn(Op) -> Call>;

fn outcome<E: From<replicated::Error> + 'static>(
    call: Pending<(), E>,
    may_be_done: fn(&E) -> bool,
) -> Call {
    Box::pin(async move { call.await.map_err(|it| may_be_done(&it)) })
}

/// Reports that a call has its answer. Asking all calls would take much of a core under overload.
struct Bell {
    call: u64,
    answered: Sender<u64>,
}

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        let _ = self.answered.send(self.call);
    }
}

fn peers() -> Vec<String> {
    (PORT..PORT + 3).map(|port| format!("127.0.0.1:{port}")).collect()
}

struct Cluster {
    folder: String,
    timeout: Duration,
    servers: [RwLock<Option<Replica<Slow>>>; 3],
    proxies: Vec<Proxy>,
}

impl Cluster {
    fn new(folder: String, workload: &Workload) -> Self {
        let mut proxies = Vec::new();
        if let Some(link) = workload.link {
            // Servers reach each other 10,000 ports above their clients' ports.
            for port in (PORT..PORT + 3).flat_map(|port| [port, port + 10_000]) {
                proxies.push(Proxy::start(port, port + 10, link).expect("the port is free"));
            }
        }
        let cluster =
            Self { folder, timeout: workload.timeout, servers: Default::default(), proxies };
        (0..3).for_each(|place| cluster.start(place));
        while cluster.server(0).is_none_or(|it| it.call(Op::Nothing).wait().is_err()) {}
        cluster
    }

    fn start(&self, place: usize) {
        let port = PORT + place as u16 + if self.proxies.is_empty() { 0 } else { 10 };
        let builder = Replica::builder(place + 1, peers()).listen(format!("127.0.0.1:{port}"));
        let builder = builder.data(format!("{}/{place}", self.folder)).serve_calls();
        let server = builder.start(Slow::default()).expect("the server can start");
        *self.servers[place].write().unwrap() = Some(server);
    }

    /// Returns the programs of those of these servers that run.
    fn programs(&self, places: &[usize]) -> Vec<Caller> {
        let caller = |server: Replica<Slow>| -> Caller {
            let server = server.with_timeout(self.timeout);
            Box::new(move |op| outcome(server.call(op), replicated::Error::may_be_done))
        };
        places.iter().filter_map(|place| self.server(*place)).map(caller).collect()
    }

    fn restart(&self, place: usize, downtime: Duration) {
        let server = self.servers[place].write().unwrap().take().expect("it runs");
        server.stop().expect("it hasn't failed");
        sleep(downtime);
        self.start(place);
    }

    fn server(&self, place: usize) -> Option<Replica<Slow>> {
        self.servers[place].read().unwrap().clone()
    }

    fn term(&self) -> u64 {
        (0..3).filter_map(|place| Some(self.server(place)?.status().term)).max().unwrap_or_default()
    }
}

#[derive(Default)]
struct Tally {
    calls: u64,
    /// The successes while the load was offered.
    done_in_time: u64,
    refused: u64,
    unknown: u64,
    longest_pause: Duration,
    time: Duration,
}

/// Spreads `rate` calls a second over some callers until `is_over`, and awaits them.
fn offer(
    callers: impl Fn() -> Vec<Caller>,
    ops: &[Op],
    rate: f64,
    is_over: impl Fn(Duration) -> bool,
) -> Tally {
    let (began, mut tally) = (Instant::now(), Tally::default());
    let mut last_success = began;
    let mut under_way: BTreeMap<u64, Call> = BTreeMap::new();
    let (answered, due) = channel();
    let mut is_offering = true;
    while is_offering || !under_way.is_empty() {
        sleep(Duration::from_millis(10));
        is_offering = is_offering && !is_over(began.elapsed());
        if is_offering {
            tally.time = began.elapsed();
            let callers = callers();
            while (tally.calls as f64) < rate * tally.time.as_secs_f64() {
                tally.calls += 1;
                let number = tally.calls as usize;
                let call = callers[number % callers.len()](ops[number % ops.len()].clone());
                under_way.insert(tally.calls, call);
                answered.send(tally.calls).expect("this function has the receiver");
            }
        }
        let before = tally.done_in_time;
        for number in due.try_iter() {
            let Some(call) = under_way.get_mut(&number) else { continue };
            let waker = Arc::new(Bell { call: number, answered: answered.clone() }).into();
            let Poll::Ready(result) = call.as_mut().poll(&mut Context::from_waker(&waker)) else {
                continue;
            };
            under_way.remove(&number);
            tally.done_in_time += u64::from(result.is_ok() && is_offering);
            tally.refused += u64::from(result == Err(false));
            tally.unknown += u64::from(result == Err(true));
        }
        if is_offering {
            tally.longest_pause = tally.longest_pause.max(last_success.elapsed());
        }
        if tally.done_in_time > before {
            last_success = Instant::now();
        }
    }
    tally
}

/// Returns how many operations `apply` alone does in a second, or how many a narrow link carries.
fn peak(workload: &Workload) -> f64 {
    if let (Some(Link { bytes_per_second: Some(speed), .. }), [Op::Carry(text)]) =
        (workload.link, &workload.ops[..])
    {
        return speed / text.len() as f64;
    }
    let (began, mut machine) = (Instant::now(), Slow::default());
    while began.elapsed() < Duration::from_secs(1) {
        workload.ops.iter().for_each(|op| machine.apply(op, At::new(0, Duration::ZERO)));
    }
    machine.0 as f64 / began.elapsed().as_secs_f64()
}

/// Restarts each server twice under a load.
fn restart_all(cluster: &Cluster, ops: &[Op], rate: f64, downtime: Duration) -> Tally {
    let is_over = AtomicBool::new(false);
    scope(|scope| {
        scope.spawn(|| {
            for place in [2, 1, 0, 0, 1, 2] {
                sleep(BETWEEN_RESTARTS);
                cluster.restart(place, downtime);
            }
            sleep(BETWEEN_RESTARTS);
            is_over.store(true, Relaxed);
        });
        offer(|| cluster.programs(&[0, 1, 2]), ops, rate, |_| is_over.load(Relaxed))
    })
}

/// Offers a load to all servers, or through clients.
fn offer_to_all(cluster: &Cluster, workload: &Workload, rate: f64) -> Tally {
    let connect =
        |_| Client::builder(peers()).timeout(workload.timeout).connect().expect("it runs");
    let clients: Vec<Client<Slow>> = (0..workload.clients).map(connect).collect();
    let caller = |client: Client<Slow>| -> Caller {
        Box::new(move |op| outcome(client.call(op), replicated::client::Error::may_be_done))
    };
    let callers = || match workload.clients {
        0 => cluster.programs(&[0, 1, 2]),
        _ => clients.iter().cloned().map(caller).collect(),
    };
    offer(callers, &workload.ops, rate, |time| time >= RUN)
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let folder = std::env::args().nth(1).ok_or("usage: overload NEW_FOLDER [WORKLOAD]")?;
    let wanted = std::env::args().nth(2).unwrap_or_default();
    println!(
        "workload              peak/s  load                  served  refused  unknown  elections  longest pause"
    );
    for workload in workloads().iter().filter(|it| it.name.starts_with(&wanted)) {
        let (peak, ops) = (peak(workload), &workload.ops);
        let row = |name: &str, load: f64, run: &dyn Fn(&Cluster) -> Tally| {
            let cluster = Cluster::new(format!("{folder}/{} {name}", workload.name), workload);
            let term = cluster.term();
            let Tally { calls, done_in_time, refused, unknown, longest_pause, time } =
                run(&cluster);
            let served = done_in_time as f64 / time.as_secs_f64() / (peak * load.min(1.0));
            println!(
                "{:20} {peak:7.0}  {name:21} {served:6.2} {refused:8} {:6.2} % {:10} {:11} ms",
                workload.name,
                100.0 * unknown as f64 / calls as f64,
                cluster.term() - term,
                longest_pause.as_millis()
            );
        };
        for load in LOADS {
            row(&format!("{load}"), load, &|it| offer_to_all(it, workload, load * peak));
        }
        if !workload.has_restarts {
            continue;
        }
        // The first server leads a new cluster.
        row("2, at one follower", 2.0, &|it| {
            offer(|| it.programs(&[2]), ops, 2.0 * peak, |time| time >= RUN)
        });
        for downtime in [0, 3].map(Duration::from_secs) {
            let name = format!("1, restarts after {downtime:?}");
            row(&name, 1.0, &|it| restart_all(it, ops, peak, downtime));
        }
    }
    Ok(())
}
