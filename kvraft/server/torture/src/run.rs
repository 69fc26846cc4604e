//! Rounds of faults, recovery, and the check of all answers.

use crate::Settings;
use crate::admin::Admin;
use crate::clients::{Client, Round, Trouble};
use crate::connection::Address;
use crate::faults::{Counts, Fault, Faults};
use crate::fixed_keys::FixedKeys;
use crate::groups::{Groups, in_group};
use crate::load::Load;
use crate::queues::{JobFigures, Queues};
use crate::record::Figures;
use crate::servers::{Servers, Setup, State};
use crate::{disk, moves};
use labrpc::Rng;
use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::slice;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, Scope, sleep};
use std::time::{Duration, Instant};

/// How long the faults of a round last.
const ROUND: std::ops::Range<Duration> = Duration::from_secs(5)..Duration::from_secs(20);

/// How often progress is reported if the output isn't a terminal.
const REPORT_EVERY: Duration = Duration::from_secs(60);

/// An attempt to use a server can't last longer, unless this whole program was stopped meanwhile.
const LONGEST_ATTEMPT: Duration = Duration::from_secs(10);

/// Set by the first signal, such as Ctrl-C. The run then ends after its round.
static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// What a run with several groups has in addition.
struct Store {
    admin: Admin,
    fixed_keys: FixedKeys,
}

struct Run<'a> {
    settings: &'a Settings,
    seed: u64,
    folder: &'a Path,
    groups: Groups,
    /// `None` if there is only one group.
    store: Option<&'a Store>,
    /// `None` without `--data`.
    load: Option<&'a Load>,
    /// The kinds of faults from which each round draws some.
    possible: Vec<Fault>,
    end: Instant,
    rounds: u64,
    faults: Counts,
    answers: Figures,
    /// `None` until a round has had queues.
    jobs: Option<JobFigures>,
    longest_recovery: Duration,
}

/// Runs the whole test.
///
/// # Errors
/// If a server or an answer is wrong. The text says what happened and where the data is.
pub(crate) fn run(settings: &Settings) -> Result<(), String> {
    let seed = match settings.seed {
        Some(seed) => seed,
        None => getrandom::u32().map_err(|error| format!("no random seed: {error}"))?.into(),
    };
    if settings.groups > 1 && settings.update_from.is_some() {
        return Err("--update-from works with one group only: leave out --groups".into());
    }
    let program = (settings.groups > 1).then(|| Admin::find_program(settings.kvraft.as_deref()));
    let program = program.transpose()?;
    let setup = draw_setup(settings, seed);
    let folder = tempfile::Builder::new().prefix("torture-").tempdir();
    let folder = folder.map_err(|error| format!("can't create a folder for the data: {error}"))?;
    ctrlc::set_handler(|| {
        if IS_INTERRUPTED.swap(true, Ordering::Relaxed) {
            std::process::exit(130);
        }
    })
    .map_err(|error| format!("can't handle signals: {error}"))?;
    print_setup(seed, &setup, settings.clients, folder.path());
    let groups = Groups::new(folder.path(), &setup)?;
    let admin = program.map(|program| Admin::new(program, folder.path(), &groups));
    let store = admin.map(|admin| Store { admin, fixed_keys: FixedKeys::new(seed) });
    let possible = Fault::possible(&groups.all, &settings.only);
    if possible.is_empty() {
        return Err("--only: none of these faults is possible here: see 'Needs' in --help".into());
    }
    let load = settings.data.map(|bytes| Load::new(bytes, settings.writes));
    let mut run = Run {
        settings,
        seed,
        folder: folder.path(),
        groups,
        store: store.as_ref(),
        load: load.as_ref(),
        possible,
        end: Instant::now() + settings.time,
        rounds: 0,
        faults: Counts::default(),
        answers: Figures::default(),
        jobs: None,
        longest_recovery: Duration::ZERO,
    };
    let result = run.run().and_then(|()| run.check_moves()).and_then(|()| run.groups.replay());
    println!("{}", run.summary());
    match &result {
        Ok(_) if !setup.records => println!("no violation"),
        Ok(steps) => println!("replayed the last {steps} steps\nno violation"),
        Err(_) => println!("FAILED"),
    }
    let Err(why) = result else { return Ok(()) };
    let mut kept = run.groups.each(|_, servers| servers.keep_recordings());
    if !setup.records {
        kept = Err("A run with --data or --large has no recordings".into());
    }
    let data = where_data_is(run.groups.all[0].folder(), setup.uses_disks, kept);
    drop(run);
    let _ = folder.keep();
    let commands = store.map(|it| format!("\nThe commands are in {}", it.admin.log.display()));
    Err(format!("{why}\n{data}{}", commands.unwrap_or_default()))
}

