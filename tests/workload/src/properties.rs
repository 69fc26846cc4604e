//! What the clients demand of each run.

use crate::clients::Shared;
use crate::{Service, WithClients, WorldOf};
use linearizability::Verdict;
use std::fmt::Write;

fn shared<S: Service>(world: &WorldOf<S>) -> Option<&Shared<S>> {
    world.processes_of::<WithClients<S>>().next().map(|it| &*it.shared)
}

pub(crate) fn is_linearizable<S: Service>(world: &WorldOf<S>) -> Result<(), String> {
    // At the end of a run, this fails `has_new_answers`.
    let Some(shared) = shared::<S>(world) else { return Ok(()) };
    let workload = &shared.workload;
    let mut calls = shared.calls.borrow_mut();
    match (workload.check)(&workload.model, calls.history.operations()).verdict {
        Verdict::Linearizable => Ok(()),
        Verdict::NotLinearizable(why) => {
            let mut ids = format!("#{}", why.operation + 1);
            for witness in why.witnesses {
                let _ = write!(ids, ", #{}", witness + 1);
            }
            Err(format!("{} (calls {ids})", why.explanation))
        }
        Verdict::Undecided(why) => {
            calls.undecided = Some(why);
            Ok(())
        }
    }
}

/// It is a property of its own, so that a violation is never shrunk to an undecided history.
pub(crate) fn is_decided<S: Service>(world: &WorldOf<S>) -> Result<(), String> {
    match shared::<S>(world).and_then(|it| it.calls.borrow().undecided.clone()) {
        Some(why) => Err(format!("{why}. Make calls at fewer nodes, or set a longer `interval`")),
        None => Ok(()),
    }
}

pub(crate) fn has_new_answers<S: Service>()
-> impl FnMut(&WorldOf<S>) -> Result<(), &'static str> + Clone + Sync {
    let mut first_new = None;
    move |world| {
        let shared = shared::<S>(world).ok_or("no node gets calls: use `Clients::add`")?;
        let calls = shared.calls.borrow();
        let first_new = *first_new.get_or_insert(calls.next_id());
        if calls.writes.is_tried && calls.writes.answered < first_new {
            Err("no write has got one")
        } else if calls.reads.is_tried && calls.reads.answered < first_new {
            Err("no read has got one")
        } else {
            Ok(())
        }
    }
}
