//! A replicated service: a queue of jobs, saved in parts. It has written `data/recording-0.8.0`.

use kvraft::rsm::{ClusterClock, Outcome, Service, Sessions, Stamp};
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

#[derive(Clone, Debug, Default)]
pub struct Queue {
    jobs: VecDeque<Bytes>,
    taken: u64,
    clock: ClusterClock,
    sessions: Sessions<Answer>,
    /// The jobs that are still to be saved.
    unsaved: VecDeque<Bytes>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Op {
    Add { job: Bytes, at: Stamp },
    Take,
    Count,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Answer {
    Count(u64),
    Job(Option<Bytes>),
    Full,
}

type Head = (u64, ClusterClock, Sessions<Answer>);

impl Service for Queue {
    type Op = Op;
    type Reply = Answer;

    fn apply(&mut self, op: &Op) -> Outcome<Answer> {
        if let Some(answer) = self.refuses(op) {
            return Outcome::Refused(answer);
        }
        Outcome::Done(match op {
            Op::Add { job, at } => {
                self.clock.advance(*at);
                self.jobs.push_back(job.clone());
                Answer::Count(self.jobs.len() as u64)
            }
            Op::Take => {
                let job = self.jobs.pop_front();
                self.taken += u64::from(job.is_some());
                Answer::Job(job)
            }
            Op::Count => Answer::Count(self.jobs.len() as u64),
        })
    }

    fn sessions(&mut self, _: &Op) -> Option<&mut Sessions<Answer>> {
        Some(&mut self.sessions)
    }

    fn is_read(op: &Op) -> bool {
        *op == Op::Count
    }

    fn stamp(op: &mut Op, stamp: Stamp) {
        if let Op::Add { at, .. } = op {
            *at = stamp;
        }
    }

    fn refuses(&self, op: &Op) -> Option<Answer> {
        (matches!(op, Op::Add { .. }) && self.jobs.len() >= 50).then_some(Answer::Full)
    }

    fn save(&self) -> Vec<u8> {
        labgob::encode(&((self.taken, &self.clock, &self.sessions), &self.jobs))
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        let (head, jobs): (Head, _) = labgob::decode(state)?;
        (self.taken, self.clock, self.sessions) = head;
        self.jobs = jobs;
        Ok(())
    }

    fn first_part(&mut self) -> Vec<u8> {
        self.unsaved = self.jobs.clone();
        labgob::encode(&(self.taken, &self.clock, &self.sessions))
    }

    fn next_part(&mut self, min_bytes: usize) -> Option<Vec<u8>> {
        let mut part = Vec::new();
        while part.len() < min_bytes
            && let Some(job) = self.unsaved.pop_front()
        {
            labgob::encode_into(&job, &mut part);
        }
        (!part.is_empty()).then_some(part)
    }

    fn load_part(&mut self, mut part: &[u8], is_first: bool) -> Result<(), labgob::Error> {
        if is_first {
            let (taken, clock, sessions) = labgob::decode(part)?;
            *self = Self { taken, clock, sessions, ..Self::default() };
            return Ok(());
        }
        while !part.is_empty() {
            let (job, rest) = labgob::decode_prefix(part)?;
            self.jobs.push_back(job);
            part = rest;
        }
        Ok(())
    }
}
