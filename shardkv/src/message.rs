//! The messages between the nodes of a sharded store.

use crate::store::{StoreOp, StoreReply};
use kvraft::rsm::{self, Answer, ClientMessage};
use labrpc::{Context, Kind, NodeId, Wire};
use serde::{Deserialize, Serialize};

/// A message between a client and a server of the master. The leaders of groups are clients too.
///
/// ```
/// use kvraft::rsm::{ClientId, Request, Seq};
/// use shardkv::MasterMessage;
/// let (client, seq) = (ClientId::new(1), Seq::new(1));
/// let op = shardmaster::Op::Query { num: None };
/// let message = MasterMessage::Request(Request { client, seq, op });
/// assert!(matches!(message, MasterMessage::Request(_)));
/// ```
pub type MasterMessage = ClientMessage<shardmaster::Op, shardmaster::Reply>;

/// A message between a client and a server of a group. The leaders of other groups are clients too.
///
/// ```
/// use kvraft::rsm::{self, Answer, ClientId, Seq};
/// use shardkv::{StoreMessage, StoreReply};
/// let (client, seq) = (ClientId::new(1), Seq::new(1));
/// let answer = Answer::Refused(StoreReply::NotYet);
/// let reply = StoreMessage::Reply(rsm::Reply { client, seq, answer });
/// assert!(matches!(reply, StoreMessage::Reply(_)));
/// ```
pub type StoreMessage = ClientMessage<StoreOp, StoreReply>;

/// A message between any two nodes of a sharded store.
///
/// ```
/// use kvraft::rsm::{ClientId, ClientMessage, Request, Seq};
/// use labrpc::{Kind, Wire};
/// use shardkv::Message;
///
/// let op = shardmaster::Op::Query { num: None };
/// let request = Request { client: ClientId::new(1), seq: Seq::new(1), op };
/// let message: Message<raft::Message> = ClientMessage::Request(request).into();
/// assert_eq!(message.kind(), Kind::Request);
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message<M> {
    /// Between two servers of the master, or of one group.
    Raft(M),
    /// To or from a server of the master.
    Master(MasterMessage),
    /// To or from a server of a group.
    Store(StoreMessage),
}

impl<M> From<MasterMessage> for Message<M> {
    fn from(message: MasterMessage) -> Self {
        Self::Master(message)
    }
}

impl<M> From<StoreMessage> for Message<M> {
    fn from(message: StoreMessage) -> Self {
        Self::Store(message)
    }
}

impl<M: Wire> Wire for Message<M> {
    fn kind(&self) -> Kind {
        match self {
            Self::Raft(message) => message.kind(),
            Self::Master(ClientMessage::Request(_)) | Self::Store(ClientMessage::Request(_)) => {
                Kind::Request
            }
            Self::Master(ClientMessage::Reply(_)) | Self::Store(ClientMessage::Reply(_)) => {
                Kind::Reply
            }
        }
    }

    fn may_precede_sync(&self) -> bool {
        matches!(self, Self::Raft(message) if message.may_precede_sync())
    }
}

/// Returns whether a correct master can give this answer to a query.
pub(crate) fn answers_query(answer: &Answer<shardmaster::Reply>) -> bool {
    match answer {
        Answer::Done(shardmaster::Reply::Config(config)) => config.is_valid(),
        Answer::NotLeader { .. } => true,
        Answer::Done(_) | Answer::Refused(_) => false,
    }
}

/// Returns whether a correct group can give this answer to a client's operation.
pub(crate) fn answers_client(answer: &Answer<StoreReply>) -> bool {
    matches!(
        answer,
        Answer::Done(StoreReply::Client(_) | StoreReply::Failed(_))
            | Answer::Refused(StoreReply::WrongGroup(_) | StoreReply::NotYet)
            | Answer::NotLeader { .. }
    )
}

/// Returns whether a correct group can give this answer to an install.
pub(crate) fn answers_install(answer: &Answer<StoreReply>) -> bool {
    matches!(
        answer,
        Answer::Done(StoreReply::Installed)
            | Answer::Refused(StoreReply::Installed | StoreReply::Behind | StoreReply::Invalid)
            | Answer::NotLeader { .. }
    )
}

/// Sends the messages that a replicated service inside a node has put into its outbox.
pub(crate) fn forward<M, O, T>(
    cx: &mut Context<'_, Message<M>>,
    outbox: &mut Vec<(NodeId, rsm::Message<M, O, T>)>,
) where
    Message<M>: From<ClientMessage<O, T>>,
{
    for (to, message) in outbox.drain(..) {
        cx.send(
            to,
            match message {
                rsm::Message::Raft(message) => Message::Raft(message),
                rsm::Message::Client(message) => message.into(),
            },
        );
    }
}
