//! The servers and clerks of labs 3 and 4B behind one set of types.

use super::layout::{Layout, first_servers, servers_of};
use crate::{GroupInfo, KvClerk, Lab3, Lab4B, LabServer, MasterClerk};
use kvraft::kv;
use kvraft::rsm::Config;
use labrpc::{Context, NodeId, Process, Wire};
use shardmaster::SHARDS;

pub(crate) type Server<M> = Box<dyn LabServer<Message = M>>;

/// How the nodes of a solution start. `M` is the type of their messages.
pub(crate) struct Solution<M> {
    pub layout: Layout,
    /// Starts the server `cx.me` from its disk.
    pub server: fn(&mut Context<'_, M>, &Config) -> Server<M>,
    /// Starts a clerk that knows these servers.
    pub clerk: fn(&mut Context<'_, M>, Service, &[NodeId]) -> Clerk<M>,
}

impl<M: Wire + 'static> Solution<M> {
    pub(crate) fn of_lab3<L: Lab3<Message = M>>() -> Self {
        Self {
            layout: Layout::Single,
            server: |cx, config| Box::new(L::server(cx, &first_servers(), config)),
            clerk: |cx, _store, servers| Clerk::Store(Box::new(L::clerk(cx, servers))),
        }
    }

    pub(crate) fn of_lab4b<L: Lab4B<Message = M>>() -> Self {
        Self {
            layout: Layout::Sharded,
            server: |cx, config| {
                let masters = &first_servers();
                let Some(gid) = Layout::Sharded.group_of(cx.me) else {
                    return Box::new(L::master(cx, masters, SHARDS, config));
                };
                let info = GroupInfo { gid, servers: &servers_of(gid), masters, shards: SHARDS };
                Box::new(L::group(cx, &info, config))
            },
            clerk: |cx, service, masters| match service {
                Service::Store => Clerk::Store(Box::new(L::clerk(cx, masters))),
                Service::Master => Clerk::Master(Box::new(L::master_clerk(cx, masters))),
            },
        }
    }
}

/// What a clerk is a client of.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Service {
    Store,
    Master,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    Store(kv::Op),
    Master(shardmaster::Op),
}

impl Op {
    pub(crate) fn service(&self) -> Service {
        match self {
            Self::Store(_) => Service::Store,
            Self::Master(_) => Service::Master,
        }
    }

    pub(crate) fn is_read(&self) -> bool {
        matches!(
            self,
            Self::Store(kv::Op::Get { .. }) | Self::Master(shardmaster::Op::Query { .. })
        )
    }
}

pub(crate) enum Reply<'a> {
    Store(&'a str),
    Failure(&'a str),
    Master(&'a shardmaster::Reply),
}

pub(crate) enum Clerk<M> {
    Store(Box<dyn KvClerk<Message = M>>),
    Master(Box<dyn MasterClerk<Message = M>>),
}

impl<M: Wire> Clerk<M> {
    pub(crate) fn start(&mut self, cx: &mut Context<'_, M>, op: Op) {
        match (self, op) {
            (Self::Store(clerk), Op::Store(op)) => clerk.start(cx, op),
            (Self::Master(clerk), Op::Master(op)) => clerk.start(cx, op),
            (_, op) => unreachable!("{op:?} needs a clerk of the other service"),
        }
    }

    pub(crate) fn reply(&self) -> Option<Reply<'_>> {
        match self {
            Self::Store(clerk) => {
                clerk.failure().map(Reply::Failure).or(clerk.reply().map(Reply::Store))
            }
            Self::Master(clerk) => clerk.reply().map(Reply::Master),
        }
    }

    pub(crate) fn process(&self) -> &dyn Process<Message = M> {
        match self {
            Self::Store(clerk) => &**clerk,
            Self::Master(clerk) => &**clerk,
        }
    }

    pub(crate) fn process_mut(&mut self) -> &mut dyn Process<Message = M> {
        match self {
            Self::Store(clerk) => &mut **clerk,
            Self::Master(clerk) => &mut **clerk,
        }
    }
}
