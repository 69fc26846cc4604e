//! Real servers whose syncs are slow, or hang.
//!
//! The program `kvraft` has no option for that. So each server is this test program, started again
//! with a hook before its syncs.

#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "the servers are real")]

use crate::machine::{KillOnDrop, Machine, connect, program, short_log, wait_for};
use crate::monitoring::get;
use crate::program::{check_same, open_journal, replay};
use clap::Parser;
use kvraft_server::serve::{self, Serve};
use labrpc::Persister;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, LazyLock, Mutex, Weak};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};
use std::{env, process};
use support::deadline;
use support::ports::free_port;

/// The variable with the arguments of a server, one on each line.
const ARGUMENTS: &str = "SLOW_DISKS_ARGUMENTS";

/// The variable with the path of the file that says how many milliseconds each sync waits.
const DELAY_FILE: &str = "SLOW_DISKS_DELAY_FILE";

const FOR_GOOD: u64 = u64::MAX;

/// Runs a server.
#[test]
#[ignore = "another test runs it in child processes"]
fn child() {
    let Ok(arguments) = env::var(ARGUMENTS) else { return };
    runtime::before_syncs(delay_sync);
    serve::run(&Serve::parse_from(arguments.lines())).unwrap();
    process::exit(0);
}

fn delay_sync(_: &Path) {
    // A server must be able to stop if its test was killed.
    static END: LazyLock<Instant> = LazyLock::new(|| Instant::now() + 5 * deadline::LIMIT);
    let (file, began) = (env::var(DELAY_FILE).unwrap(), Instant::now());
    let delay = || fs::read_to_string(&file).map_or(0, |text| text.parse().unwrap());
    while began.elapsed() < Duration::from_millis(delay()) && Instant::now() < *END {
        sleep(Duration::from_millis(5));
    }
}

/// Three servers.
struct Cluster {
    servers: Vec<KillOnDrop>,
    machine: Machine,
    /// The port for the metrics of server 1.
    metrics: u16,
    options: &'static [&'static str],
}

impl Cluster {
    fn new(options: &'static [&'static str]) -> Self {
        let (machine, metrics) = (Machine::new(), free_port());
        let mut cluster = Self { servers: Vec::new(), machine, metrics, options };
        cluster.servers = (1..=3).map(|id| cluster.start(id)).collect();
        cluster
    }

    fn start(&self, id: u16) -> KillOnDrop {
        let (data, peers) = (self.machine.path(id), self.machine.peers());
        let (number, metrics) = (id.to_string(), format!("127.0.0.1:{}", self.metrics + id - 1));
        let mut arguments = vec!["serve", "--stop-with-input", "--id", &number, "--peers", &peers];
        arguments.extend(["--data", &data, "--metrics", &metrics]);
        arguments.extend(self.options);
        arguments.extend(short_log(self.options));
        fs::create_dir_all(&data).unwrap();
        let mut command = Command::new(env::current_exe().unwrap());
        command.args(["--exact", "slow_disks::child", "--ignored", "--nocapture"]);
        command.env(ARGUMENTS, arguments.join("\n")).env(DELAY_FILE, self.delay_file(id));
        command.env_remove("KVRAFT_PASSWORD").stdin(Stdio::piped()).stdout(Stdio::null());
        KillOnDrop(command.stderr(File::create(data + "/log").unwrap()).spawn().unwrap())
    }

    fn process(&mut self, id: u16) -> &mut process::Child {
        &mut self.servers[usize::from(id) - 1].0
    }

    fn delay_file(&self, id: u16) -> String {
        self.machine.path(id) + ".delay"
    }

    /// Sets how long the syncs of a server wait, also one that is waiting.
    fn delay_syncs(&self, id: u16, millis: u64) {
        let new = self.machine.path("new-delay");
        fs::write(&new, millis.to_string()).unwrap();
        fs::rename(new, self.delay_file(id)).unwrap();
    }

    fn figure(&self, id: u16, name: &str) -> u64 {
        let info = self.machine.client(id).ask("INFO");
        let value = info.lines().find_map(|it| it.strip_prefix(name)?.strip_prefix(':'));
        value.unwrap_or_else(|| panic!("no {name} in {info}")).parse().unwrap()
    }

    /// Waits until a server other than `old` leads, and returns it. No server has the number 0.
    fn leader_after(&self, old: u16) -> u16 {
        let mut leader = None;
        deadline::until(|| {
            let mut others = (1..=3).filter(|id| *id != old);
            leader = others.find(|id| self.figure(*id, "leader_id") == u64::from(*id));
            leader.is_some()
        });
        leader.unwrap()
    }

    /// Returns the recordings of a server, the oldest first.
    fn recordings(&self, id: u16) -> Vec<(u64, PathBuf)> {
        let files = fs::read_dir(self.machine.path(id)).unwrap().map(|it| it.unwrap().path());
        let numbered = files.filter_map(|path| {
            let number = path.file_name()?.to_str()?.strip_prefix("recording-")?.parse().ok()?;
            Some((number, path))
        });
        numbered.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Checks that the key of a writer has each of these words, and no word twice.
    fn check_once(&self, id: u16, key: &str, answered: &[String]) {
        let mut value = String::new();
        deadline::until(|| {
            value = self.machine.client(id).ask(&format!("GET {key}"));
            value.starts_with('|')
        });
        let mut words = BTreeSet::new();
        for word in value.split('|').filter(|word| !word.is_empty()) {
            assert!(words.insert(word), "server {id} has {word} twice");
        }
        for word in answered {
            assert!(words.contains(word.as_str()), "server {id} lacks {word}");
        }
    }
}

