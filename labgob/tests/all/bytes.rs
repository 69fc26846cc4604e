//! `Bytes`: conversions, comparison, `Debug` output and other formats.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

use labgob::Bytes;
use proptest::{collection::vec, prelude::*};
use serde::{
    Deserialize,
    de::value::{
        BorrowedBytesDeserializer, BytesDeserializer, Error, SeqDeserializer, StrDeserializer,
    },
};
use support::{one_of, properties};

/// Returns similar values, short ones and long ones.
fn bytes() -> impl Strategy<Value = Vec<u8>> {
    (one_of![0..5_usize, 20..26_usize], vec(any::<u8>(), 0..3))
        .prop_map(|(zeros, end)| [vec![0; zeros], end].concat())
}

fn hash(value: &(impl Hash + ?Sized)) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

properties! {
    #[test]
    fn compare_as_slices_do(a in bytes(), b in bytes()) {
        let (x, y) = (Bytes::from(a.clone()), Bytes::from(b.as_slice()));
        prop_assert_eq!(x == y, a == b);
        prop_assert_eq!(x.cmp(&y), a.cmp(&b));
        prop_assert_eq!(&*x, a.as_slice());
        prop_assert_eq!(hash(&x), hash(&*a));
    }
}

#[test]
fn can_be_made_from_vectors_slices_and_strings() {
    let bytes = Bytes::from(vec![b'a', b'b']);
    assert_eq!(Bytes::from(b"ab"), bytes);
    assert_eq!(Bytes::from(&b"ab"[..]), bytes);
    assert_eq!(Bytes::from("ab"), bytes);
    assert_eq!(bytes.as_ref(), b"ab");
    assert!(Bytes::default().is_empty());
}

#[test]
fn clones_share_long_values() {
    let bytes = Bytes::from([7; 23].as_slice());
    assert_eq!(bytes.as_ptr(), bytes.clone().as_ptr());
}

#[test]
fn can_be_looked_up_by_slice() {
    let map = BTreeMap::from([(Bytes::from("a"), 1), (Bytes::from("b"), 2)]);
    assert_eq!(map.get(&b"b"[..]), Some(&2));
}

#[test]
fn debug_output_is_readable_and_short() {
    let print = |bytes: &[u8]| format!("{:?}", Bytes::from(bytes));
    assert_eq!(print(b""), r#"b"""#);
    assert_eq!(print(b"plain text"), r#"b"plain text""#);
    assert_eq!(print(b"\"\\\n\x00\xff"), r#"b"\"\\\n\x00\xff""#);
    assert_eq!(print(&[b'x'; 32]), format!("b\"{}\"", "x".repeat(32)));
    assert_eq!(print(&[b'x'; 33]), format!("b\"{}\"... (33 bytes)", "x".repeat(32)));
}

#[test]
fn can_be_decoded_from_other_formats() {
    let expected = Ok(Bytes::from(&[1, 2, 255]));
    let bytes = &[1, 2, 255][..];
    assert_eq!(Bytes::deserialize(BytesDeserializer::<Error>::new(bytes)), expected);
    assert_eq!(Bytes::deserialize(BorrowedBytesDeserializer::<Error>::new(bytes)), expected);
    let numbers = SeqDeserializer::<_, Error>::new(bytes.iter().copied());
    assert_eq!(Bytes::deserialize(numbers), expected);

    let error = Bytes::deserialize(StrDeserializer::<Error>::new("text")).unwrap_err();
    assert_eq!(error.to_string(), "invalid type: string \"text\", expected bytes");
}

#[test]
fn values_with_a_common_beginning_are_ordered_like_slices() {
    let mut all = Vec::new();
    for length in 0..26 {
        for end in [&[][..], &[0], &[0, 0], &[1], &[0, 255], &[255]] {
            all.push([&vec![1; length][..], end].concat());
        }
    }
    for a in &all {
        for b in &all {
            assert_eq!(Bytes::from(&a[..]).cmp(&Bytes::from(&b[..])), a.cmp(b), "{a:?}, {b:?}");
        }
    }
}
