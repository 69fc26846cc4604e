//! States and replies of any version of a machine.

use crate::state::cbor;
use crate::state::difference::{FirstDifference, Order, shorten};
use crate::state::digest::{self, Shapes};
use serde::Serialize;
use std::any::Any;
use std::fmt::Debug;

/// How many characters of a whole value a failure shows.
const SHOWN: usize = 1_000;

pub(crate) trait Value: Any + Debug {
    /// Returns `None` if the other value is of another version.
    fn equals(&self, other: &dyn Value) -> Option<bool>;

    fn type_name(&self) -> &'static str;

    fn encode(&self) -> Vec<u8>;

    fn digest(&self) -> Option<u64>;

    fn shapes(&self) -> Shapes;
}

impl<T: Serialize + Debug + PartialEq + 'static> Value for T {
    fn equals(&self, other: &dyn Value) -> Option<bool> {
        Some(self == (other as &dyn Any).downcast_ref::<T>()?)
    }

    fn type_name(&self) -> &'static str {
        std::any::type_name::<T>()
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        // Other checks report a value that can't be encoded.
        let _ = cbor::encode_into(self, &mut bytes);
        bytes
    }

    fn digest(&self) -> Option<u64> {
        digest::of(self).ok()
    }

    fn shapes(&self) -> Shapes {
        let mut shapes = Shapes::default();
        let _ = digest::of_reply(self, &mut shapes);
        shapes
    }
}

pub(crate) fn is_same_version(one: &dyn Value, other: &dyn Value) -> bool {
    (one as &dyn Any).type_id() == (other as &dyn Any).type_id()
}

/// States of different versions are compared as real servers compare them.
pub(crate) fn is_same_state(one: &dyn Value, other: &dyn Value) -> bool {
    one.equals(other).unwrap_or_else(|| one.digest() == other.digest())
}

pub(crate) fn is_same_reply(one: &dyn Value, other: &dyn Value) -> bool {
    let are_comparable = || is_same_version(one, other) || one.shapes().agree(&other.shapes());
    is_same_state(one, other) || !are_comparable()
}

/// Describes where two values that aren't equal differ first, with a label for each.
pub(crate) fn describe_difference(values: [&dyn Value; 2], [one, other]: [&str; 2]) -> String {
    let (texts, order) = if is_same_version(values[0], values[1]) {
        (values.map(|it| format!("{it:?}")), Order::Counts)
    } else {
        (values.map(|it| cbor::describe_without_empty_fields(&it.encode())), Order::Ignored)
    };
    let Some(found) = FirstDifference::between(&texts[0], &texts[1], order) else {
        let [first, second] = values.map(short);
        return format!("they aren't equal, but look alike\n  {one}: {first}\n  {other}: {second}");
    };
    let (place, first, second) = (found.place(), found.one, found.other);
    format!("the first difference is in {place}\n  {one}: {first}\n  {other}: {second}")
}

pub(crate) fn short(value: &(impl Debug + ?Sized)) -> String {
    shorten(&format!("{value:?}"), SHOWN)
}
