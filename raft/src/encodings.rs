//! Configurations, encoded in spare values of the older formats. A program that has no membership
//! changes refuses all of these.
//!
//! | what has a configuration | encoding |
//! |---|---|
//! | an entry; a snapshot or a state on disk | [`MARK`], its length, the configuration, the usual bytes |
//! | a snapshot in a message | [`HAS_CONFIGURATION`] in the last index; the state as on disk |
//! | such a message after `snapshot_in` | in memory, the state's label; encoded as above |

use crate::members::Members;
use crate::types::{Index, LogId};
use labgob::Bytes;
use labgob::internal::{Labelled, NO_NUMBER, decode_number, encode_number};

/// The usual bytes begin with a term, so they never begin with this one.
const MARK: u8 = NO_NUMBER;

/// No log grows long enough to have this bit in an index.
const HAS_CONFIGURATION: u64 = 1 << 63;

pub(crate) fn write_configuration(members: &Members, bytes: &mut Vec<u8>) {
    let encoded = labgob::encode(members);
    bytes.push(MARK);
    encode_number(encoded.len() as u64, bytes);
    bytes.extend(encoded);
}

#[inline]
pub(crate) fn has_configuration(bytes: &[u8]) -> bool {
    bytes.first() == Some(&MARK)
}

/// Returns the configuration at the start of some bytes, if there is a valid one, and the rest.
#[cold]
pub(crate) fn split_configuration(bytes: &[u8]) -> Option<(Members, &[u8])> {
    let (length, rest) = decode_number(bytes.strip_prefix(&[MARK])?)?;
    let (encoded, rest) = rest.split_at_checked(length.try_into().ok()?)?;
    let members: Members = labgob::decode(encoded).ok()?;
    is_valid(&members).then_some((members, rest))
}

/// Returns whether a correct leader can have made this configuration.
fn is_valid(Members { servers, highest, .. }: &Members) -> bool {
    let is_sorted = servers.is_sorted_by(|a, b| a.id < b.id);
    let ids_fit = servers.iter().all(|it| it.id <= *highest);
    let has_voter = servers.iter().any(|it| it.is_voter);
    is_sorted && ids_fit && has_voter
}

/// Puts a configuration into the fields of a message with a snapshot.
pub(crate) fn attach_configuration(members: &Members, last: &mut LogId, state: &mut Bytes) {
    let mut bytes = Vec::new();
    write_configuration(members, &mut bytes);
    bytes.extend_from_slice(state);
    *state = bytes.into();
    last.index = Index::new(last.index.get() | HAS_CONFIGURATION);
}

/// Moves an attached configuration into the label of the state. The fields then have the values
/// that the service knows, and the service can replace them without losing the configuration.
pub(crate) fn hide_configuration(last: &mut LogId, state: &mut Bytes) {
    if let Some(members) = detach_configuration(last, state) {
        let mut label = Vec::new();
        write_configuration(&members, &mut label);
        *state = Labelled { label, bytes: std::mem::take(state) }.into_bytes();
    }
}

/// Undoes [`attach_configuration`] or [`hide_configuration`]. Changes nothing if the fields have no
/// valid configuration.
pub(crate) fn detach_configuration(last: &mut LogId, state: &mut Bytes) -> Option<Members> {
    if let Some(Labelled { label, bytes }) = Labelled::of(state) {
        let (members, _) = split_configuration(label)?;
        *state = bytes.clone();
        return Some(members);
    }
    let index = last.index.get().checked_sub(HAS_CONFIGURATION)?;
    let (members, rest) = split_configuration(state)?;
    *state = rest.into();
    last.index = Index::new(index);
    Some(members)
}
