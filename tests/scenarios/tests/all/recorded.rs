//! Recordings of servers, as the runtime makes them, and their replay.

use harness::recorded::{RecordedRun, replay};
use kvraft::rsm::Reads;
use kvraft_engine::recorded::Setup;
use kvraft_engine::{Config, Gateway, GatewayCall, MessageOf, Once};
use kvraft_store::recorded::program;
use kvraft_store::{Command, Store};
use labrpc::recording::{Input, Recorder, Slice, Start};
use labrpc::{Context, Disk, Event, Instant, NodeId, Notes, Persister, Process, Rng};
use raft::Raft;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

type Server = Gateway<Store, Raft>;
type Message = MessageOf<Once<Store>, Raft>;
type Cx<'a> = Context<'a, Message>;

/// What clients add to a counter.
const AMOUNT: i64 = 7_654_321;

fn setup() -> Setup {
    let config = Config {
        raft: raft::Config { pre_vote: true, check_quorum: true, ..Default::default() },
        max_raft_state: Some(2000),
        reads: Reads::Index,
        part_bytes: Some(300),
        shares_room: true,
    };
    Setup::of::<Store>(3, config, usize::MAX)
}

/// A server whose process runs.
struct Running {
    server: Server,
    rng: Rng,
    recorder: Recorder<Vec<u8>>,
    loopback: VecDeque<Message>,
    /// The session of its only client, and whether that waits for an answer.
    session: usize,
    is_waiting: bool,
    /// At which size of the recording to prepare the next one.
    next_at: usize,
    /// The time at its start.
    zero: u64,
}

/// Three servers that are recorded, in simulated time.
struct Cluster {
    rng: Rng,
    now: u64,
    disks: [Disk; 3],
    running: [Option<Running>; 3],
    /// The messages on their way, by the time of their arrival.
    messages: BTreeMap<(u64, usize, usize, u64), Message>,
    sent: u64,
    /// When the last message from one server to another arrives. None overtakes it.
    last: [[u64; 3]; 3],
    recordings: [Vec<Vec<u8>>; 3],
    boots: u32,
    /// How often a recording went on in another one.
    continued: u32,
    /// How many entries a server loses when it starts again.
    lost: u64,
}

impl Cluster {
    fn new(seed: u64) -> Self {
        let mut cluster = Self {
            rng: Rng::new(seed),
            now: 1_000_000_000,
            disks: Default::default(),
            running: Default::default(),
            messages: BTreeMap::new(),
            sent: 0,
            last: [[0; 3]; 3],
            recordings: Default::default(),
            boots: 0,
            continued: 0,
            lost: 0,
        };
        (0..3).for_each(|server| cluster.boot(server));
        cluster
    }

    fn start(server: usize, seed: u64, zero: u64) -> Start {
        // The clocks of the machines differ by minutes.
        let clock = zero + server as u64 * 100_000_000_000;
        let setup = labgob::encode(&setup()).into();
        Start { me: NodeId::new(server as u16), cluster: 1, seed, clock, program: program(), setup }
    }

    fn boot(&mut self, server: usize) {
        self.boots += 1;
        let (seed, zero) = (self.rng.next_u64(), self.now);
        let start = Self::start(server, seed, zero);
        let disk = &mut self.disks[server];
        disk.truncate(disk.log().end.saturating_sub(self.lost));
        let mut recorder = Recorder::new(Vec::new(), &start, disk).unwrap();
        recorder.begin_step(Instant::ZERO, true, &Input::Boot);
        let (mut rng, mut outbox, mut notes) = (Rng::new(seed), Vec::new(), Notes::off());
        let disk = &mut recorder.disk(disk);
        let cx =
            &mut Context::new(start.me, Instant::ZERO, &mut rng, disk, &mut outbox, &mut notes);
        let mut gateway = setup().boot(cx, Store::large(usize::MAX));
        let session = gateway.open();
        let call = labgob::encode(&GatewayCall::<Command>::Open);
        recorder.prepare_step(Instant::ZERO, true);
        recorder.add_calls(&call);
        let loopback = VecDeque::new();
        self.running[server] = Some(Running {
            server: gateway,
            rng,
            recorder,
            loopback,
            session,
            is_waiting: false,
            next_at: 10_000,
            zero,
        });
        self.send(server, outbox);
    }

    fn send(&mut self, from: usize, outbox: Vec<(NodeId, Message)>) {
        for (to, message) in outbox {
            if to.index() == from {
                self.running[from].as_mut().unwrap().loopback.push_back(message);
            } else {
                let at = self.now + self.rng.between(100_000..5_000_000);
                let last = &mut self.last[from][to.index()];
                *last = at.max(*last);
                self.sent += 1;
                self.messages.insert((*last, from, to.index(), self.sent), message);
            }
        }
    }

