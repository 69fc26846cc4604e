//! A machine for the tests.

use replicated::{At, Machine};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::time::Duration;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Flags {
    pub count: u64,
    pub values: HashMap<String, Option<Value>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alarm: Option<Duration>,
    pub rings: u64,
    #[serde(skip)]
    pub unsaved: u64,
    pub one_way: Option<OneWay>,
    #[serde(default)]
    pub files: HashMap<u8, Content>,
}

/// It can be encoded, but not decoded.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum OneWay {
    #[serde(rename(deserialize = "Other"))]
    Value,
}

/// Bytes come back as a text.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Content {
    Text(String),
    Bytes(labgob::Bytes),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Op {
    Count,
    Set(String, Value),
    AlarmIn(Duration),
    // Mistakes.
    OneWay(OneWay),
    OneWayState(bool),
    WithContent(Content),
    BytesInState,
    LongReply,
    Unsaved,
    AnyKey,
    Panic,
}

impl Machine for Flags {
    type Op = Op;
    type Reply = Value;

    fn apply(&mut self, op: &Op, at: At) -> Value {
        match op {
            Op::Count | Op::OneWay(_) | Op::WithContent(_) => self.count += 1,
            Op::BytesInState => drop(self.files.insert(7, Content::Bytes("a".into()))),
            Op::Set(name, value) => {
                return json!(self.values.insert(name.clone(), Some(value.clone())));
            }
            Op::AlarmIn(time) => drop(self.alarm.get_or_insert(at.now.saturating_add(*time))),
            Op::OneWayState(is_set) => self.one_way = is_set.then_some(OneWay::Value),
            Op::LongReply => return "x".repeat(5 << 20).into(),
            Op::Unsaved => self.unsaved += 1,
            Op::AnyKey => return json!(self.values.keys().next()),
            Op::Panic => panic!("on purpose"),
        }
        self.count.into()
    }

    fn deadline(&self) -> Option<Duration> {
        self.alarm
    }

    fn expire(&mut self, at: At) {
        assert!(self.alarm.take().unwrap() <= at.now);
        self.rings += 1;
    }
}
