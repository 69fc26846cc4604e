//! Envelopes travel in values that version 0.4.0 decodes, and that it never sends.

use super::StoreMessage;
use crate::short_forms::put;
use kvraft_engine::{Envelope, Message, PartMessage};
use kvraft_store::{Command, Response, Values};
use std::assert_matches;
use support::encoding::golden;

fn envelope() -> Envelope {
    Envelope::new(7, &"hi")
}

#[test]
fn a_message_is_a_part_of_a_reserved_set() {
    let part = envelope().into_message();
    assert_eq!(Envelope::from_message(&part), Some(envelope()));
    let message: StoreMessage = Message::Part(part);
    let set = (u64::MAX - 2).to_le_bytes();
    golden(&message, &[&[2, 1, 253], &set[..], &[7, 1, 3, 2, b'h', b'i']].concat());
}

#[test]
fn a_response_is_a_page_with_a_key_twice() {
    let response = Response::from(envelope());
    assert_eq!(Envelope::try_from(&response).ok(), Some(envelope()));
    golden(&response, &[3, 4, 0, 0, 1, 7, 3, 2, b'h', b'i', 1]);
}

#[test]
fn other_parts_are_no_envelopes() {
    for set in [0, u64::MAX - 3, u64::MAX - 1, u64::MAX] {
        let part = PartMessage::Part { set, number: 7, part: Some("hi".into()) };
        assert_eq!(Envelope::from_message(&part), None, "set {set}");
    }
}

#[test]
fn other_responses_are_no_envelopes() {
    let mut values = Values::default();
    for key in ["", "\x01", "\x07", "hi"] {
        values.apply(&put(key, "value"));
    }
    let page = values.apply(&Command::Scan { after: None, limit: 10 });
    assert_matches!(&page, Response::Keys { keys, is_last: true } if keys.len() == 4);
    for response in [page, Response::WRONG_TYPE, Response::Stored] {
        assert_eq!(Envelope::try_from(&response).ok(), None, "{response:?}");
    }
}

#[test]
fn a_body_of_another_type_is_an_error() {
    assert_eq!(envelope().open::<String>().as_deref(), Ok("hi"));
    assert!(envelope().open::<(String, u64)>().is_err());
}
