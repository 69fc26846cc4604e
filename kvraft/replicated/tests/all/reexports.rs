//! The released items that this package re-exports from others. `cargo semver-checks` doesn't
//! follow such re-exports, so these signatures must compile instead.

use replicated::client::Value;
use replicated::{BackupReport, Member};
use serde::Serialize;
use std::fmt::Debug;
use std::hash::Hash;
use std::panic::{RefUnwindSafe, UnwindSafe};

fn is_plain_data<T>()
where
    T: Clone + Debug + Eq + Hash + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe,
{
}

fn is_serializable<T: Serialize>() {}

#[test]
fn values_keep_their_path_and_variants() {
    is_plain_data::<Value>();
    let _: fn(i64) -> Value = Value::Integer;
    let _: fn(Vec<u8>) -> Value = Value::Bytes;
    let _: [fn(String) -> Value; 2] = [Value::Status, Value::Error];
    let _: fn(Vec<Value>) -> Value = Value::Array;
    assert_eq!(Value::Null.as_str(), None::<&str>);
}

#[test]
fn members_and_reports_keep_their_paths_and_fields() {
    is_plain_data::<Member>();
    is_serializable::<Member>();
    let _: fn(Member) -> (usize, String, bool) = |it| (it.id, it.address, it.is_voter);

    is_plain_data::<BackupReport>();
    is_serializable::<BackupReport>();
    let BackupReport { has_majority, losses, notes, .. } = BackupReport::default();
    let _: (bool, Vec<String>, Vec<String>) = (has_majority, losses, notes);
}
