//! Fills the example's ledger on three processes. Then, under steady writes, saves it, sends it to a
//! new server and backs it up: `ledger NEW_FOLDER MEGABYTES ROW_BYTES journal|accounts`.
//!
//! The last word names the table that gets the rows. Transfers change random accounts, so with
//! `accounts`, the writes change the rows that are being saved. It needs Linux.

#[path = "../../../../../kvraft/replicated/examples/ledger/ledger.rs"]
mod ledger;

use labrpc::Rng;
use ledger::{BANK, Ledger, Op, Transfer};
use replicated::{Admin, Replica};
use std::collections::VecDeque;
use std::error::Error;
use std::io::{BufRead, BufReader, Lines, Write, stdin};
use std::net::TcpStream;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

const PEERS: [&str; 4] =
    ["127.0.0.1:14211", "127.0.0.1:14212", "127.0.0.1:14213", "127.0.0.1:14214"];

/// The bytes of a row beside its text.
const ROW_OVERHEAD: u64 = 32;

/// The accounts of a ledger whose rows are in the journal.
const FEW_ACCOUNTS: u64 = 10_000;

/// The steady writes are this many at once, each 10 ms.
const WRITES_AT_ONCE: usize = 20;

static WRITES: AtomicU64 = AtomicU64::new(0);
static LONGEST_CALL_US: AtomicU64 = AtomicU64::new(0);

fn main() -> Result {
    match &std::env::args().skip(1).collect::<Vec<_>>()[..] {
        [folder, id] => serve(folder, id.parse()?),
        [folder, megabytes, row_bytes, table] => {
            let rows = megabytes.parse::<u64>()? * 1_000_000 / row_bytes.parse::<u64>()?;
            measure(folder, &format!("fill {rows} {row_bytes} {table}"))
        }
        _ => Err("usage: ledger NEW_FOLDER MEGABYTES ROW_BYTES journal|accounts".into()),
    }
}

// ---- a server, which answers each line of its input with a line -------------------------------

fn serve(folder: &str, id: usize) -> Result {
    let peers = if id <= 3 { &PEERS[..3] } else { &PEERS[3..] };
    let builder = Replica::builder(id, peers).data(format!("{folder}/{id}"));
    let server = builder.timeout(Duration::from_secs(60)).start(Ledger::default())?;
    for line in stdin().lines() {
        let answer = match line?.split(' ').collect::<Vec<_>>()[..] {
            ["fill", rows, bytes, table] => fill(&server, rows.parse()?, bytes.parse()?, table)?,
            ["write"] => {
                let server = server.clone();
                spawn(move || write_steadily(&server).expect("there are no faults"));
                0
            }
            ["writes"] => WRITES.load(Relaxed),
            ["longest-call"] => LONGEST_CALL_US.load(Relaxed),
            ["backup"] => server.backup(format!("{folder}/backup")).wait()?,
            ["metric", name] => {
                let (metrics, start) = (server.metrics(), format!("kvraft_{name} "));
                let value = metrics.lines().find_map(|it| it.strip_prefix(&start));
                println!("{}", value.unwrap_or("0"));
                continue;
            }
            _ => return Err("unknown command".into()),
        };
        println!("{answer}");
    }
    Ok(())
}

fn fill(server: &Replica<Ledger>, rows: u64, row_bytes: u64, table: &str) -> Result<u64> {
    let text = "x".repeat(row_bytes.saturating_sub(ROW_OVERHEAD) as usize);
    let (accounts, owner, transfers) =
        if table == "accounts" { (rows, &text[..], 0) } else { (FEW_ACCOUNTS, "", rows) };
    let open = (0..accounts).map(|account| Op::Open { account, owner: owner.into() });
    let transfer = |row| {
        Op::Transfer(Transfer { from: BANK, to: row % accounts, amount: 1, memo: text.clone() })
    };
    let mut under_way = VecDeque::new();
    for op in open.chain((0..transfers).map(transfer)) {
        under_way.push_back((server.call(op.clone()), op));
        while under_way.len() > 200 {
            let (pending, op) = under_way.pop_front().ok_or("a call is under way")?;
            // The leader refuses writes while its snapshot lags far behind.
            if pending.wait().is_err() {
                sleep(Duration::from_millis(1));
                under_way.push_back((server.call(op.clone()), op));
            }
        }
    }
    Ok(rows)
}

fn write_steadily(server: &Replica<Ledger>) -> Result {
    let accounts = server.read(|it| it.accounts.len() as u64).wait()?;
    let mut rng = Rng::new(1);
    loop {
        let began = Instant::now();
        let mut transfer =
            || Transfer { from: BANK, to: rng.below(accounts), amount: 1, memo: "x".into() };
        let calls: Vec<_> =
            (0..WRITES_AT_ONCE).map(|_| server.call(Op::Transfer(transfer()))).collect();
        for call in calls {
            assert_eq!(call.wait()?, Ok(()));
        }
        WRITES.fetch_add(WRITES_AT_ONCE as u64, Relaxed);
        LONGEST_CALL_US.fetch_max(began.elapsed().as_micros() as u64, Relaxed);
        sleep(Duration::from_millis(10).saturating_sub(began.elapsed()));
    }
}

