//! Compares a reply with a recorded one.

use super::notation::{Expected, Order};
use support::resp::Reply;

pub fn matches(reply: &Reply, expected: &Expected) -> bool {
    match (reply, expected) {
        (Reply::Nil(kind), Expected::Nil(expected))
        | (Reply::Text(kind, _) | Reply::List(kind, _), Expected::Any(expected)) => {
            kind == expected
        }
        (Reply::Text(kind, text), Expected::Text(expected_kind, expected)) => {
            kind == expected_kind && text == expected
        }
        (Reply::Text(kind, text), Expected::Number(expected_kind, expected)) => {
            kind == expected_kind && parse(text) == Some(*expected)
        }
        (Reply::Text(b':', text), Expected::Integer(range)) => {
            parse(text).is_some_and(|integer| range.contains(&integer))
        }
        (Reply::List(kind, replies), Expected::List(expected_kind, order, expected)) => {
            kind == expected_kind && list_matches(replies, *order, expected)
        }
        _ => false,
    }
}

fn list_matches(replies: &[Reply], order: Order, expected: &[Expected]) -> bool {
    if replies.len() != expected.len() {
        return false;
    }
    let group_size = match order {
        Order::Fixed => return replies.iter().zip(expected).all(|(reply, it)| matches(reply, it)),
        Order::AnyOfElements => 1,
        Order::AnyOfPairs => 2,
    };
    let mut unmatched: Vec<&[Reply]> = replies.chunks(group_size).collect();
    for group in expected.chunks(group_size) {
        match unmatched.iter().position(|it| list_matches(it, Order::Fixed, group)) {
            Some(index) => unmatched.swap_remove(index),
            None => return false,
        };
    }
    true
}

fn parse<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}
