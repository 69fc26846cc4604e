//! A register under the clients of `workload` 0.7.0.

use labrpc::{AnyProcess, Context, Instant, NodeId, Process, Simulation};
use linearizability::{CasRegister, Kv, RegisterOp, RegisterRet};
use std::time::Duration;
use workload::{Clients, Service, Workload};

struct Register {
    value: i64,
    answers: Vec<(u64, RegisterRet)>,
    careless: bool, // plants a bug
}

impl Service for Register {
    type Model = CasRegister;

    fn on_call(&mut self, cx: &mut Context<'_, ()>, id: u64, op: &RegisterOp) -> bool {
        if let RegisterOp::Write(value) = *op {
            if !self.careless {
                cx.disk.save_state(&value.to_le_bytes());
            }
            self.value = value;
            self.answers.push((id, RegisterRet::Written));
        } else {
            self.answers.push((id, RegisterRet::Value(self.value)));
        }
        true
    }

    fn next_answer(&mut self) -> Option<(u64, RegisterRet)> {
        self.answers.pop()
    }
}

impl Process for Register {
    type Message = ();

    fn on_message(&mut self, _: &mut Context<'_, ()>, _: NodeId, (): ()) {}

    fn on_wakeup(&mut self, _: &mut Context<'_, ()>) {}

    fn next_wakeup(&self) -> Option<Instant> {
        None
    }
}

/// The `Failure::case` that 0.7.0 has found for the careless register.
const SAVED: &str = "seed 42, crash n0#33 968.75ms";

fn register(careless: bool) -> Simulation<'static, AnyProcess<()>> {
    Workload::register()
        .interval(Duration::from_millis(50))
        .timeout(Duration::from_millis(500))
        .simulation(move |world, clients: &Clients<Register>| {
            clients.add(world, move |cx| {
                let value = cx.disk.state().try_into().map_or(0, i64::from_le_bytes);
                Register { value, answers: Vec::new(), careless }
            });
        })
        .all_faults()
        .jobs(1)
}

pub fn a_lost_write_is_found() {
    assert!(register(false).seeds(0..5).check().runs() >= 5);
    let failure = register(true).replay_exactly(SAVED).run().unwrap_err();
    assert_eq!(failure.property, "the history is linearizable", "{failure}");
}

/// This function is only type-checked.
fn other_workloads() -> (Workload<Kv>, Workload<CasRegister>) {
    register(true).on_failure(workload::page("register.html")).check();
    (Workload::kv(), Workload::new(CasRegister::default(), |_rng, _id| RegisterOp::Read))
}