// ---- the measurement ---------------------------------------------------------------------------

struct Server {
    id: usize,
    process: Child,
    answers: Lines<BufReader<ChildStdout>>,
}

impl Server {
    fn start(folder: &str, id: usize) -> Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args([folder, &id.to_string()]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn()?;
        let answers = BufReader::new(process.stdout.take().ok_or("no output")?).lines();
        Ok(Self { id, process, answers })
    }

    fn ask(&mut self, command: &str) -> Result<f64> {
        writeln!(self.process.stdin.as_mut().ok_or("no input")?, "{command}")?;
        Ok(self.answers.next().ok_or("a server has ended")??.parse()?)
    }

    fn metric(&mut self, name: &str) -> Result<f64> {
        self.ask(&format!("metric {name}"))
    }

    fn wait_for(&mut self, metric: &str, least: f64) -> Result {
        while self.metric(metric)? < least {
            sleep(Duration::from_millis(100));
        }
        Ok(())
    }

    /// Returns a line of the system's status of the process, such as `VmRSS`.
    fn megabytes(&self, name: &str) -> Result<f64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process.id()))?;
        let line = status.lines().find(|it| it.starts_with(name)).ok_or("no such line")?;
        Ok(line.split_whitespace().nth(1).ok_or("no value")?.parse::<f64>()? * 1.024e-3)
    }

    /// Saves a snapshot that has the entries up to `index`.
    fn save(&mut self, index: f64) -> Result {
        while self.metric("snapshot_index")? < index {
            let mut socket = TcpStream::connect(PEERS[self.id - 1])?;
            socket.write_all(b"BGSAVE\r\n")?;
            BufReader::new(socket).read_line(&mut String::new())?;
            sleep(Duration::from_millis(100));
        }
        Ok(())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn timed(what: &str, work: impl FnOnce() -> Result) -> Result {
    let began = Instant::now();
    work()?;
    println!("{what}: {:.1} s", began.elapsed().as_secs_f64());
    Ok(())
}

fn measure(folder: &str, fill: &str) -> Result {
    let mut servers: Vec<_> = (1..=3).map(|id| Server::start(folder, id)).collect::<Result<_>>()?;
    timed("fill", || servers[0].ask(fill).map(drop))?;
    sleep(Duration::from_secs(2));
    let filled = servers[0].metric("applied_index")?;
    for server in &mut servers {
        server.save(filled)?;
    }
    sleep(Duration::from_secs(2));
    let at_rest: Vec<_> = servers.iter().map(|it| it.megabytes("VmRSS")).collect::<Result<_>>()?;
    println!("at rest: {at_rest:.0?} MB");
    report("while it was filled", &mut servers)?;
    for server in &servers {
        // Resets the peak.
        std::fs::write(format!("/proc/{}/clear_refs", server.process.id()), "5")?;
    }

    let began = Instant::now();
    servers[0].ask("write")?;
    timed("save", || servers[0].save(filled + 1.0))?;
    timed("new server", || {
        let id = Admin::new(&PEERS[..3]).add(PEERS[3], format!("{folder}/4"), None)?;
        let mut new = Server::start(folder, id)?;
        new.wait_for("servers", 4.0)?;
        servers.push(new);
        Ok(())
    })?;
    timed("backup", || servers[0].ask("backup").map(drop))?;
    timed("first comparison at the new server", || servers[3].wait_for("compared_index", 1.0))?;
    let writes = servers[0].ask("writes")? / began.elapsed().as_secs_f64();
    let longest = servers[0].ask("longest-call")? / 1e3;
    let size = std::fs::metadata(format!("{folder}/backup"))?.len() / 1_000_000;
    println!(
        "{writes:.0} writes a second, the longest in {longest:.0} ms; the backup has {size} MB"
    );
    sleep(Duration::from_secs(1));
    report("under writes", &mut servers)
}

/// The longest step is that since the start.
fn report(when: &str, servers: &mut [Server]) -> Result {
    for server in servers {
        let (id, peak) = (server.id, server.megabytes("VmHWM")?);
        let step = server.metric("step_longest_seconds")? * 1e3;
        let (term, differing) = (server.metric("term")?, server.metric("differing_servers")?);
        println!(
            "{when}, server {id}: peak {peak:.0} MB, longest step {step:.1} ms, term {term}, \
             differs from {differing}"
        );
    }
    Ok(())
}
