//! An operator who connects to a leader during a long script, and kills the script.

use labrpc::Instant;
use runtime::internal::{BusyFrontend, Meanwhile};
use std::net::{Ipv4Addr, SocketAddr};

/// No case has this many connections at one server.
const CONNECTION: usize = 1_000;

pub(crate) struct Killer {
    /// If not, scripts run to their time limit.
    pub is_awake: bool,
}

impl Meanwhile for Killer {
    fn serve(&mut self, frontend: &mut dyn BusyFrontend, _: Instant) {
        if self.is_awake {
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
            let mut input = b"SELECT 0\r\nSCRIPT KILL\r\nFLUSHALL\r\n".to_vec();
            frontend.open(CONNECTION, address, address, false);
            assert_eq!(frontend.answer(CONNECTION, &mut input), b"+OK\r\n+OK\r\n");
            assert_eq!(input, b"FLUSHALL\r\n", "other commands must wait");
            frontend.close(CONNECTION);
        }
    }

    fn is_stopping(&self) -> bool {
        false
    }
}
