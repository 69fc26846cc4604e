#![expect(clippy::disallowed_types, reason = "users have hash maps")]

use super::{ARRAY, OP_DEPTH, SOME, STATE_DEPTH, TAG, decode, encode_into};
use proptest::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::fmt::Debug;
use std::net::IpAddr;

fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_into(value, &mut bytes).unwrap();
    bytes
}

fn round_trip<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T) {
    assert_eq!(decode::<T>(&encode(value), STATE_DEPTH).unwrap(), *value);
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Plain {
    Unit,
    One(()),
    Two(i8, char),
    Named { x: f32 },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Address(IpAddr),
    Plain(Vec<Plain>),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged {
    Set { value: Option<Value>, by: HashMap<(u8, bool), Untagged> },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Outer {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    list: Vec<u8>,
    #[serde(flatten)]
    inner: Tagged,
}

fn variants() -> Vec<Plain> {
    vec![Plain::Unit, Plain::One(()), Plain::Two(-1, 'é'), Plain::Named { x: 0.5 }]
}

fn outer(value: Option<Value>) -> Outer {
    let by = [
        ((1, true), Untagged::Address([127, 0, 0, 1].into())),
        ((2, false), Untagged::Plain(variants())),
    ];
    Outer { list: Vec::new(), inner: Tagged::Set { value, by: by.into() } }
}

#[test]
fn the_attributes_of_serde_work_together() {
    round_trip(&variants());
    for value in [None, Some(Value::Null), Some(json!({"a": [1, -2, 0.1, null, {}], "b": "c"}))] {
        round_trip(&value);
        round_trip(&outer(value));
    }
    round_trip(&[None, Some(None), Some(Some(()))]);
}

#[test]
fn the_format_is_frozen() {
    let numbers = (23, 24, 1000, 1 << 16, 1_u64 << 32, -1, 1.5, true);
    assert_eq!(encode(&numbers), b"\x9f\x17\x18\x18\x19\x03\xe8\x1a\0\x01\0\0\x1b\0\0\0\x01\0\0\0\0\x20\xfb\x3f\xf8\0\0\0\0\0\0\xf5\xff");
    assert_eq!(encode(&variants()), b"\x9f\x64Unit\xbf\x63One\xf6\xff\xbf\x63Two\x9f\x20\x62\xc3\xa9\xff\xff\xbf\x65Named\xbf\x61x\xfa\x3f\0\0\0\xff\xff\xff");
    assert_eq!(
        encode(&(Some(()), Some(1), labgob::Bytes::from("a"))),
        b"\x9f\xd8\x79\xf6\x01\x41a\xff"
    );
    assert_eq!(encode(&u128::MAX), [&b"\xc2\x50"[..], &[0xff; 16]].concat());
}

#[test]
fn deep_nesting_is_refused() {
    for bytes in [[ARRAY, ARRAY], [TAG, SOME]] {
        let why = decode::<Value>(&bytes.repeat(100_000), OP_DEPTH).unwrap_err();
        assert_eq!(why.to_string(), "values are nested too deeply");
    }
    let nested = |depth| (0..depth).fold(Value::Null, |it, _| Value::Array(vec![it]));
    assert!(decode::<Value>(&encode(&nested(OP_DEPTH)), OP_DEPTH).is_ok());
    assert!(encode_into(&nested(STATE_DEPTH + 1), &mut Vec::new()).is_err());
}

proptest! {
    #[test]
    fn numbers_and_texts_stay_the_same(number: i128, shift in 0..128, float: f64, text: String) {
        round_trip(&(number >> shift, number.cast_unsigned() >> shift, float, text));
    }

    #[test]
    fn damaged_bytes_cause_no_panic(changes: [(prop::sample::Index, u8); 2], end: prop::sample::Index) {
        let mut bytes = encode(&outer(Some(json!([1, "a", null]))));
        assert!(decode::<Outer>(&bytes[..end.index(bytes.len())], OP_DEPTH).is_err());
        for (at, byte) in changes {
            *at.get_mut(&mut bytes) = byte;
        }
        let _ = (decode::<Outer>(&bytes, OP_DEPTH), decode::<Value>(&bytes, OP_DEPTH));
    }
}