fn print_setup(seed: u64, setup: &Setup, clients: u16, folder: &Path) {
    let groups =
        if setup.groups > 1 { format!("{} groups of ", setup.groups) } else { String::new() };
    println!(
        "seed {seed}, {groups}{} servers, {clients} clients, a snapshot every {} KiB in parts of {} KiB, {} TLS, {} proxy, data in {}",
        setup.count,
        setup.log_limit >> 10,
        setup.part_bytes >> 10,
        if setup.uses_tls { "with" } else { "without" },
        if setup.uses_proxy { "with a" } else { "without" },
        folder.display()
    );
}

/// Draws how the servers run.
fn draw_setup(settings: &Settings, seed: u64) -> Setup {
    let count = usize::from(settings.groups * settings.servers);
    let is_filled = settings.data.is_some();
    let disks = (!settings.no_disks && !is_filled).then(|| disk::prepare(count));
    if let Some(Err(why)) = &disks {
        println!("skipped: disks that fail or lose power need Linux and root ({why})");
    }
    let mut rng = Rng::stream(seed, [0; 3]);
    let mut setup = Setup {
        groups: settings.groups,
        count: settings.servers,
        // Small logs, so that there are many snapshots.
        log_limit: (64 << 10) << rng.below(7).min(rng.below(7)),
        part_bytes: *rng.pick(&[1 << 10, 32 << 10, 256 << 10]).expect("there are sizes"),
        uses_tls: rng.chance(1, 3),
        replaces: settings.replace,
        uses_disks: disks == Some(Ok(())),
        disk_bytes: if settings.large { 2 * disk::BYTES } else { disk::BYTES },
        uses_proxy: rng.chance(2, 3) || settings.link_speed.is_some(),
        records: !is_filled && !settings.large,
        earlier: settings.update_from.clone().map(|it| (it, Rng::stream(seed, [0, 0, 1]))),
    };
    if is_filled {
        // With small parts, a snapshot would take minutes.
        (setup.log_limit, setup.part_bytes) = (4 << 20, 256 << 10);
    }
    setup
}

/// Says where to look after a failure. `kept` is whether the recordings were copied, or why not.
fn where_data_is(folder: &Path, uses_disks: bool, kept: Result<(), String>) -> String {
    let folder = folder.display();
    let data = if uses_disks {
        format!("To see the data of server 1:\n    mount -o loop {folder}/1.disk {folder}/1")
    } else {
        format!("The data of server 1 is in {folder}/1")
    };
    let replay = kept.err().unwrap_or_else(|| {
        format!(
            "To repeat the last steps of all servers, and draw them:\n    cargo run --release -p \
             lab -- replay {folder}/recordings --html run.html"
        )
    });
    format!("The log of server 1 is {folder}/1.log. {data}\n{replay}")
}