/// A client of one server that appends unique words to a key, until it is dropped.
struct Writer {
    key: String,
    answered: Arc<Mutex<Vec<String>>>,
}

impl Writer {
    fn start(cluster: &Cluster, id: u16) -> Self {
        let writer = Self { key: format!("key-{id}"), answered: Arc::default() };
        let (key, answered) = (writer.key.clone(), Arc::downgrade(&writer.answered));
        let port = cluster.machine.port(id);
        spawn(move || {
            let mut number = 0;
            while Self::append(port, &key, &mut number, &answered).is_err()
                && answered.strong_count() > 0
            {
                sleep(Duration::from_millis(20));
            }
        });
        writer
    }

    fn append(
        port: u16,
        key: &str,
        number: &mut u64,
        answered: &Weak<Mutex<Vec<String>>>,
    ) -> io::Result<()> {
        let mut socket = BufReader::new(deadline::socket(TcpStream::connect(("127.0.0.1", port))?));
        while let Some(answered) = answered.upgrade() {
            *number += 1;
            let (word, mut reply) = (format!("{key}.{number}"), String::new());
            socket.get_mut().write_all(format!("APPEND {key} |{word}|\r\n").as_bytes())?;
            if socket.read_line(&mut reply)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if reply.starts_with(':') {
                answered.lock().unwrap().push(word);
            }
            sleep(Duration::from_millis(2));
        }
        Ok(())
    }

    fn answered(&self) -> Vec<String> {
        self.answered.lock().unwrap().clone()
    }
}

/// Waits until each writer has got 20 more answers.
#[track_caller]
fn wait_for_writes(writers: &[Writer]) {
    let count = |writer: &Writer| writer.answered.lock().unwrap().len();
    let before: Vec<_> = writers.iter().map(count).collect();
    deadline::until(|| writers.iter().zip(&before).all(|(it, before)| count(it) >= before + 20));
}

