//! Hostile input always gives a value or an error: no panic and no endless loop.
#![allow(clippy::zero_sized_map_values, reason = "hostile input can claim such maps")]

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    num::NonZeroU32,
};

use labgob::{
    Bytes, DEPTH_LIMIT, EMPTY_LIMIT, Error, LENGTH_LIMIT, decode, decode_prefix, encode,
    encode_into,
};
use proptest::{collection::vec, prelude::*, sample::Index};
use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use support::{one_of, properties};

use crate::common::{Command, Sample, Tree, Unit, hostile_bytes, sample};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Chain(Option<Box<Chain>>);

/// Decodes a value, encodes it again, and asserts that the result isn't longer than the input.
fn reencode<'de, T: Serialize + Deserialize<'de>>(bytes: &'de [u8]) -> Option<Vec<u8>> {
    let whole = decode::<T>(bytes);
    match decode_prefix::<T>(bytes) {
        Ok((value, rest)) => {
            assert!(bytes.ends_with(rest));
            let left = rest.len();
            assert_eq!(whole.err(), (left > 0).then_some(Error::TrailingBytes { left }));
            let again = encode(&value);
            assert!(again.len() <= bytes.len() - left);
            Some(again)
        }
        Err(error) => {
            assert_eq!(whole.err(), Some(error));
            None
        }
    }
}

/// Asserts that `bytes` give an error, or a value that survives encoding and decoding. Compares
/// bytes, because a NaN doesn't equal itself.
fn assert_sound<T: Serialize + DeserializeOwned>(bytes: &[u8]) {
    if let Some(again) = reencode::<T>(bytes) {
        assert_eq!(encode(&decode::<T>(&again).unwrap()), again);
    }
}

fn assert_sound_for_all_types(bytes: &[u8]) {
    assert_sound::<bool>(bytes);
    assert_sound::<char>(bytes);
    assert_sound::<(u8, u16, u32, u64, u128)>(bytes);
    assert_sound::<(i8, i16, i32, i64, i128)>(bytes);
    assert_sound::<(f32, f64, usize, isize)>(bytes);
    assert_sound::<[u16; 4]>(bytes);
    assert_sound::<String>(bytes);
    assert_sound::<Bytes>(bytes);
    assert_sound::<Vec<u8>>(bytes);
    assert_sound::<Vec<String>>(bytes);
    assert_sound::<Vec<()>>(bytes);
    assert_sound::<Vec<Vec<()>>>(bytes);
    assert_sound::<Vec<Vec<u64>>>(bytes);
    assert_sound::<Vec<Bytes>>(bytes);
    assert_sound::<Option<Option<u64>>>(bytes);
    assert_sound::<Result<u8, String>>(bytes);
    assert_sound::<BTreeMap<(), ()>>(bytes);
    assert_sound::<BTreeMap<u8, BTreeMap<String, i32>>>(bytes);
    assert_sound::<BTreeSet<Option<u16>>>(bytes);
    assert_sound::<Command>(bytes);
    assert_sound::<Vec<Command>>(bytes);
    assert_sound::<Chain>(bytes);
    assert_sound::<Tree>(bytes);
    assert_sound::<Sample>(bytes);
    reencode::<&str>(bytes);
    reencode::<Vec<(&str, Option<&str>)>>(bytes);
    // Serde encodes a `&[u8]` as a sequence and not as bytes, but the result is the same.
    reencode::<&[u8]>(bytes);
}

/// A change to the bytes of an encoding. The [`Index`] is the position of the change.
#[derive(Debug, Clone)]
enum Mutation {
    Replace(Index, u8),
    Insert(Index, u8),
    Remove(Index),
    Truncate(Index),
}

fn mutation() -> impl Strategy<Value = Mutation> {
    one_of![
        4 => any::<(Index, u8)>().prop_map(|(at, byte)| Mutation::Replace(at, byte)),
        2 => any::<(Index, u8)>().prop_map(|(at, byte)| Mutation::Insert(at, byte)),
        2 => any::<Index>().prop_map(Mutation::Remove),
        1 => any::<Index>().prop_map(Mutation::Truncate),
    ]
}

fn mutate(bytes: &mut Vec<u8>, mutation: &Mutation) {
    match mutation {
        Mutation::Insert(at, byte) => bytes.insert(at.index(bytes.len() + 1), *byte),
        _ if bytes.is_empty() => {}
        Mutation::Replace(at, byte) => *at.get_mut(bytes) = *byte,
        Mutation::Remove(at) => drop(bytes.remove(at.index(bytes.len()))),
        Mutation::Truncate(at) => bytes.truncate(at.index(bytes.len())),
    }
}

