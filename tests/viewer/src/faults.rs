//! Periods in which a node was down, paused, slow or cut off.

use crate::page::Lane;
use labrpc::{Event, NodeId, Record};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// If a node has no link to more nodes than this, they are counted instead of named.
const MAX_NAMED: usize = 20;

/// The settings of a node: a word that all texts about the setting contain, and the default.
const SETTINGS: [(&str, &str); 4] = [
    ("message", "0ms per message"),
    ("sync", "0ms per sync"),
    ("clock", "clock drifts by 0 ppm"),
    ("disk", "disk has room"),
];

/// A fault that lasts for some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Fault {
    /// The node has crashed.
    Down,
    /// The node is paused: it keeps its state, but handles no messages and doesn't wake up.
    Paused,
    /// At least one of the node's [settings](SETTINGS) isn't the default.
    Tuned,
    /// The node has no working link to any server.
    CutOff,
    /// The node has no working link to some servers.
    Partitioned,
}

/// A period in which a node had a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct FaultPeriod {
    pub node: usize,
    pub fault: Fault,
    /// The start, in nanoseconds.
    pub from: u64,
    pub to: u64,
    /// A description of the fault, for the page.
    pub text: String,
}

/// Derives the fault periods from a trace.
pub(crate) struct FaultTracker {
    /// For each node, the other servers of its cluster. For a client, all servers.
    peers: Vec<Vec<usize>>,
    cut: BTreeSet<(usize, usize)>,
    isolated: BTreeSet<usize>,
    /// The group of each node in the current partition, if there is one.
    groups: BTreeMap<usize, usize>,
    /// The settings that aren't the default, by the node and the position in [`SETTINGS`].
    settings: BTreeMap<(usize, usize), String>,
    open: BTreeMap<(usize, Fault), (u64, String)>,
    done: Vec<FaultPeriod>,
}

impl FaultTracker {
    /// Returns the fault periods of a run that ended at `end`, in nanoseconds.
    pub(crate) fn periods(trace: &[&Record], lanes: &[Lane], end: u64) -> Vec<FaultPeriod> {
        let mut tracker = Self::new(lanes);
        for record in trace {
            tracker.on_record(record);
        }
        let open: Vec<_> = tracker.open.keys().copied().collect();
        for (node, fault) in open {
            tracker.close(node, fault, end);
        }
        let mut done = tracker.done;
        done.sort_by_key(|period| (period.node, period.fault, period.from));
        done
    }

    fn new(lanes: &[Lane]) -> Self {
        let no_servers = lanes.iter().all(|lane| lane.cluster.is_none());
        let peers = (0..lanes.len()).map(|node| {
            let is_peer = |peer: &usize| match (&lanes[node].cluster, &lanes[*peer].cluster) {
                _ if *peer == node => false,
                (None, None) => no_servers,
                (None, Some(_)) => true,
                (own, cluster) => own == cluster,
            };
            (0..lanes.len()).filter(is_peer).collect()
        });
        Self {
            peers: peers.collect(),
            cut: BTreeSet::new(),
            isolated: BTreeSet::new(),
            groups: BTreeMap::new(),
            settings: BTreeMap::new(),
            open: BTreeMap::new(),
            done: Vec::new(),
        }
    }

    fn on_record(&mut self, record: &Record) {
        let (at, node) = (record.at.as_nanos(), record.node.map(NodeId::index));
        match (&record.event, node) {
            (Event::Crash { point }, Some(node)) => {
                self.close(node, Fault::Paused, at);
                self.open(node, Fault::Down, at, format!("crashed: {point}"));
            }
            (Event::DiskLost, Some(node)) => {
                self.close(node, Fault::Paused, at);
                self.close(node, Fault::Down, at);
                self.open(node, Fault::Down, at, "disk lost".to_string());
            }
            (Event::Boot { .. }, Some(node)) => self.close(node, Fault::Down, at),
            (Event::Pause, Some(node)) => {
                self.open(node, Fault::Paused, at, "paused".to_string());
            }
            (Event::Resume, Some(node)) => self.close(node, Fault::Paused, at),
            (Event::Tune { now }, Some(node)) => self.on_setting(node, at, now),
            _ => {
                if self.update_links(record, node) {
                    self.update_periods(at);
                }
            }
        }
    }