    /// Takes a step of a server, and those that handle its messages to itself.
    fn step(
        &mut self,
        server: usize,
        input: &Input<Slice<'_>>,
        call: impl FnOnce(&mut Server, &mut Cx<'_>),
    ) {
        let Some(running) = &mut self.running[server] else { return };
        let (me, now) = (NodeId::new(server as u16), Instant::from_nanos(self.now - running.zero));
        let (mut outbox, mut notes) = (Vec::new(), Notes::off());
        running.recorder.begin_step(now, true, input);
        let disk = &mut running.recorder.disk(&mut self.disks[server]);
        call(
            &mut running.server,
            &mut Context::new(me, now, &mut running.rng, disk, &mut outbox, &mut notes),
        );
        running.is_waiting &= running.server.next_finished().is_none();
        self.send(server, outbox);
        self.handle_own_message(server);
    }

    fn handle_own_message(&mut self, server: usize) {
        if let Some(message) = self.running[server].as_mut().unwrap().loopback.pop_front() {
            self.step(server, &Input::OwnMessage, |it, cx| it.on_message(cx, cx.me, message));
        }
    }

    /// Ends the process of a server.
    fn kill(&mut self, server: usize) {
        if let Some(Running { mut recorder, .. }) = self.running[server].take() {
            recorder.flush().unwrap();
            self.recordings[server].push(recorder.get_ref().clone());
        }
    }

    /// Goes on with the recording of a server in another file, if that is possible now.
    fn continue_recording(&mut self, server: usize) {
        let Some(running) = &mut self.running[server] else { return };
        running.recorder.flush().unwrap();
        if !running.recorder.copy_part(&self.disks[server]).unwrap() {
            if running.recorder.get_ref().len() > running.next_at {
                running.next_at = usize::MAX;
                running.recorder.prepare_next(Vec::new()).unwrap();
            }
            return;
        }
        let Some(memory) = running.server.memory() else { return };
        self.recordings[server].push(running.recorder.get_ref().clone());
        let seed = running.rng.next_u64();
        running.rng = Rng::new(seed);
        let start = Self::start(server, seed, running.zero);
        let now = Instant::from_nanos(self.now - running.zero);
        self.continued += 1;
        running.recorder.begin_next(&start, now, &memory, &self.disks[server]).unwrap();
        running.next_at = running.recorder.get_ref().len() + 10_000;
    }

    /// Runs for some time, in which clients write, and servers are killed and started again.
    fn run(&mut self, time: Duration) {
        let end = self.now + time.as_nanos() as u64;
        while self.now < end {
            self.now += 100_000;
            while let Some(entry) = self.messages.first_entry()
                && entry.key().0 <= self.now
            {
                let (_, from, to, _) = *entry.key();
                let message = entry.remove();
                let (from, content) = (NodeId::new(from as u16), labgob::encode(&message));
                let input = Input::Message(from, Slice(&content));
                self.step(to, &input, |it, cx| it.on_message(cx, from, message));
            }
            for server in 0..3 {
                let Some(running) = &self.running[server] else {
                    if self.rng.chance(1, 5000) {
                        self.boot(server);
                    }
                    continue;
                };
                let now = Instant::from_nanos(self.now - running.zero);
                if running.server.next_wakeup().is_some_and(|at| at <= now) {
                    self.step(server, &Input::Wakeup, Server::on_wakeup);
                }
                self.continue_recording(server);
                if self.rng.chance(1, 60_000) {
                    self.kill(server);
                } else if self.rng.chance(1, 100) {
                    self.write(server);
                }
            }
        }
        (0..3).for_each(|server| self.kill(server));
    }

    fn write(&mut self, server: usize) {
        let key = format!("secret{}", self.rng.below(30));
        let op = if self.rng.chance(1, 10) {
            Command::Add { key: "counter".into(), amount: AMOUNT }
        } else {
            Command::Append { key: key.as_str().into(), value: "secret".repeat(9).as_str().into() }
        };
        let Some(running) = &mut self.running[server] else { return };
        if !std::mem::replace(&mut running.is_waiting, true) {
            let session = running.session;
            let call = labgob::encode(&GatewayCall::Start(session, op.clone()));
            self.step(server, &Input::Calls(Slice(&call)), |it, cx| it.start(cx, session, op));
        }
    }

    fn replay(&self) -> RecordedRun {
        let recordings = self.recordings.iter().zip(1..).flat_map(|(recordings, server)| {
            recordings
                .iter()
                .zip(1..)
                .map(move |(bytes, number)| (format!("{server}/{number}"), bytes.clone()))
        });
        let recordings: Vec<_> = recordings.collect();
        let service = |setup: &Setup| Store::large(setup.max_data);
        replay(&recordings, service, None).unwrap()
    }
}

#[test]
fn a_replay_repeats_each_life_in_all_its_recordings() {
    for seed in 0..5 {
        let mut cluster = Cluster::new(seed);
        cluster.run(Duration::from_secs(20));
        assert!(cluster.continued > 10, "{}", cluster.continued);
        let mut run = cluster.replay();
        let difference =
            run.lives.iter().find(|life| !life.ends_with("wrote the same to its disk"));
        assert_eq!((difference, &run.failure), (None, &None), "seed {seed}");
        let (mut boots, mut crashes, mut arrived) = (0, 0, 0);
        for record in &run.trace {
            match &record.event {
                Event::Boot { .. } => boots += 1,
                Event::Crash { .. } => crashes += 1,
                Event::Deliver { from, sent, .. } if Some(*from) != record.node => {
                    arrived += 1;
                    let delay = record.at.since(*sent);
                    assert!(delay < Duration::from_millis(10), "seed {seed}: {record}");
                }
                _ => {}
            }
        }
        assert_eq!(boots, cluster.boots, "a life with several recordings begins once");
        let shows = |run: &RecordedRun| {
            let page = run.html("");
            ["secret".to_string(), AMOUNT.to_string()].map(|data| page.contains(&data))
        };
        assert_eq!(shows(&run), [true; 2]);
        run.hide_data();
        assert_eq!(shows(&run), [false; 2]);
        assert!(crashes >= boots - 3 && arrived > 1000, "{crashes} of {boots}, {arrived}");
    }
}

fn violated_property(cluster: &Cluster) -> Option<String> {
    cluster.replay().failure.map(|failure| failure.property)
}

#[test]
fn a_replay_compares_the_servers() {
    for seed in 0..5 {
        let [mut cluster, other] = [seed, seed + 100].map(|seed| {
            let mut cluster = Cluster::new(seed);
            cluster.run(Duration::from_secs(3));
            cluster
        });
        // Both clusters have a leader in term 1, and different entries.
        cluster.recordings[0] = other.recordings[0].clone();
        let property = violated_property(&cluster).unwrap();
        assert!(["election safety", "log matching"].contains(&&*property), "{seed}: {property}");
    }
}

#[test]
fn a_program_without_levels_is_named_if_the_replay_fails() {
    let (valid, present) = (labgob::encode(&GatewayCall::<Command>::Open), program());
    for (missing, calls, warnings) in [
        (", level", valid.clone(), 0),
        (", level", vec![99], 1),
        (", revision", valid, 0),
        (", revision", vec![99], 1),
    ] {
        let program = present.split_once(missing).unwrap().0.to_string();
        let start = Start { program, ..Cluster::start(0, 7, 0) };
        let mut recorder = Recorder::new(Vec::new(), &start, &Disk::default()).unwrap();
        recorder.begin_step(Instant::ZERO, true, &Input::Boot);
        recorder.prepare_step(Instant::ZERO, true);
        recorder.add_calls(&calls);
        recorder.flush().unwrap();
        let files = [("old".to_string(), recorder.get_ref().clone())];
        let run = replay(&files, |_| Store::large(usize::MAX), None).unwrap();
        assert_eq!(
            run.warnings.iter().filter(|it| it.contains("another version")).count(),
            warnings
        );
    }
}

#[test]
fn recordings_of_two_clusters_are_refused() {
    let files = |cluster: u64| {
        let start = Start { cluster, ..Cluster::start(0, 7, 0) };
        let recorder = Recorder::new(Vec::new(), &start, &Disk::default()).unwrap();
        (format!("recording of {cluster}"), recorder.get_ref().clone())
    };
    let result = replay(&[files(1), files(2)], |_| Store::large(usize::MAX), None);
    let error = result.map(drop).unwrap_err();
    assert!(error.contains("recording of 1 and recording of 2 belong to different"), "{error}");
}

#[test]
fn a_replay_notices_that_a_committed_entry_is_lost() {
    let properties = (0..50).filter_map(|seed| {
        let mut cluster = Cluster { lost: 100, ..Cluster::new(seed) };
        cluster.run(Duration::from_secs(5));
        violated_property(&cluster)
    });
    let properties: Vec<String> = properties.collect();
    // Most runs have no harm: the server that lost entries must also win an election.
    assert!(!properties.is_empty());
    assert!(properties.iter().all(|it| it == "leader completeness"), "{properties:?}");
}