properties! {
    #[test]
    fn random_bytes_give_a_value_or_an_error(bytes in vec(any::<u8>(), 0..200)) {
        assert_sound_for_all_types(&bytes);
    }

    #[test]
    fn bytes_that_look_like_encodings_give_a_value_or_an_error(bytes in hostile_bytes()) {
        assert_sound_for_all_types(&bytes);
    }

    #[test]
    fn changed_encodings_give_a_value_or_an_error(
        value in sample(),
        mutations in vec(mutation(), 1..4),
    ) {
        let mut bytes = encode(&value);
        for mutation in &mutations {
            mutate(&mut bytes, mutation);
        }
        assert_sound::<Sample>(&bytes);
    }

    #[test]
    fn truncated_encodings_are_refused(value in sample(), end in any::<Index>()) {
        let bytes = encode(&value);
        let end = end.index(bytes.len());
        prop_assert_eq!(decode::<Sample>(&bytes[..end]), Err(Error::UnexpectedEnd));
    }

    #[test]
    fn trailing_bytes_are_refused(value in sample(), more in vec(any::<u8>(), 1..20)) {
        let mut bytes = encode(&value);
        bytes.extend(&more);
        let left = more.len();
        prop_assert_eq!(decode::<Sample>(&bytes), Err(Error::TrailingBytes { left }));
        prop_assert_eq!(decode_prefix(&bytes), Ok((value, more.as_slice())));
    }

    #[test]
    fn lengths_beyond_the_limit_are_refused(
        length in LENGTH_LIMIT as u64 + 1..,
        more in vec(any::<u8>(), 0..20),
    ) {
        let mut bytes = encode(&length);
        bytes.extend(more);
        refuses_as::<String>(&bytes, &Error::TooLong);
        refuses_as::<Bytes>(&bytes, &Error::TooLong);
        refuses_as::<&str>(&bytes, &Error::TooLong);
        refuses_as::<&[u8]>(&bytes, &Error::TooLong);
        refuses_as::<Vec<u8>>(&bytes, &Error::TooLong);
        refuses_as::<Vec<()>>(&bytes, &Error::TooLong);
        refuses_as::<BTreeMap<(), ()>>(&bytes, &Error::TooLong);
        refuses_as::<BTreeSet<i16>>(&bytes, &Error::TooLong);
    }

    #[test]
    fn lengths_beyond_the_input_are_refused(
        length in 21..=LENGTH_LIMIT as u64,
        more in vec(0u8..128, 0..20),
    ) {
        let mut bytes = encode(&length);
        bytes.extend(more);
        refuses_as::<String>(&bytes, &Error::UnexpectedEnd);
        refuses_as::<Bytes>(&bytes, &Error::UnexpectedEnd);
        refuses_as::<&str>(&bytes, &Error::UnexpectedEnd);
        refuses_as::<&[u8]>(&bytes, &Error::UnexpectedEnd);
        refuses_as::<Vec<u8>>(&bytes, &Error::UnexpectedEnd);
        refuses_as::<BTreeMap<u64, ()>>(&bytes, &Error::UnexpectedEnd);
        refuses_as::<BTreeSet<i16>>(&bytes, &Error::UnexpectedEnd);
    }
}

#[track_caller]
fn refuses_as<'de, T: Deserialize<'de> + Debug>(bytes: &'de [u8], error: &Error) {
    assert_eq!(decode::<T>(bytes).as_ref().err(), Some(error));
}

#[track_caller]
fn invalid<'de, T: Deserialize<'de> + Debug>(bytes: &'de [u8], reason: &str) {
    refuses_as::<T>(bytes, &Error::Invalid(reason.into()));
}

#[test]
fn empty_elements_are_limited_in_every_collection() {
    let most = encode(&(EMPTY_LIMIT as u64));
    let beyond = encode(&(EMPTY_LIMIT as u64 + 1));
    let limit = encode(&(LENGTH_LIMIT as u64));

    assert_eq!(decode::<Vec<()>>(&most).map(|units| units.len()), Ok(EMPTY_LIMIT));
    assert_eq!(decode::<BTreeMap<(), ()>>(&most).map(|units| units.len()), Ok(1));
    for bytes in [&beyond, &limit] {
        refuses_as::<Vec<()>>(bytes, &Error::TooLong);
        refuses_as::<Vec<[u64; 0]>>(bytes, &Error::TooLong);
        refuses_as::<Vec<((), Unit)>>(bytes, &Error::TooLong);
        refuses_as::<BTreeSet<()>>(bytes, &Error::TooLong);
        refuses_as::<BTreeMap<(), ()>>(bytes, &Error::TooLong);
    }
}

#[test]
fn empty_elements_are_limited_over_all_collections_together() {
    let half = vec![(); EMPTY_LIMIT / 2];
    let two = encode(&(&half, &half));
    assert_eq!(decode::<(Vec<()>, Vec<()>)>(&two), Ok((half.clone(), half.clone())));
    let three = encode(&(&half, &half, [()].as_slice()));
    refuses_as::<(Vec<()>, Vec<()>, Vec<()>)>(&three, &Error::TooLong);
    let nested = encode(&vec![half; 3]);
    refuses_as::<Vec<Vec<()>>>(&nested, &Error::TooLong);
}

#[test]
fn empty_fields_are_not_limited() {
    let values = vec![((), 7u8, ()); EMPTY_LIMIT + 1];
    assert_eq!(decode(&encode(&values)), Ok(values));
    let map: BTreeMap<u64, ()> = (0..=EMPTY_LIMIT as u64).map(|key| (key, ())).collect();
    assert_eq!(decode(&encode(&map)), Ok(map));
}