    /// A single period shows all settings of a node, so that none hides another.
    fn on_setting(&mut self, node: usize, at: u64, now: &str) {
        let Some(setting) = SETTINGS.iter().position(|(word, _)| now.contains(word)) else {
            return;
        };
        self.settings.remove(&(node, setting));
        if now != SETTINGS[setting].1 {
            self.settings.insert((node, setting), now.to_string());
        }
        self.close(node, Fault::Tuned, at);
        let changed = self.settings.range((node, 0)..(node + 1, 0));
        let changed: Vec<&str> = changed.map(|(_, text)| text.as_str()).collect();
        if !changed.is_empty() {
            self.open(node, Fault::Tuned, at, changed.join(", "));
        }
    }

    /// Returns whether the event changed any links.
    fn update_links(&mut self, record: &Record, node: Option<usize>) -> bool {
        match (&record.event, node) {
            (Event::Link { to, now }, Some(from)) => match now.as_str() {
                "cut" => self.cut.insert((from, to.index())),
                "mended" => self.cut.remove(&(from, to.index())),
                _ => false,
            },
            (Event::Isolate, Some(node)) => self.isolated.insert(node),
            (Event::Rejoin, Some(node)) => self.isolated.remove(&node),
            (Event::Partition { groups }, _) => {
                self.groups = parse_groups(groups);
                true
            }
            (Event::Heal, _) => {
                self.groups.clear();
                true
            }
            _ => false,
        }
    }

    fn is_cut(&self, from: usize, to: usize) -> bool {
        let is_partitioned = match (self.groups.get(&from), self.groups.get(&to)) {
            (Some(here), Some(there)) => here != there,
            _ => false,
        };
        is_partitioned
            || self.cut.contains(&(from, to))
            || self.isolated.contains(&from)
            || self.isolated.contains(&to)
    }

    /// Opens and closes fault periods after links have changed.
    fn update_periods(&mut self, at: u64) {
        let cut_off: Vec<bool> = (0..self.peers.len()).map(|node| self.is_cut_off(node)).collect();
        for node in 0..self.peers.len() {
            let now = self.link_fault(node, &cut_off);
            for fault in [Fault::CutOff, Fault::Partitioned] {
                let now = now.as_ref().filter(|(is, _)| *is == fault).map(|(_, text)| text);
                if self.open.get(&(node, fault)).map(|(_, text)| text) != now {
                    self.close(node, fault, at);
                    if let Some(text) = now {
                        self.open(node, fault, at, text.clone());
                    }
                }
            }
        }
    }

    /// Returns whether the node has no link that works in both directions.
    fn is_cut_off(&self, node: usize) -> bool {
        let peers = &self.peers[node];
        let is_cut = |&peer: &usize| self.is_cut(node, peer) || self.is_cut(peer, node);
        !peers.is_empty() && peers.iter().all(is_cut)
    }

    /// Returns the fault of a node's links, if any. Links to peers that are themselves cut off
    /// don't count.
    fn link_fault(&self, node: usize, cut_off: &[bool]) -> Option<(Fault, String)> {
        if cut_off[node] {
            return Some((Fault::CutOff, "cut off".to_string()));
        }
        let (mut unlinked, mut texts) = (Vec::new(), Vec::new());
        for &peer in self.peers[node].iter().filter(|&&peer| !cut_off[peer]) {
            match (self.is_cut(node, peer), self.is_cut(peer, node)) {
                (true, true) => unlinked.push(format!("n{peer}")),
                (true, false) => texts.push(format!("can't send to n{peer}")),
                (false, true) => texts.push(format!("can't hear n{peer}")),
                (false, false) => {}
            }
        }
        match unlinked.len() {
            0 => {}
            1..=MAX_NAMED => texts.insert(0, format!("no link to {}", unlinked.join(", "))),
            many => texts.insert(0, format!("no link to {many} nodes")),
        }
        (!texts.is_empty()).then(|| (Fault::Partitioned, texts.join(", ")))
    }

    /// Opens a fault period, unless the node already has an open one for this fault.
    fn open(&mut self, node: usize, fault: Fault, at: u64, text: String) {
        self.open.entry((node, fault)).or_insert((at, text));
    }

    /// Closes the node's open period for this fault, if there is one. Drops periods of length zero.
    fn close(&mut self, node: usize, fault: Fault, at: u64) {
        if let Some((from, text)) = self.open.remove(&(node, fault))
            && from < at
        {
            self.done.push(FaultPeriod { node, fault, from, to: at, text });
        }
    }
}

