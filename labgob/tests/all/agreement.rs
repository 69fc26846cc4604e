//! The decoder gives the same results as `bincode`'s own decoder, except above the limits.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
};

use bincode::config::standard;
use labgob::{Bytes, LENGTH_LIMIT, decode_prefix, encode};
use proptest::{collection::vec, prelude::*};
use serde::{Serialize, de::DeserializeOwned};
use support::properties;

use crate::common::{Command, Sample, Tree, hostile_bytes, sample};

fn assert_agreement<T: Serialize + DeserializeOwned + PartialEq + Debug>(bytes: &[u8]) {
    let ours = decode_prefix::<T>(bytes).map(|(value, rest)| (value, bytes.len() - rest.len()));
    let limited = standard().with_limit::<LENGTH_LIMIT>();
    let theirs = bincode::serde::borrow_decode_from_slice::<T, _>(bytes, limited);
    match (ours, theirs) {
        (Ok((ours, our_length)), Ok((theirs, their_length))) => {
            // Compares bytes, because a NaN doesn't equal itself.
            assert_eq!(encode(&ours), encode(&theirs));
            assert_eq!(our_length, their_length);
        }
        (Err(_), Err(_)) => {}
        (ours, theirs) => panic!("{ours:?} and {theirs:?} for {bytes:?}"),
    }
}

fn assert_agreement_on_all_types(bytes: &[u8]) {
    assert_agreement::<bool>(bytes);
    assert_agreement::<char>(bytes);
    assert_agreement::<(u8, u16, u32, u64, u128)>(bytes);
    assert_agreement::<(i8, i16, i32, i64, i128)>(bytes);
    assert_agreement::<(f32, f64, usize, isize)>(bytes);
    assert_agreement::<[u16; 4]>(bytes);
    assert_agreement::<String>(bytes);
    assert_agreement::<Bytes>(bytes);
    assert_agreement::<Vec<u8>>(bytes);
    assert_agreement::<Vec<Option<String>>>(bytes);
    assert_agreement::<Result<u8, String>>(bytes);
    assert_agreement::<BTreeMap<u8, BTreeMap<String, i32>>>(bytes);
    assert_agreement::<BTreeSet<Option<u16>>>(bytes);
    assert_agreement::<Vec<Command>>(bytes);
    assert_agreement::<Tree>(bytes);
    assert_agreement::<Sample>(bytes);
}

properties! {
    #[test]
    fn on_any_bytes(bytes in vec(any::<u8>(), 0..100)) {
        assert_agreement_on_all_types(&bytes);
    }

    #[test]
    fn on_bytes_that_look_like_encodings(bytes in hostile_bytes()) {
        assert_agreement_on_all_types(&bytes);
    }

    #[test]
    fn on_encodings(value in sample()) {
        let bytes = encode(&value);
        prop_assert_eq!(&bytes, &bincode::serde::encode_to_vec(&value, standard()).unwrap());
        assert_agreement::<Sample>(&bytes);
    }
}