#[test]
#[ignore = "long"]
fn clients_go_on_while_the_disk_of_the_leader_hangs_for_good() {
    let cluster = Cluster::new(&[]);
    let writers = [1, 2, 3].map(|id| Writer::start(&cluster, id));
    wait_for_writes(&writers);
    let old = cluster.leader_after(0);
    let began = Instant::now();
    cluster.delay_syncs(old, FOR_GOOD);
    let new = cluster.leader_after(old);
    println!("server {new} leads {:?} after the disk of server {old} hung", began.elapsed());
    wait_for_writes(&writers);

    deadline::until(|| cluster.figure(old, "disk_hangs") == 1);
    let health = get(connect(cluster.metrics + old - 1), "/health");
    assert!(health.starts_with("HTTP/1.1 503 ") && health.contains("disk hangs"), "{health}");
    let (cause, mut text) = (format!("{} (its disk hangs", cluster.machine.address(old)), None);
    let names_cause = wait_for(120, || {
        let status =
            deadline::output(program().args(["status", "--check", &cluster.machine.peers()]));
        let errors = String::from_utf8([status.stdout, status.stderr].concat()).unwrap();
        status.status.code() == Some(3) && text.insert(errors).contains(&cause)
    });
    assert!(names_cause, "{text:?}");

    if cfg!(target_os = "linux") {
        check_memory(&cluster, old);
    } else {
        support::skip("measuring the memory of a server needs Linux");
    }
    wait_for_writes(&writers);
    for writer in &writers {
        for id in 1..=3 {
            cluster.check_once(id, &writer.key, &writer.answered());
        }
    }
    assert_eq!(cluster.figure(old, "disk_hangs"), 1);
}

/// Writes 200 MB through a server whose disk hangs. It must keep less than half of that.
fn check_memory(cluster: &Cluster, id: u16) {
    let before = cluster.figure(id, "memory_bytes");
    let (mut client, value) = (cluster.machine.client(id), "x".repeat(500_000));
    let command = format!("*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n${}\r\n{value}", value.len());
    for _ in 0..400 {
        deadline::until(|| client.ask(&command) == "OK");
    }
    let after = cluster.figure(id, "memory_bytes");
    println!("its memory has gone from {before} to {after} bytes");
    assert!(after < before + 100_000_000, "from {before} to {after} bytes");
}

/// `torture` has a short test with these faults whose replay also checks Raft's safety rules.
#[test]
#[ignore = "long"]
fn a_run_with_slow_syncs_a_hang_and_a_kill_can_be_repeated() {
    let mut cluster = Cluster::new(&["--record=8000000", "--log-limit", "65536"]);
    for id in 1..=3 {
        cluster.delay_syncs(id, 5 * u64::from(id));
    }
    let writers = [1, 2, 3].map(|id| Writer::start(&cluster, id));
    wait_for_writes(&writers);
    let old = cluster.leader_after(0);
    cluster.delay_syncs(old, FOR_GOOD);
    cluster.leader_after(old);
    wait_for_writes(&writers);
    cluster.delay_syncs(old, 20);
    deadline::until(|| cluster.figure(old, "disk_hangs") == 0);

    let latest = |id| cluster.recordings(id).last().unwrap().0;
    let before = [1, 2, 3].map(|id| (id, latest(id)));
    let set = format!("SET large {}", "x".repeat(20_000));
    let waits_for_next = |id| Path::new(&cluster.machine.path(id)).join("next-recording").exists();
    deadline::until(|| {
        // The next file begins only between two snapshots. Under steady writes, a slow disk has no
        // such moment before the recording reaches its limit.
        if !(1..=3).any(waits_for_next) {
            cluster.machine.client(old).ask(&set);
        }
        before.iter().all(|&(id, number)| latest(id) > number)
    });

    // The kill loses the running batch and the open one.
    let killed = cluster.leader_after(0);
    cluster.delay_syncs(killed, 300);
    wait_for_writes(&writers);
    cluster.process(killed).kill().unwrap();
    deadline::wait(cluster.process(killed));
    cluster.delay_syncs(killed, 5);
    cluster.servers[usize::from(killed) - 1] = cluster.start(killed);
    wait_for_writes(&writers);
    for writer in writers {
        cluster.check_once(killed, &writer.key, &writer.answered());
    }

    for id in 1..=3 {
        assert!(deadline::wait(cluster.process(id)).success(), "{}", cluster.machine.log(id));
        let mut last = None;
        for (_, recording) in cluster.recordings(id) {
            let (disk, difference) = replay(&recording);
            assert_eq!(difference, None, "{}", recording.display());
            last = Some(disk);
        }
        check_same(cluster.machine.path(id).as_ref(), &last.unwrap());
    }
}

