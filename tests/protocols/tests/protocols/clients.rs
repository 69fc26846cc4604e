//! The ready clients, with a register that owns a disk handle.

use crate::node::{A, ms};
use labrpc::{Context, Disk, DiskHandle, Instant, NodeId, Persister, Process};
use linearizability::{CasRegister, RegisterOp, RegisterRet};
use workload::{Service, Workload};

#[derive(Clone, Copy, PartialEq)]
enum Mistake {
    ClearsBeforeSaving,
    NeverFlushes,
    RefusesReads,
}

struct Register {
    disk: DiskHandle,
    answer: Option<(u64, RegisterRet)>,
    mistake: Option<Mistake>,
    steps_during_sync: bool,
}

impl Service for Register {
    type Model = CasRegister;

    fn on_call(&mut self, cx: &mut Context<'_, ()>, id: u64, op: &RegisterOp) -> bool {
        if let RegisterOp::Write(value) = op {
            if self.mistake == Some(Mistake::ClearsBeforeSaving) {
                self.disk.save_snapshot(&[]);
            }
            self.disk.save_snapshot(&labgob::encode(value));
            self.answer = Some((id, RegisterRet::Written));
        } else if self.mistake != Some(Mistake::RefusesReads) {
            let value = labgob::decode(&self.disk.snapshot()).unwrap_or(0);
            self.answer = Some((id, RegisterRet::Value(value)));
        }
        if self.mistake != Some(Mistake::NeverFlushes) {
            self.disk.flush(cx.disk);
        }
        self.answer.is_some()
    }

    fn next_answer(&mut self) -> Option<(u64, RegisterRet)> {
        self.answer.take()
    }
}

impl Process for Register {
    type Message = ();
    fn on_message(&mut self, _: &mut Context<'_, ()>, _: NodeId, (): ()) {}
    fn on_wakeup(&mut self, _: &mut Context<'_, ()>) {}
    fn next_wakeup(&self) -> Option<Instant> {
        None
    }
    fn steps_during_sync(&self) -> bool {
        self.steps_during_sync
    }
}

fn run(mistake: Option<Mistake>) -> protocols::Outcome {
    let test = Workload::register().simulation(|world, clients| {
        let steps_during_sync = world.seed() % 2 == 0;
        clients.add(world, move |cx| {
            let disk = DiskHandle::open(cx.disk);
            Register { disk, answer: None, mistake, steps_during_sync }
        });
        world.set_sync_time(A, ms(world.seed() % 3 * 5));
    });
    test.run()
}

#[test]
fn an_answer_counts_only_when_its_step_is_durable() {
    run(None).unwrap();
}

#[test]
fn the_writes_of_a_handle_tear_and_need_a_flush() {
    for mistake in [Mistake::ClearsBeforeSaving, Mistake::NeverFlushes] {
        assert_eq!(run(Some(mistake)).unwrap_err().property, "the history is linearizable");
    }
}

#[test]
fn a_history_without_reads_is_no_pass() {
    let failure = run(Some(Mistake::RefusesReads)).unwrap_err();
    assert!(failure.reason.ends_with("no read has got one"), "{failure}");
}

#[test]
fn a_handle_reads_what_an_earlier_one_has_flushed() {
    let mut disk = Disk::default();
    let handle = DiskHandle::open(&disk);
    for index in 1..=4 {
        handle.append(index, &[index as u8]);
    }
    handle.truncate(4);
    handle.save_snapshot(b"up to 1");
    handle.trim(2);
    handle.flush(&mut disk);
    let next = DiskHandle::open(&disk);
    assert_eq!((next.log(), next.record(3), next.snapshot()), (2..4, vec![3], b"up to 1".into()));
    disk.trim(9);
    assert_eq!(DiskHandle::open(&disk).log(), 9..9);
}
