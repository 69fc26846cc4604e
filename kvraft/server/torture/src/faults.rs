//! What happens to which server, and when.

use crate::clients::Round;
use crate::groups::GROUP_FIGURES;
use crate::hangs::{self, Hang, HangFigures};
use crate::network::LinkState;
use crate::servers::{QUESTION_LIMIT, Servers, State};
use labrpc::Rng;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{Scope, sleep};
use std::time::{Duration, Instant};

/// How long the kill of a group waits for a slot to be on its way.
const MOVE_LIMIT: Duration = Duration::from_secs(2);

/// What happens to servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The process is killed.
    Kill,
    /// The process is told to stop.
    Stop,
    Pause,
    /// The process is killed, and its files are damaged.
    Damage,
    /// The process is killed, and its folder is replaced by a new one.
    LostFolder,
    PowerCut,
    DeadDisk,
    FullDisk,
    HangingDisk,
    SlowDisk,
    /// The servers are in two sets that don't reach each other.
    Partition,
    /// One set reaches the other, but doesn't hear from it.
    OneWay,
    SlowLink,
    /// All connections between servers break.
    Disconnection,
    /// A command changes where slots should be: see [`moves`](crate::moves).
    Move,
    /// All processes of a group are killed while a slot is on its way.
    GroupKill,
    /// The requests of other groups don't arrive, or the answers to them.
    GroupPartition,
    SlowGroupLink,
}

impl Fault {
    /// All faults, with their names in the summary.
    const ALL: [(Self, &str); 18] = [
        (Self::Kill, "kills"),
        (Self::Stop, "stops"),
        (Self::Pause, "pauses"),
        (Self::Damage, "damaged files"),
        (Self::LostFolder, "lost folders"),
        (Self::PowerCut, "power cuts"),
        (Self::DeadDisk, "dead disks"),
        (Self::FullDisk, "full disks"),
        (Self::HangingDisk, "hanging disks"),
        (Self::SlowDisk, "slow disks"),
        (Self::Partition, "partitions"),
        (Self::OneWay, "one-way partitions"),
        (Self::SlowLink, "slow links"),
        (Self::Disconnection, "broken connections"),
        (Self::Move, "moves"),
        (Self::GroupKill, "group kills"),
        (Self::GroupPartition, "group partitions"),
        (Self::SlowGroupLink, "slow group links"),
    ];

    fn is_possible(self, groups: &[Servers]) -> bool {
        let servers = &groups[0];
        match self {
            Self::Kill
            | Self::Stop
            | Self::Pause
            | Self::Damage
            | Self::SlowDisk
            | Self::HangingDisk => true,
            // With fewer servers, the others can't go on.
            Self::LostFolder => servers.addresses().len() > 2,
            Self::PowerCut | Self::DeadDisk | Self::FullDisk => servers.have_disks(),
            Self::Partition | Self::OneWay | Self::SlowLink | Self::Disconnection => {
                servers.network.is_some()
            }
            Self::Move | Self::GroupKill => groups.len() > 1,
            Self::GroupPartition | Self::SlowGroupLink => {
                groups.len() > 1 && servers.network.is_some()
            }
        }
    }

    /// Finds a fault by its name in the summary, in which hyphens can replace spaces.
    pub(crate) fn parse(name: &str) -> Result<Self, String> {
        let names = || Self::ALL.iter().map(|(_, name)| name.replace(' ', "-"));
        let found = names().position(|it| it == name.replace(' ', "-"));
        found
            .map(|it| Self::ALL[it].0)
            .ok_or_else(|| format!("the faults are {}", names().collect::<Vec<_>>().join(", ")))
    }

    /// Returns the faults that can hit these groups. Unless `only` is empty, returns none but those.
    pub(crate) fn possible(groups: &[Servers], only: &[Self]) -> Vec<Self> {
        let all = Self::ALL.into_iter().map(|(fault, _)| fault);
        let wanted = all.filter(|fault| only.is_empty() || only.contains(fault));
        wanted.filter(|fault| fault.is_possible(groups)).collect()
    }

    /// Draws the faults of a round. Each is on about half the time, because some bugs appear only when
    /// other faults are off. In some rounds, there are only power cuts and hangs: a journal uses its
    /// old files again only after it has run for a while.
    pub(crate) fn draw(rng: &mut Rng, possible: &[Self]) -> Vec<Self> {
        if possible.contains(&Self::PowerCut) && rng.chance(1, 3) {
            let has_hangs = possible.contains(&Self::HangingDisk) && rng.chance(1, 2);
            return if has_hangs {
                vec![Self::PowerCut, Self::HangingDisk]
            } else {
                vec![Self::PowerCut]
            };
        }
        let drawn: Vec<_> = possible.iter().copied().filter(|_| rng.chance(1, 2)).collect();
        if drawn.is_empty() { possible.first().copied().into_iter().collect() } else { drawn }
    }
}

