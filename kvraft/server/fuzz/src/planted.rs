//! Wrong answers, which tests put into a real run to see whether the oracle finds them.

use crate::history::Conversation;
use crate::reply::Reply;
use crate::words::{show_all, words};
use replicated::client::ErrorKind;
use serde::{Deserialize, Serialize};

/// A bug. A command is named by the beginning of its text, and the first such command is meant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Planted {
    /// A command gets this line of RESP.
    Reply(String, String),
    /// The server closes the connection in place of its answer to a command.
    Close(String),
    /// The connection breaks there.
    Break(String),
    /// The servers have done the first command, although the client has sent the second one.
    Command(String, String),
    /// Each answered write of a clerk ends with this error.
    ClerkError(ClerkError),
    /// Each length in a reply to a clerk's write becomes this line of RESP.
    ClerkReply(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ClerkError {
    Unavailable,
    Cancelled,
    Forgotten,
}

impl ClerkError {
    pub(crate) fn kind(self) -> ErrorKind {
        match self {
            Self::Unavailable => ErrorKind::Unavailable,
            Self::Cancelled => ErrorKind::Cancelled,
            Self::Forgotten => ErrorKind::Forgotten,
        }
    }
}

impl Planted {
    /// Changes what clients have seen.
    pub(crate) fn apply(&self, history: &mut [Conversation]) {
        match self {
            Self::Reply(command, line) => {
                let (conversation, place) = find(history, command);
                let answer = conversation.requests[place].answer.as_mut().expect("it is answered");
                answer.types.clear();
                let reply = Reply::parse(&mut format!("{line}\r\n").as_bytes(), &mut answer.types);
                answer.reply = reply.ok().flatten().expect("a planted reply is RESP");
            }
            Self::Close(command) | Self::Break(command) => {
                let (conversation, place) = find(history, command);
                conversation.is_closed = matches!(self, Self::Close(_));
                for request in &mut conversation.requests[place..] {
                    request.answer = None;
                }
            }
            Self::Command(command, claimed) => {
                let (conversation, place) = find(history, command);
                conversation.requests[place].words = words(claimed);
            }
            Self::ClerkError(_) | Self::ClerkReply(_) => {}
        }
    }
}

fn find<'a>(history: &'a mut [Conversation], command: &str) -> (&'a mut Conversation, usize) {
    for conversation in history {
        let mut texts = conversation.requests.iter().map(|it| show_all(&it.words));
        if let Some(place) = texts.position(|it| it.starts_with(command)) {
            return (conversation, place);
        }
    }
    panic!("no client has sent {command}");
}
