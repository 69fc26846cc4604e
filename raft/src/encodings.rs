//! Lists of servers, encoded in spare values of the older formats. A program without lists refuses all of these.
//!
//! | what | encoding |
//! |---|---|
//! | an entry with a list, and a snapshot with one on disk | [`MARK`], the length of the list, the list, and then the usual bytes |
//! | a snapshot in a message | [`HAS_LIST`] in its last index, and the same before its state |

use crate::members::Members;
use crate::message::{InstallSnapshot, Message};
use crate::types::Index;

/// No encoded number begins with this byte.
const MARK: u8 = 255;

const HAS_LIST: u64 = 1 << 63;

pub(crate) fn write_list(list: &Members, bytes: &mut Vec<u8>) {
    let list = labgob::encode(list);
    bytes.push(MARK);
    labgob::encode_number(list.len() as u64, bytes);
    bytes.extend(list);
}

#[inline]
pub(crate) fn has_list(bytes: &[u8]) -> bool {
    bytes.first() == Some(&MARK)
}

/// Returns the list at the start of some bytes, if there is a valid one, and the rest.
#[cold]
pub(crate) fn split_list(bytes: &[u8]) -> Option<(Members, &[u8])> {
    let (length, rest) = labgob::decode_number(bytes.strip_prefix(&[MARK])?)?;
    let (list, rest) = rest.split_at_checked(length.try_into().ok()?)?;
    let list: Members = labgob::decode(list).ok()?;
    let is_valid = list.servers.is_sorted_by(|a, b| a.id < b.id)
        && list.servers.last()?.id <= list.highest
        && list.highest.index() < u16::MAX.into()
        && list.servers.iter().any(|it| it.is_voter);
    is_valid.then_some((list, rest))
}

/// Takes the list out of a message with a snapshot.
#[inline]
pub(crate) fn take_list(message: &mut Message) -> Option<Members> {
    let Message::InstallSnapshot(InstallSnapshot { last, state, .. }) = message else {
        return None;
    };
    let index = last.index.get().checked_sub(HAS_LIST)?;
    let (list, rest) = split_list(state)?;
    (last.index, *state) = (Index::new(index), rest.into());
    Some(list)
}

/// Undoes [`take_list`].
pub(crate) fn put_list(message: &mut Message, list: &Members) {
    if let Message::InstallSnapshot(InstallSnapshot { last, state, .. }) = message {
        let mut bytes = Vec::new();
        write_list(list, &mut bytes);
        bytes.extend_from_slice(state);
        (last.index, *state) = (Index::new(last.index.get() | HAS_LIST), bytes.into());
    }
}