/// How often each fault has happened. One that hits all servers at once counts once.
#[derive(Default)]
pub(crate) struct Counts {
    faults: [AtomicU64; Fault::ALL.len()],
    hangs: Mutex<HangFigures>,
}

impl Counts {
    pub(crate) fn add(&self, fault: Fault) {
        self.faults[fault as usize].fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn get(&self, fault: Fault) -> u64 {
        self.faults[fault as usize].load(Ordering::Relaxed)
    }

    fn hangs(&self) -> MutexGuard<'_, HangFigures> {
        self.hangs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seen = Fault::ALL.into_iter().filter(|(fault, _)| self.get(*fault) > 0);
        let counts: Vec<_> = seen.map(|(it, name)| format!("{} {name}", self.get(it))).collect();
        write!(f, "faults: {}", counts.join(", "))?;
        if self.get(Fault::HangingDisk) > 0 {
            write!(f, "; {}", self.hangs())?;
        }
        Ok(())
    }
}

/// Returns a random time below one of these limits, in milliseconds.
pub(crate) fn draw_time(rng: &mut Rng, limits: &[u64]) -> Duration {
    let limit = *rng.pick(limits).expect("there are limits");
    rng.duration(&(Duration::ZERO..Duration::from_millis(limit)))
}

/// Injects faults into the servers of a group, which all run, and repairs them.
pub(crate) struct Faults<'a> {
    pub servers: &'a mut Servers,
    pub rng: Rng,
    /// What can happen.
    pub possible: Vec<Fault>,
    pub counts: &'a Counts,
    /// When to repair each server.
    pub repairs: Vec<Option<Instant>>,
    pub network_repair: Option<Instant>,
}