#[derive(Debug, Serialize, Deserialize)]
struct Rows(Vec<Rows>);

#[derive(Debug, Serialize, Deserialize)]
struct Maps(BTreeMap<u8, Maps>);

#[derive(Debug, Serialize, Deserialize)]
enum Nest {
    End,
    Unary(Box<Nest>),
    Binary { left: Box<Nest>, right: Box<Nest> },
}

/// Returns the encoding of a value with `depth` levels of nesting. Each level is encoded as `link`,
/// except for the innermost, which is 0.
fn chain(link: &[u8], depth: usize) -> Vec<u8> {
    let mut bytes = link.repeat(depth - 1);
    bytes.push(0);
    bytes
}

#[track_caller]
fn nests_to_the_limit<T: Serialize + DeserializeOwned + Debug>(link: &[u8]) {
    let most = chain(link, DEPTH_LIMIT);
    assert_eq!(encode(&decode::<T>(&most).unwrap()), most);
    refuses_as::<T>(&chain(link, DEPTH_LIMIT + 1), &Error::TooDeep);
    refuses_as::<T>(&link.repeat(1_000_000), &Error::TooDeep);
}

#[test]
fn nesting_is_limited() {
    nests_to_the_limit::<Rows>(&[1]);
    nests_to_the_limit::<Maps>(&[1, 7]);
    nests_to_the_limit::<Nest>(&[1]);
    refuses_as::<Nest>(&[2; 10_000], &Error::TooDeep);
    refuses_as::<Tree>(&[1; 10_000], &Error::TooDeep);
    // `None` contains nothing, so it doesn't count as a level.
    assert!(decode::<Chain>(&chain(&[1], DEPTH_LIMIT + 1)).is_ok());
    refuses_as::<Chain>(&chain(&[1], DEPTH_LIMIT + 2), &Error::TooDeep);
}

#[test]
fn elements_side_by_side_are_not_nested() {
    let values = vec![Some(vec![1u8]); 10 * DEPTH_LIMIT];
    assert_eq!(decode(&encode(&values)), Ok(values));
}

#[test]
fn integers_that_do_not_fit_the_type_are_refused() {
    invalid::<u16>(&[252, 0, 0, 0, 0], "invalid integer: expected U16, found U32");
    invalid::<i16>(&[253, 0, 0, 0, 0, 0, 0, 0, 0], "invalid integer: expected I16, found I64");
    invalid::<u32>(&[255], "invalid integer: expected U32, found Reserved");
    invalid::<NonZeroU32>(&[0], "invalid value: integer `0`, expected a nonzero u32");
}

#[test]
fn integers_wider_than_necessary_are_accepted() {
    assert_eq!(decode::<u64>(&[251, 7, 0]), Ok(7));
    assert_eq!(decode::<u64>(&[253, 7, 0, 0, 0, 0, 0, 0, 0]), Ok(7));
    assert_eq!(decode::<String>(&[252, 1, 0, 0, 0, b'x']), Ok("x".into()));
}

#[test]
fn map_keys_may_be_unordered_and_the_last_duplicate_wins() {
    let map = decode::<BTreeMap<u64, String>>(&[3, 9, 1, b'a', 2, 1, b'b', 9, 1, b'c']).unwrap();
    assert_eq!(Vec::from_iter(map), [(2, "b".to_string()), (9, "c".to_string())]);
}

#[test]
fn invalid_values_are_refused() {
    invalid::<bool>(&[2], "invalid bool: expected 0 or 1, found 2");
    invalid::<Option<u8>>(&[2, 0], "invalid option: expected 0 or 1, found 2");
    invalid::<char>(&[0xff], "invalid char: not UTF-8");
    invalid::<char>(&[0xed, 0xa0, 0x80], "invalid char: not UTF-8");
    invalid::<String>(&[2, b'x', 0xff], "invalid utf-8 sequence of 1 bytes from index 1");
    invalid::<&str>(&[1, 0x80], "invalid utf-8 sequence of 1 bytes from index 0");
    invalid::<Nest>(&[3], "invalid value: integer `3`, expected variant index 0 <= i < 3");
    refuses_as::<char>(&[0xc3], &Error::UnexpectedEnd);
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Guess {
    Number(u8),
}

#[test]
fn types_that_need_type_information_are_refused() {
    let reason = "the format has no type information, which this type needs";
    invalid::<IgnoredAny>(&[0], reason);
    invalid::<Guess>(&[1], reason);
}

#[test]
fn encoding_checks_no_limit() {
    let mut nest = Nest::Binary { left: Box::new(Nest::End), right: Box::new(Nest::End) };
    for _ in 0..DEPTH_LIMIT {
        nest = Nest::Unary(Box::new(nest));
    }
    let mut bytes = Vec::new();
    encode_into(&nest, &mut bytes);
    assert_eq!(bytes.len(), DEPTH_LIMIT + 3);
    refuses_as::<Nest>(&bytes, &Error::TooDeep);
}
