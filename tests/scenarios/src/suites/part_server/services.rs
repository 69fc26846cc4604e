//! Services other than the store.

use harness::Outcome;
use harness::gateway_cluster::GatewayLab;
use harness::service::check_service;
use kvraft::rsm::{self, Service, Sessions};
use serde::{Deserialize, Serialize};

/// A lock that refuses a client while it is held. Unlike the services of the labs, it has sessions for what it refuses.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Lock {
    is_held: bool,
    sessions: Sessions<()>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Op {
    Acquire,
    Release,
}

impl Service for Lock {
    type Op = Op;
    type Reply = ();

    fn apply(&mut self, op: &Op) -> rsm::Outcome<()> {
        match op {
            Op::Acquire if self.is_held => return rsm::Outcome::Refused(()),
            Op::Acquire => self.is_held = true,
            Op::Release => self.is_held = false,
        }
        rsm::Outcome::Done(())
    }

    fn sessions(&mut self, _: &Op) -> Option<&mut Sessions<()>> {
        Some(&mut self.sessions)
    }

    fn is_read(_: &Op) -> bool {
        false
    }

    fn save(&self) -> Vec<u8> {
        labgob::encode(self)
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        labgob::decode(state).map(|loaded| *self = loaded)
    }
}

/// If a refusal is lost and the repeated request counts as done, two clients hold the lock.
///
/// A world has one type of message, so the lock's cluster runs in a world of its own, which the trace and the fingerprint
/// of this scenario don't cover. [`test_service`](harness::service::test_service) with the same seed shows a run that fails.
pub async fn refusing_service_server(lab: GatewayLab) -> Outcome {
    let seed = lab.world(|world| world.seed());
    let op = |rng: &mut labrpc::Rng| if rng.chance(1, 4) { Op::Release } else { Op::Acquire };
    check_service(Lock::default(), seed, op)
}