impl Faults<'_> {
    /// Injects faults until `end` or until the round is over, and then repairs all servers.
    ///
    /// # Errors
    /// If a server fails by itself.
    pub(crate) fn run<'scope>(
        mut self,
        scope: &'scope Scope<'scope, '_>,
        round: &'scope Round,
        mut end: Instant,
    ) -> Result<(), String> {
        if self.possible.contains(&Fault::HangingDisk) {
            let began = Instant::now();
            self.measure_hang(round)?;
            end += began.elapsed();
        }
        let mut next = Instant::now() + draw_time(&mut self.rng, &[100, 500, 1000]);
        loop {
            let now = Instant::now();
            let is_over = now >= end || round.is_over();
            self.servers.check()?;
            for server in 0..self.repairs.len() {
                if self.repairs[server].take_if(|at| is_over || *at <= now).is_some() {
                    // While a server catches up, it depends on others.
                    next = next.min(now + draw_time(&mut self.rng, &[100, 1000, 4000]));
                    self.repair(scope, round, server)?;
                }
            }
            if self.network_repair.take_if(|at| is_over || *at <= now).is_some() {
                self.repair_network();
            }
            if is_over {
                return Ok(());
            }
            if next <= now {
                self.inject(round)?;
                next = Instant::now() + draw_time(&mut self.rng, &[100, 1000, 4000]);
            }
            sleep(Duration::from_millis(5));
        }
    }

    /// Lets one disk hang as the only fault, and measures the waits of clients. Only at the start of
    /// a round are all servers known to be healthy.
    fn measure_hang(&mut self, round: &Round) -> Result<(), String> {
        let count = self.repairs.len();
        let has_other_groups = round.servers.len() > count;
        if count < 3 || has_other_groups || self.servers.is_mixed() || self.servers.awaits_data() {
            return Ok(());
        }
        // The clients of the round connect meanwhile.
        sleep(Duration::from_millis(200));
        let Some(victim) = self.draw_hanging_server() else { return Ok(()) };
        let hang = self.begin_hang(&[victim])?;
        let mut healthy = round.servers.clone();
        healthy.remove(victim);
        let end = Instant::now() + self.rng.duration(&hangs::TIMES);
        let wait = hangs::longest_wait(round, &healthy, end);
        self.counts.hangs().add_wait(hang, wait);
        self.repairs[victim] = Some(Instant::now());
        Ok(())
    }

    /// Draws the leader in half of the cases, and otherwise a follower.
    fn draw_hanging_server(&mut self) -> Option<usize> {
        let leader = self.servers.leader();
        let mut followers = self.running();
        followers.retain(|it| Some(*it) != leader);
        let follower = self.rng.pick(&followers).copied();
        if self.rng.chance(1, 2) { leader.or(follower) } else { follower.or(leader) }
    }

    fn begin_hang(&mut self, victims: &[usize]) -> Result<Hang, String> {
        // An earlier version doesn't follow the plan for its syncs.
        let freezes = self.servers.is_mixed() || self.rng.chance(1, 3);
        let hang = if freezes && self.servers.have_disks() { Hang::Writes } else { Hang::Syncs };
        self.counts.add(Fault::HangingDisk);
        if self.servers.leader().is_some_and(|leader| victims.contains(&leader)) {
            self.counts.hangs().at_leader += 1;
        }
        for &victim in victims {
            self.servers.hang_disk(victim, hang)?;
        }
        Ok(hang)
    }

    /// Lets the syncs of a server go on, or cuts its power. The running servers may lose theirs,
    /// too: then only their disks have what was answered during the hang.
    fn end_hang(&mut self, server: usize) -> Result<(), String> {
        if !self.servers.have_disks() || self.rng.chance(1, 2) {
            return self.servers.speed_disk_up(server);
        }
        let mut victims = if self.rng.chance(1, 2) { self.running() } else { Vec::new() };
        victims.push(server);
        self.counts.add(Fault::PowerCut);
        self.counts.hangs().power_cuts += 1;
        self.servers.cut_power_in_hang(&victims, &mut self.rng)?;
        victims.into_iter().try_for_each(|victim| self.servers.start(victim))
    }

    fn running(&self) -> Vec<usize> {
        (0..self.repairs.len()).filter(|&it| self.servers.state(it) == State::Running).collect()
    }

    /// Draws the servers that a fault hits.
    fn draw_victims(&mut self, fault: Fault, round: &Round) -> Vec<usize> {
        let count = self.repairs.len();
        let running = self.running();
        if fault == Fault::GroupKill {
            return if self.wait_for_move(round) { running } else { Vec::new() };
        }
        // Servers in the same room lose power together. Only then do writes depend on every sync. Disks
        // of the same size fill up together. Only then are writes refused. Other groups avoid a single bad link.
        let is_shared = matches!(
            fault,
            Fault::PowerCut | Fault::FullDisk | Fault::GroupPartition | Fault::SlowGroupLink
        );
        if self.rng.chance(if is_shared { 4 } else { 1 }, 8) {
            running
        } else if running.len() > count / 2 + 1 || self.rng.chance(1, 8) {
            if fault == Fault::HangingDisk {
                return self.draw_hanging_server().into_iter().collect();
            }
            let leader = self.servers.leader().filter(|_| self.rng.chance(1, 2));
            let victim = leader.or_else(|| self.rng.pick(&running).copied());
            victim.filter(|victim| running.contains(victim)).into_iter().collect()
        } else {
            Vec::new()
        }
    }

    /// Waits until a server of any group says that a slot is on its way. Returns false if none does in time.
    fn wait_for_move(&mut self, round: &Round) -> bool {
        let end = Instant::now() + MOVE_LIMIT;
        while Instant::now() < end {
            let server = self.rng.pick(&round.servers).expect("there are servers");
            if server.figure(GROUP_FIGURES, "leaving_slots", QUESTION_LIMIT) > Some(0) {
                return true;
            }
            sleep(Duration::from_millis(10));
        }
        false
    }

    fn inject(&mut self, round: &Round) -> Result<(), String> {
        // Each power cut tests only one of many moments, so there must be more of them.
        let cuts_power = self.possible.contains(&Fault::PowerCut) && self.rng.chance(1, 3);
        let Some(&drawn) = self.rng.pick(&self.possible) else { return Ok(()) };
        let replaces = self.servers.replaces
            && self.repairs.len() > 2
            && self.rng.chance(1, 2)
            && !self.servers.awaits_data();
        let fault = if replaces {
            Fault::LostFolder
        } else if cuts_power {
            Fault::PowerCut
        } else {
            drawn
        };
        let victims = self.draw_victims(fault, round);
        // A server that has lost data must have come back before the next one loses any.
        if victims.is_empty()
            || fault == Fault::LostFolder && (victims.len() > 1 || self.servers.awaits_data())
        {
            return Ok(());
        }
        if fault == Fault::HangingDisk {
            self.begin_hang(&victims)?;
            for victim in victims {
                self.repairs[victim] = Some(Instant::now() + self.rng.duration(&hangs::TIMES));
            }
            return Ok(());
        }
        self.counts.add(fault);
        match fault {
            Fault::Partition | Fault::OneWay | Fault::SlowLink | Fault::Disconnection => {
                self.disturb_network(fault, &victims);
                return Ok(());
            }
            Fault::GroupPartition | Fault::SlowGroupLink => {
                self.disturb_entrances(fault, &victims);
                return Ok(());
            }
            Fault::PowerCut => self.servers.cut_power(&victims, &mut self.rng)?,
            Fault::DeadDisk => self.servers.kill_disks(&victims)?,
            _ => {}
        }
        for victim in victims {
            let lasts = draw_time(&mut self.rng, &[50, 2000, 6000]);
            let limit = lasts + Duration::from_secs(5);
            match fault {
                Fault::Kill | Fault::GroupKill => self.servers.kill(victim),
                Fault::Stop => self.servers.stop(victim),
                Fault::Pause => self.servers.pause(victim, limit)?,
                Fault::Damage => self.servers.damage(victim, &mut self.rng)?,
                Fault::LostFolder => self.servers.lose_folder(victim)?,
                Fault::FullDisk => {
                    let free = *self.rng.pick(&[0, 64 << 10, 1 << 20]).expect("there are sizes");
                    self.servers.fill_disk(victim, free)?;
                }
                Fault::SlowDisk => {
                    let delay = *self.rng.pick(&[5, 50, 500]).expect("there are delays");
                    self.servers.slow_disk_down(victim, delay)?;
                }
                _ => {}
            }
            self.repairs[victim] = Some(Instant::now() + lasts);
        }
        Ok(())
    }

    /// Cuts or slows down the links between `victims` and the other servers.
    fn disturb_network(&mut self, fault: Fault, victims: &[usize]) {
        let (lasts, is_reverse) =
            (draw_time(&mut self.rng, &[50, 2000, 10_000]), self.rng.chance(1, 2));
        let delay = *self.rng.pick(&[1, 10, 100]).expect("there are delays");
        let Some(network) = &self.servers.network else { return };
        let is_everywhere = victims.len() == self.repairs.len();
        network.set(|from, to| {
            let [from, to] = [from, to].map(|server| victims.contains(&server));
            match fault {
                Fault::Partition if from != to || is_everywhere => LinkState::Cut,
                Fault::OneWay if from != to && from == is_reverse => LinkState::Cut,
                Fault::SlowLink if from || to => LinkState::Slow(delay),
                _ => LinkState::Open,
            }
        });
        if fault == Fault::Disconnection {
            network.disconnect();
        }
        self.network_repair = Some(Instant::now() + lasts);
    }

    /// Cuts or slows down the links from other groups to `victims`.
    fn disturb_entrances(&mut self, fault: Fault, victims: &[usize]) {
        let states = match fault {
            Fault::GroupPartition => &[LinkState::Cut, LinkState::Unanswered][..],
            _ => &[1, 10, 100].map(LinkState::Slow),
        };
        let state = *self.rng.pick(states).expect("there are states");
        self.network_repair = Some(Instant::now() + draw_time(&mut self.rng, &[50, 2000, 10_000]));
        let Some(network) = &self.servers.network else { return };
        network.set_entrances(|it| if victims.contains(&it) { state } else { LinkState::Open });
    }

    fn repair_network(&mut self) {
        let Some(network) = &self.servers.network else { return };
        // Short interruptions don't break a connection.
        if self.rng.chance(1, 2) {
            network.disconnect();
        }
        network.set(|_, _| LinkState::Open);
        network.set_entrances(|_| LinkState::Open);
    }

    fn repair<'scope>(
        &mut self,
        scope: &'scope Scope<'scope, '_>,
        round: &'scope Round,
        server: usize,
    ) -> Result<(), String> {
        match self.servers.state(server) {
            State::Running => Ok(()),
            State::Down => self.servers.start(server),
            State::DiskFails => self.servers.repair_disk(server),
            State::DiskIsSlow => self.servers.speed_disk_up(server),
            State::SyncsHang => self.end_hang(server),
            State::Paused => {
                let address = self.servers.addresses()[server].clone();
                round.read_after_pause(scope, &address, || self.servers.resume(server))
            }
        }
    }
}
