//! Figures that a server collects about its clients and its leaders.

use crate::last_backup::LastBackup;
use crate::log_target::LOG;
use crate::monitoring::Published;
use labrpc::{Instant, NodeId};
use log::info;
use runtime::internal::Occupancy;
use std::time::Duration;

/// How often [`Figures`] are published.
const PUBLISH_EVERY: Duration = Duration::from_secs(1);

/// The [recent](Figures::recent) figures cover at least this time, and at most twice as much.
const RECENT: Duration = Duration::from_secs(10);

/// The figures that the frontend collects.
#[derive(Clone, Debug)]
#[doc(alias = "metrics")]
pub struct Figures {
    /// The port for clients.
    pub port: u16,
    /// The addresses at which clients reach the first servers, if they are known.
    pub servers: Vec<String>,
    /// Their addresses for each other.
    pub(crate) names: Vec<String>,
    pub(crate) cluster: u64,
    pub(crate) election_timeout: Duration,
    /// The text for monitoring, which is replaced once a second.
    pub(crate) published: Published,
    pub(crate) publish_at: Instant,
    /// Answers that are sent at the end of this turn: the number of requests, when they
    /// began, and when their answers were known.
    unsent: Vec<(usize, Instant, Instant)>,
    /// How many requests were answered, and how long they took.
    pub(crate) answered: Latencies,
    /// How many requests ended with a `NoAnswer`.
    pub(crate) unanswered: u64,
    pub(crate) occupancy: Occupancy,
    pub(crate) refused_clients: u64,
    pub(crate) input_bytes: u64,
    pub(crate) output_bytes: u64,
    pub(crate) leader_changes: u64,
    leader: Option<NodeId>,
    /// Whether the server knows that its cluster has removed it.
    pub(crate) is_removed: bool,
    pub(crate) has_hanging_disk: bool,
    /// `None` in a simulated server.
    pub(crate) last_backup: Option<LastBackup>,
    /// Two earlier copies of `answered`, each with its time.
    earlier: [(Instant, Latencies); 2],
}

impl Figures {
    /// Creates the counters of a server that has just started.
    pub fn new(port: u16, published: Published) -> Self {
        Self {
            port,
            servers: Vec::new(),
            names: Vec::new(),
            cluster: 0,
            election_timeout: Duration::from_millis(500),
            published,
            publish_at: Instant::ZERO,
            unsent: Vec::new(),
            answered: Latencies::default(),
            unanswered: 0,
            occupancy: Occupancy::default(),
            refused_clients: 0,
            input_bytes: 0,
            output_bytes: 0,
            leader_changes: 0,
            leader: None,
            is_removed: false,
            has_hanging_disk: false,
            last_backup: None,
            earlier: [(); 2].map(|()| (Instant::ZERO, Latencies::default())),
        }
    }

    /// Notes the answers to requests that began together. `on_sent` counts them.
    pub(crate) fn on_answers(&mut self, requests: usize, began: Instant, now: Instant) {
        self.unsent.push((requests, began, now));
    }

    /// Counts the requests whose answers have been sent. `last_sent` is when answers were last
    /// sent.
    pub(crate) fn on_sent(&mut self, last_sent: Instant) {
        if self.unsent.last().is_some_and(|&(_, _, known)| known <= last_sent) {
            for (requests, began, _) in self.unsent.drain(..) {
                self.answered.add(requests, last_sent.since(began));
            }
        }
    }

    /// Notes which leader the server knows now.
    pub(crate) fn on_leader(&mut self, leader: Option<NodeId>) {
        if self.leader != leader {
            self.leader = leader;
            if let Some(leader) = leader {
                self.leader_changes += 1;
                info!(target: LOG, "server {} leads", leader.index() + 1);
            }
        }
    }

    /// Returns whether to [publish](Self::publish) the figures now.
    pub(crate) fn is_due(&self, now: Instant) -> bool {
        now >= self.publish_at
    }

    pub(crate) fn publish(&mut self, metrics: Option<String>, now: Instant) {
        if let Some(metrics) = metrics {
            self.published.set(metrics);
        }
        self.publish_at = now + PUBLISH_EVERY;
        if now.since(self.earlier[1].0) >= RECENT {
            self.earlier.swap(0, 1);
            self.earlier[1] = (now, self.answered.clone());
        }
    }

    /// Returns the requests that were answered recently, and the length of that period.
    pub(crate) fn recent(&self, now: Instant) -> (Latencies, Duration) {
        let (since, before) = &self.earlier[0];
        (self.answered.since(before), now.since(*since))
    }
}

/// A histogram of the times that requests took. The limit of each bucket is twice that of the
/// bucket before. The last bucket has no limit.
#[derive(Clone, Debug, Default)]
pub(crate) struct Latencies {
    buckets: [u64; 18],
    /// The sum of all times.
    pub total: Duration,
}

