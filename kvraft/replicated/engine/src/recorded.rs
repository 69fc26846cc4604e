//! The setup of a real server, as stored in its [recording](labrpc::recording).

use crate::{Config, Gateway, Hosted, MessageOf, Once, Server};
use labrpc::{Context, NodeId};
use raft::Raft;
use serde::{Deserialize, Serialize};
use std::any::type_name;

/// Earlier versions take a service with flags for another one, and don't replay it wrongly.
const FLAGS: &str = " with flags ";

/// How a server boots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setup {
    /// The type of the server's service. Its flags follow after [`FLAGS`], if it has any.
    service: String,
    /// With how many servers the cluster has begun.
    pub servers: u16,
    /// The server's configuration.
    pub config: Config,
    /// The limit of a store that is created with `Store::large`.
    pub max_data: usize,
}

impl Setup {
    /// Describes a server of the service `S`.
    pub fn of<S: Hosted>(servers: u16, config: Config, max_data: usize) -> Self {
        Self { service: recorded_name::<S>(), servers, config, max_data }
    }

    /// Adds settings on which the steps of the service depend.
    #[inline]
    #[must_use]
    pub fn with_service_flags(mut self, flags: u64) -> Self {
        if flags != 0 {
            self.service = format!("{}{FLAGS}{flags}", self.service);
        }
        self
    }

    /// Returns these settings.
    #[inline]
    pub fn service_flags(&self) -> u64 {
        self.service.split_once(FLAGS).and_then(|(_, flags)| flags.parse().ok()).unwrap_or(0)
    }

    /// Boots the server. `service` must be in its initial state.
    pub fn boot<S: Hosted>(
        &self,
        cx: &mut Context<'_, MessageOf<Once<S>, Raft>>,
        service: S,
    ) -> Gateway<S, Raft> {
        // A server that was added learns of the others from its log.
        let founders = if cx.me.index() < self.servers.into() { self.servers } else { 0 };
        let servers: Vec<NodeId> = (0..founders).map(NodeId::new).collect();
        let server = Server::boot(cx, &servers, Once::new(service), self.config.clone());
        Gateway::new(cx, server)
    }

    /// Creates the server as it was at the start of a recording. If the recording began while the
    /// server ran, `memory` is the server's [memory](Gateway::memory).
    ///
    /// # Errors
    /// If the memory can't be that of this server.
    pub fn replay<S: Hosted>(
        &self,
        cx: &mut Context<'_, MessageOf<Once<S>, Raft>>,
        memory: Option<&[u8]>,
        service: S,
    ) -> Result<Gateway<S, Raft>, String> {
        match memory {
            None => Ok(self.boot(cx, service)),
            Some(memory) => Gateway::resume(cx, memory, Once::new(service), self.config.clone()),
        }
    }

    /// Returns the type of the recorded service if it isn't `S`.
    pub fn other_service<S: Hosted>(&self) -> Option<&str> {
        let name = self.service.split(FLAGS).next()?;
        (name != recorded_name::<S>()).then_some(name)
    }
}

/// The names that recordings have for two packages.
const RECORDED_PATHS: [(&str, &str); 2] =
    [("kvraft_engine::", "kvraft::rsm::"), ("kvraft_store::", "kvraft::store::")];

/// Returns the name of a service in recordings. It must be the same in every version.
fn recorded_name<S>() -> String {
    let ends_path = |it: char| !(it.is_alphanumeric() || it == '_' || it == ':');
    let mut name = String::new();
    for path in type_name::<S>().split_inclusive(ends_path) {
        match RECORDED_PATHS.iter().find(|(real, _)| path.starts_with(real)) {
            Some((real, recorded)) => name += &path.replacen(real, recorded, 1),
            None => name += path,
        }
    }
    name
}
