//! One server of a [`Purse`] over a scripted Raft, without a simulated world.

use crate::cluster::SERVERS;
use crate::purse::Purse;
use crate::scripted_raft::ScriptedRaft;
use kvraft_engine::{MessageOf, Server};
use labrpc::{ManualDriver, NodeId, Process};

pub use kvraft_engine::{Config, Message};

impl raft::beyond::Extensions for ScriptedRaft {}

pub type PurseMessage = MessageOf<Purse, ScriptedRaft>;

pub struct ScriptedServer {
    pub server: Server<Purse, ScriptedRaft>,
    pub driver: ManualDriver<PurseMessage>,
    config: Config,
}

impl ScriptedServer {
    /// Boots the server with an empty disk.
    pub fn new(config: Config) -> Self {
        let mut driver = ManualDriver::new(SERVERS[0]);
        let server = Server::boot(&mut driver.cx(), &SERVERS, Purse::default(), config.clone());
        Self { server, driver, config }
    }

    pub fn restart(&mut self) {
        self.server =
            Server::boot(&mut self.driver.cx(), &SERVERS, Purse::default(), self.config.clone());
    }

    pub fn deliver(&mut self, from: u16, message: PurseMessage) {
        self.server.on_message(&mut self.driver.cx(), NodeId::new(from), message);
    }
}