impl Run<'_> {
    fn run(&mut self) -> Result<(), String> {
        match self.store {
            Some(store) => self.create_store(store)?,
            None => create_cluster(&mut self.groups.all[0], Rng::stream(self.seed, [3, 0, 0]))?,
        }
        let servers = self.groups.addresses();
        if let Some(load) = self.load {
            self.wait_for_answers(&servers[..1], "start", |server, _| load.fill(server))?;
            self.end = Instant::now() + self.settings.time;
        }
        if let Some(speed) = self.settings.link_speed {
            for network in self.groups.all.iter().filter_map(|it| it.network.as_ref()) {
                network.limit_speed(speed);
            }
        }
        match self.load {
            Some(load) => load.write_during(&servers, || self.run_rounds())?,
            None => self.run_rounds()?,
        }
        self.groups.stop()
    }

    fn run_rounds(&mut self) -> Result<(), String> {
        let has_slow_links = self.settings.link_speed.is_some();
        let is_terminal = io::stdout().is_terminal();
        let mut reported = Instant::now();
        let is_interrupted = || IS_INTERRUPTED.load(Ordering::Relaxed);
        while self.rounds == 0 || Instant::now() < self.end && !is_interrupted() {
            self.rounds += 1;
            let round = Round::new(self.seed, self.rounds, &self.groups, has_slow_links);
            let result = self.run_round(&round);
            result.map_err(|why| format!("{why}\n{}", round.record.save(self.folder)))?;
            if is_terminal {
                print!("\r\x1b[K{}", self.summary());
                let _ = io::stdout().flush();
            } else if reported.elapsed() >= REPORT_EVERY {
                println!("{}", self.summary());
                reported = Instant::now();
            }
        }
        if is_terminal {
            print!("\r\x1b[K");
        }
        Ok(())
    }

    /// Starts all servers, fills the first group, and lets the others join. The first round begins while their slots still
    /// move. Crashes during the creation of a cluster take long, and runs with one group test them.
    fn create_store(&mut self, Store { admin, fixed_keys }: &Store) -> Result<(), String> {
        let count = self.settings.servers.into();
        self.groups.each(|_, servers| (0..count).try_for_each(|it| servers.start(it)))?;
        let first = &self.groups.addresses()[..1];
        self.wait_for_answers(first, "start", |server, _| fixed_keys.fill(server))?;
        for group in 1..self.groups.all.len() {
            admin.join(group, &mut self.groups, self.settings.recovery)?;
        }
        Ok(())
    }

    fn summary(&self) -> String {
        let Figures { answered, unknown, longest_gap } = self.answers;
        let store = self.store.map_or_default(|it| format!("; {}, {}", it.fixed_keys, it.admin));
        let jobs = self.jobs.as_ref().map_or_default(|it| format!("; {it}"));
        let load = self.load.map_or_default(|it| format!("; {it}"));
        let replacements = self.describe_replacements();
        format!(
            "round {}: {answered} operations, {unknown} more without outcome{jobs}{load}; {}{store}{replacements}; at most {:.1} s without service, {:.1} s to recover",
            self.rounds,
            self.faults,
            longest_gap.as_secs_f64(),
            self.longest_recovery.as_secs_f64()
        )
    }

    fn describe_replacements(&self) -> String {
        if !self.settings.replace {
            return String::new();
        }
        let all = || self.groups.all.iter().map(|servers| &servers.replacements);
        let ended: u64 = all().map(|it| it.ended).sum();
        let longest = all().map(|it| it.longest).max().unwrap_or_default().as_secs_f64();
        format!("; {ended} replacements ended, each within {longest:.1} s")
    }

    fn run_round(&mut self, round: &Round) -> Result<(), String> {
        let write = |server: &Address, value| round.write(server, value);
        // Clients can use the servers once the cluster exists.
        self.wait_for_answers(&round.servers, "start", write)?;
        if let Some(Store { admin, .. }) = self.store {
            // A join needs all servers, so during faults it mostly fails.
            for (group, _) in admin.numbers().filter(|(_, number)| *number == 0) {
                admin.join(group, &mut self.groups, self.settings.recovery)?;
            }
        }
        let queues = (!self.settings.no_queues).then(|| Queues::new(round.number, self.settings));
        if let Some(queues) = &queues {
            self.wait_for_answers(&round.servers[..1], "start", |server, _| queues.create(server))?;
        }
        let updates = self.groups.is_mixed() && Instant::now() + self.settings.time / 2 > self.end;
        let result: Result<(), String> = thread::scope(|scope| {
            for id in 1..=self.settings.clients {
                let client = Client::new(id.into(), round);
                scope.spawn(|| client.run());
            }
            if let Some(store) = self.store {
                scope.spawn(|| store.fixed_keys.watch(round));
            }
            if let Some(queues) = &queues {
                queues.start(scope, round);
            }
            let result = self.inject_faults(scope, round, updates).and_then(|()| {
                let recovery = self.wait_for_answers(&round.servers, "fault", write)?;
                self.longest_recovery = self.longest_recovery.max(recovery);
                self.wait_for_replacements(recovery)
            });
            round.is_over.store(true, Ordering::Relaxed);
            result
        });
        let Figures { answered, unknown, longest_gap } = round.record.figures();
        self.answers.answered += answered;
        self.answers.unknown += unknown;
        self.answers.longest_gap = self.answers.longest_gap.max(longest_gap);
        round.failure().map_or(result, Err)?;
        if let Some(queues) = &queues {
            self.wait_for_answers(&round.servers, "job", |server, _| queues.check(server))?;
            self.wait_for_answers(&round.servers[..1], "job", |server, _| queues.delete(server))?;
            queues.add_figures(self.jobs.get_or_insert_default());
        }
        self.check_round(round)
    }

    /// Injects faults into each group and moves slots, all at the same time. Then repairs all servers. If `updates` is
    /// true, first updates the servers.
    fn inject_faults<'scope>(
        &mut self,
        scope: &'scope Scope<'scope, '_>,
        round: &'scope Round,
        updates: bool,
    ) -> Result<(), String> {
        let stream =
            |kind, number: usize| Rng::stream(self.seed, [kind, self.rounds, number as u64]);
        let mut rngs: Vec<_> = (0..self.groups.all.len()).map(|group| stream(2, group)).collect();
        let end = self.end.min(Instant::now() + rngs[0].duration(&ROUND));
        if updates {
            self.groups.each(|_, servers| servers.update_all(self.settings.recovery))?;
        }
        let (moves, others): (Vec<_>, Vec<_>) =
            self.possible.iter().partition(|it| **it == Fault::Move);
        let (counts, count) = (&self.faults, rngs.len());
        thread::scope(|threads| {
            for (group, (servers, mut rng)) in self.groups.all.iter_mut().zip(rngs).enumerate() {
                // Few moves would end if all groups had faults all the time.
                let is_spared = count > 1 && rng.chance(1, 4);
                let possible = Fault::draw(&mut rng, if is_spared { &[] } else { &others });
                let repairs = vec![None; servers.addresses().len()];
                let faults =
                    Faults { servers, rng, possible, counts, repairs, network_repair: None };
                threads.spawn(move || {
                    if let Err(why) = faults.run(scope, round, end) {
                        round.fail(in_group(group, count, why));
                    }
                });
            }
            if let Some(store) = self.store.filter(|_| !moves.is_empty()) {
                // In some rounds, two commands change the plan at the same time.
                for number in 1..=stream(4, 0).between(1..3) {
                    let rng = stream(4, number as usize);
                    threads.spawn(move || moves::run(&store.admin, round, end, rng, counts));
                }
            }
        });
        round.failure().map_or(Ok(()), Err)
    }

    /// Waits until each replacement has ended, while the clients go on. The last fault was `waited`
    /// ago.
    fn wait_for_replacements(&mut self, mut waited: Duration) -> Result<(), String> {
        let limit = self.settings.recovery;
        self.groups.each(|_, servers| {
            let mut last = Instant::now();
            while servers.replaces
                && let Some(why) = servers.unfinished_replacement()
            {
                if waited > limit {
                    return Err(format!("{} s after the last fault, {why}", waited.as_secs()));
                }
                servers.check()?;
                sleep(Duration::from_millis(100));
                waited += last.elapsed().min(LONGEST_ATTEMPT);
                last = Instant::now();
            }
            Ok(())
        })
    }

    /// Fails if no command such as `kvraft move` has succeeded in a long run, which then proves nothing about moves.
    fn check_moves(&self) -> Result<(), String> {
        const LONG: Duration = Duration::from_secs(60);
        let is_long = self.settings.time >= LONG && Instant::now() >= self.end;
        if is_long && self.possible.contains(&Fault::Move) && self.faults.get(Fault::Move) == 0 {
            return Err("no command that moves slots has succeeded".into());
        }
        Ok(())
    }

    /// Checks the answers of a round and what the servers have, once the clients have stopped.
    fn check_round(&mut self, round: &Round) -> Result<(), String> {
        let servers = &round.servers[..];
        if let Some(Store { admin, fixed_keys }) = self.store {
            admin.wait_for_rest(fixed_keys, &mut self.groups, self.settings.recovery)?;
            let server = &servers[self.rounds as usize % servers.len()];
            self.wait_for_answers(slice::from_ref(server), "move", |it, _| {
                fixed_keys.read_all(it)
            })?;
        }
        self.wait_for_answers(servers, "write", |server, _| round.read_all(server))?;
        // Any server can answer for one that lags behind, so this needs a check of its own.
        for group in servers.chunks(self.settings.servers.into()) {
            let index = |server: &Address, name| server.figure("raft", name, LONGEST_ATTEMPT);
            let committed = group.iter().filter_map(|it| index(it, "commit_index")).max();
            self.wait_for_answers(group, "write", |server, _| {
                let applied = index(server, "applied_index");
                Ok(applied.is_some() && applied >= committed)
            })?;
        }
        if let Some(load) = self.load {
            self.wait_for_answers(servers, "write", |server, _| load.check(server))?;
        }
        round.record.check()?;
        // The next round has other keys. It counts all keys, so these must not vanish in its middle.
        self.wait_for_answers(&servers[..1], "write", |server, _| round.delete_all(server))
            .map(drop)
    }

    /// Repeats `attempt` with each server until it has an answer, with a new value each time. Returns
    /// how long that took.
    fn wait_for_answers(
        &mut self,
        servers: &[Address],
        after: &str,
        attempt: impl Fn(&Address, String) -> Result<bool, Trouble>,
    ) -> Result<Duration, String> {
        let (mut waited, mut last) = (Duration::ZERO, Instant::now());
        for (server, address) in servers.iter().enumerate() {
            for attempts in 1_u64.. {
                let result = attempt(address, format!("{after}.{server}.{attempts}|"));
                waited += last.elapsed().min(LONGEST_ATTEMPT);
                last = Instant::now();
                match result {
                    Ok(true) => break,
                    Err(Trouble::Wrong(why)) => return Err(why),
                    Ok(false) | Err(Trouble::Lost) => {}
                }
                self.groups.check()?;
                self.groups.each(|_, servers| servers.update_if_too_old(self.settings.recovery))?;
                if waited > self.settings.recovery {
                    return Err(format!(
                        "{} doesn't answer, or lags behind, {} s after the last {after}",
                        self.groups.name(address),
                        waited.as_secs()
                    ));
                }
                sleep(Duration::from_millis(20));
            }
        }
        Ok(waited)
    }
}

/// Starts all servers for the first time, and kills some while they create the cluster. The
/// creation must go on at the next start.
fn create_cluster(servers: &mut Servers, mut rng: Rng) -> Result<(), String> {
    let count = servers.addresses().len();
    for crashes in (0..5).rev() {
        for server in 0..count {
            if servers.state(server) == State::Down {
                servers.start(server)?;
            }
        }
        sleep(rng.duration(&(Duration::ZERO..Duration::from_millis(60))));
        for server in 0..count {
            if crashes > 0 && rng.chance(1, 2) {
                if servers.have_disks() && rng.chance(1, 2) {
                    servers.cut_power(&[server], &mut rng)?;
                } else {
                    servers.kill(server);
                }
            }
        }
    }
    Ok(())
}
