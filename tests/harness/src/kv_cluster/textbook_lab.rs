//! Makes the textbook server a solution of lab 3, for `KvImpl::of::<Server<Raft>>()`.

use super::Lab3;
use crate::simulation::RecordingRaft;
use kvraft::{client::Clerk, common::Message, rsm::Config, server::Server};
use labrpc::{Context, NodeId};
use raft::Consensus;

/// Added in version 0.8.0.
impl<R: Consensus<Message = raft::Message> + 'static> Lab3 for Server<R> {
    type Message = Message;
    type Server = Server<RecordingRaft<R>>;
    type Clerk = Clerk;

    fn server(cx: &mut Context<'_, Message>, servers: &[NodeId], config: &Config) -> Self::Server {
        Server::boot(cx, servers, config)
    }

    fn clerk(cx: &mut Context<'_, Message>, servers: &[NodeId]) -> Clerk {
        Clerk::new(cx, servers)
    }
}