#[test]
fn a_leader_that_is_told_to_stop_first_syncs_what_it_has_answered() {
    let mut cluster = Cluster::new(&[]);
    let writers = [1, 2, 3].map(|id| Writer::start(&cluster, id));
    let (leader, answered) = loop {
        let leader = cluster.leader_after(0);
        let term = cluster.figure(leader, "term");
        cluster.delay_syncs(leader, 700);
        wait_for_writes(&writers);
        let answered: Vec<_> = writers.iter().flat_map(Writer::answered).collect();
        // On a slow machine, another server may have taken over.
        let leads = cluster.figure(leader, "leader_id") == u64::from(leader);
        if leads && cluster.figure(leader, "term") == term {
            break (leader, answered);
        }
        cluster.delay_syncs(leader, 0);
    };
    let server = cluster.process(leader);
    let _input = server.stdin.take(); // Its end would stop the server, too.
    let kill = format!("kill -TERM {}", server.id());
    assert!(deadline::output(Command::new("sh").args(["-c", &kill])).status.success());
    assert!(deadline::wait(server).success(), "{}", cluster.machine.log(leader));

    let folder = PathBuf::from(cluster.machine.path(leader));
    let journal = open_journal(&folder);
    let mut stored: Vec<_> = journal.log().flat_map(|it| journal.record(it).to_vec()).collect();
    // A snapshot may have replaced the beginning of the log.
    for file in fs::read_dir(&folder).unwrap().map(Result::unwrap) {
        if file.file_name().to_string_lossy().starts_with("parts-") {
            stored.extend(fs::read(file.path()).unwrap());
        }
    }
    let words: BTreeSet<_> = stored.split(|byte| *byte == b'|').collect();
    for word in answered {
        assert!(words.contains(word.as_bytes()), "the data directory lacks {word}");
    }
}

/// Lets a sync of the leader end between `pause` and `resume`, and checks that the time until
/// `resume` doesn't count as the disk's.
fn check_pause_is_no_sync_time(pause: fn(&Cluster, u16), resume: fn(&Cluster, u16)) {
    const PAUSE: Duration = Duration::from_secs(2);
    let cluster = Cluster::new(&[crate::script_kill::NO_LIMIT]);
    let mut client = cluster.machine.client(1);
    deadline::until(|| client.ask("RPUSH queue job").parse::<u8>().is_ok());
    let leader = cluster.leader_after(0);
    let sync_time = || {
        let info = cluster.machine.client(leader).ask("INFO");
        let seconds = info.lines().find_map(|it| it.strip_prefix("sync_seconds:")).unwrap();
        Duration::from_secs_f64(seconds.parse().unwrap())
    };
    let (began, before) = (Instant::now(), sync_time());
    cluster.delay_syncs(leader, FOR_GOOD);
    client.ask("SET a 1");
    let syncs = cluster.figure(leader, "syncs");
    pause(&cluster, leader);
    cluster.delay_syncs(leader, 0);
    sleep(PAUSE);
    resume(&cluster, leader);
    deadline::until(|| cluster.figure(leader, "syncs") > syncs);
    let time = sync_time().saturating_sub(before);
    assert!(time + PAUSE / 2 < began.elapsed(), "{time:?} of {:?}", began.elapsed());
}

#[test]
#[ignore = "long"]
fn a_freeze_is_not_blamed_on_the_disk() {
    use crate::thaws::signal;
    check_pause_is_no_sync_time(
        |cluster, id| signal(&cluster.servers[usize::from(id) - 1], "STOP"),
        |cluster, id| signal(&cluster.servers[usize::from(id) - 1], "CONT"),
    );
}

#[test]
#[ignore = "long"]
fn a_long_script_is_not_blamed_on_the_disk() {
    check_pause_is_no_sync_time(
        |Cluster { machine, .. }, id| {
            let script = "EVAL_RO 'while true do end' 0";
            crate::script_kill::begin(machine, &mut machine.client(id), script);
        },
        |cluster, id| assert_eq!(cluster.machine.client(id).ask("SCRIPT KILL"), "OK"),
    );
}