impl Latencies {
    fn add(&mut self, requests: usize, time: Duration) {
        // The limits are powers of two, so the number of bits is the index of the bucket.
        let excess = (time.as_micros() as u64).saturating_sub(1) / 64;
        let bucket = excess.bit_width() as usize;
        self.buckets[bucket.min(self.buckets.len() - 1)] += requests as u64;
        self.total += time * requests as u32;
    }

    /// Returns the longest time that belongs to a bucket: from 64 µs to 4.2 s.
    fn limit(bucket: usize) -> Duration {
        Duration::from_micros(64 << bucket)
    }

    pub(crate) fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// Returns the mean time.
    pub(crate) fn mean(&self) -> Duration {
        mean(self.total, self.count())
    }

    /// Returns the 99th percentile, rounded up to the limit of its bucket. Returns zero if there
    /// are no requests.
    pub(crate) fn p99(&self) -> Duration {
        if self.count() == 0 {
            return Duration::ZERO;
        }
        let slow = self.count() / 100;
        let is_enough = |&(_, count): &(Duration, u64)| self.count() - count <= slow;
        self.cumulative().find(is_enough).map_or(Self::limit(self.buckets.len() - 1), |it| it.0)
    }

    /// Returns the limit of each bucket except the last, and how many requests took at most that
    /// long.
    pub(crate) fn cumulative(&self) -> impl Iterator<Item = (Duration, u64)> {
        let finite = &self.buckets[..self.buckets.len() - 1];
        finite.iter().enumerate().scan(0, |sum, (bucket, count)| {
            *sum += count;
            Some((Self::limit(bucket), *sum))
        })
    }

    fn since(&self, earlier: &Self) -> Self {
        let mut difference = self.clone();
        for (count, before) in difference.buckets.iter_mut().zip(earlier.buckets) {
            *count -= before;
        }
        difference.total -= earlier.total;
        difference
    }
}

/// Returns the mean of some times, or zero if there are none.
pub(crate) fn mean(total: Duration, count: u64) -> Duration {
    total.div_f64(count.max(1) as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figures() -> Figures {
        Figures::new(0, Published::default())
    }

    fn at(secs: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(secs)
    }

    #[test]
    fn latencies_are_rough_but_never_too_short() {
        let ms = Duration::from_millis;
        let mut latencies = Latencies::default();
        assert_eq!((latencies.mean(), latencies.p99()), (ms(0), ms(0)));
        latencies.add(99, ms(3));
        latencies.add(1, ms(900));
        assert_eq!(latencies.mean(), Duration::from_micros(11_970));
        assert_eq!(latencies.p99(), Duration::from_micros(4_096));
        latencies.add(1, Duration::from_secs(60));
        assert_eq!(latencies.p99(), Duration::from_micros(1_048_576));
        assert_eq!(latencies.cumulative().last().unwrap().1, 100, "one took longer than any limit");
        assert_eq!(latencies.count(), 101);

        for bucket in 0..latencies.buckets.len() - 1 {
            let mut latencies = Latencies::default();
            latencies.add(1, Latencies::limit(bucket));
            latencies.add(1, Latencies::limit(bucket) + Duration::from_micros(1));
            assert_eq!(latencies.buckets[bucket..bucket + 2], [1, 1]);
        }
    }

    #[test]
    fn an_answer_takes_until_it_is_sent() {
        let mut figures = figures();
        figures.on_answers(3, at(10), at(11));
        figures.on_sent(at(9));
        assert_eq!(figures.answered.count(), 0, "not sent yet");
        figures.on_sent(at(14));
        assert_eq!(
            (figures.answered.count(), figures.answered.mean()),
            (3, Duration::from_secs(4))
        );
        figures.on_sent(at(15));
        assert_eq!(figures.answered.count(), 3, "each counts once");
    }

    #[test]
    fn recent_figures_forget_what_is_older_than_twenty_seconds() {
        let mut figures = figures();
        figures.answered.add(500, Duration::from_secs(1));
        for secs in 0..=25 {
            figures.answered.add(2, Duration::from_millis(1));
            assert_eq!(figures.recent(at(secs)).0.count() > 500, secs <= 20, "after {secs} s");
            assert!(figures.is_due(at(secs)));
            figures.publish(None, at(secs));
            assert!(!figures.is_due(at(secs)));
        }
        let (recent, time) = figures.recent(at(25));
        assert_eq!((recent.count(), time), (30, Duration::from_secs(15)));
        assert_eq!(figures.answered.count(), 552);
    }

    #[test]
    fn each_new_leader_counts_once() {
        let mut figures = figures();
        let leader = |id| Some(NodeId::new(id));
        for leader in [None, leader(1), leader(1), None, leader(1), leader(2), None] {
            figures.on_leader(leader);
        }
        assert_eq!(figures.leader_changes, 3);
    }
}