/// Parses the text of a partition, such as `[n0, n1] | [n2]`. Returns the group of each node.
fn parse_groups(text: &str) -> BTreeMap<usize, usize> {
    let members = text.split('|').enumerate().flat_map(|(group, names)| {
        let names = names.split(|c: char| !c.is_ascii_alphanumeric());
        let node = |name: &str| name.strip_prefix('n')?.parse::<usize>().ok();
        names.filter_map(node).map(move |node| (node, group)).collect::<Vec<_>>()
    });
    members.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Page;
    use labrpc::{CrashPoint, Network, Trace, World};
    use std::time::Duration;

    /// Calls `inject_faults` in a world of three servers and a client, and returns the fault
    /// periods, in milliseconds.
    fn periods(
        inject_faults: impl FnOnce(&mut World<()>),
    ) -> Vec<(usize, Fault, u64, u64, String)> {
        let mut world = World::new(1, Network::reliable());
        world.set_trace(Trace::all());
        for _ in 0..4 {
            world.add(|_| ());
        }
        wait(&mut world);
        inject_faults(&mut world);
        wait(&mut world);
        let mut page = Page::of(&world);
        page.lanes[3].cluster = None;
        let end = world.now().as_nanos();
        let done = FaultTracker::periods(&page.trace, &page.lanes, end).into_iter();
        let ms = |nanos| nanos / 1_000_000;
        done.map(|it| (it.node, it.fault, ms(it.from), ms(it.to), it.text)).collect()
    }

    fn n(node: u16) -> NodeId {
        NodeId::new(node)
    }

    fn wait(world: &mut World<()>) {
        world.run_for(Duration::from_millis(10));
    }

    #[test]
    fn a_node_is_down_from_a_crash_to_the_next_boot() {
        let periods = periods(|world| {
            world.pause(n(1));
            wait(world);
            world.crash(n(1), CrashPoint::Now);
            wait(world);
            world.restart(n(1)).unwrap();
            world.crash(n(2), CrashPoint::Now);
        });
        assert_eq!(
            periods,
            [
                (1, Fault::Down, 20, 30, "crashed: Now".to_string()),
                (1, Fault::Paused, 10, 20, "paused".to_string()),
                (2, Fault::Down, 30, 40, "crashed: Now".to_string()),
            ]
        );
    }

    #[test]
    fn overlapping_reasons_for_a_cut_make_one_period() {
        let periods = periods(|world| {
            world.isolate(n(0));
            wait(world);
            world.partition(&[vec![n(0)], vec![n(1), n(2)]]);
            world.rejoin(n(0));
            wait(world);
            world.heal();
        });
        assert_eq!(periods, [(0, Fault::CutOff, 10, 30, "cut off".to_string())]);
    }

    #[test]
    fn a_partition_names_the_missing_links() {
        let periods = periods(|world| {
            world.partition(&[vec![n(0), n(1)], vec![n(2), n(3)]]);
            wait(world);
            world.partition(&[vec![n(0)], vec![n(2), n(3)]]);
        });
        let all: Vec<_> = periods.iter().map(|it| (it.0, it.2, it.3, it.4.as_str())).collect();
        assert_eq!(
            all,
            [
                (0, 20, 30, "no link to n2"),
                (2, 10, 20, "cut off"),
                (2, 20, 30, "no link to n0"),
                (3, 10, 20, "no link to n0, n1"),
                (3, 20, 30, "no link to n0"),
            ]
        );
    }

    #[test]
    fn a_link_can_be_cut_in_one_direction() {
        let periods = periods(|world| world.cut(n(0), n(2)));
        let texts: Vec<_> = periods.iter().map(|it| (it.0, it.1, it.4.as_str())).collect();
        assert_eq!(
            texts,
            [(0, Fault::Partitioned, "can't send to n2"), (2, Fault::Partitioned, "can't hear n0"),]
        );
    }

    #[test]
    fn settings_share_a_period_until_all_have_their_defaults() {
        let periods = periods(|world| {
            world.set_disk_full(n(0), true);
            wait(world);
            world.set_sync_time(n(0), Duration::from_millis(2));
            world.set_drift(n(0), 5);
            wait(world);
            world.set_disk_full(n(0), false);
            world.set_drift(n(0), 0);
            wait(world);
            world.set_sync_time(n(0), Duration::ZERO);
        });
        let all: Vec<_> = periods.iter().map(|it| (it.1, it.2, it.3, it.4.as_str())).collect();
        assert_eq!(
            all,
            [
                (Fault::Tuned, 10, 20, "disk full"),
                (Fault::Tuned, 20, 30, "2ms per sync, clock drifts by 5 ppm, disk full"),
                (Fault::Tuned, 30, 40, "2ms per sync"),
            ]
        );
    }
}
