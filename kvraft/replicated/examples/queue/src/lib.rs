//! A job queue. A worker takes a job for a while. If it doesn't finish in time, another one gets it.

use replicated::{At, Machine};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

const LEASE: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Queue {
    pub waiting: VecDeque<Job>,
    /// By their leases, which end in this order.
    pub taken: BTreeMap<u64, (Duration, Job)>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Job {
    pub id: u64,
    pub lease: Option<u64>,
    pub body: Value,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Op {
    Push(Value),
    Take,
    Finish { lease: u64 },
}

impl Machine for Queue {
    type Op = Op;
    type Reply = Option<Job>;

    fn apply(&mut self, op: &Op, at: At) -> Option<Job> {
        match op {
            Op::Push(body) => {
                self.waiting.push_back(Job { id: at.index, lease: None, body: body.clone() });
                self.waiting.back().cloned()
            }
            Op::Take => {
                let job = Job { lease: Some(at.index), ..self.waiting.pop_front()? };
                self.taken.insert(at.index, (at.now + LEASE, job.clone()));
                Some(job)
            }
            Op::Finish { lease } => Some(Job { lease: None, ..self.taken.remove(lease)?.1 }),
        }
    }

    fn deadline(&self) -> Option<Duration> {
        self.taken.values().next().map(|(until, _)| *until)
    }

    fn expire(&mut self, at: At) {
        while let Some(late) = self.taken.first_entry().filter(|it| it.get().0 <= at.now) {
            self.waiting.push_front(late.remove().1);
        }
    }

    fn frees_space(op: &Op) -> bool {
        !matches!(op, Op::Push(_))
    }
}
