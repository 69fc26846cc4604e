//! Serialises a time for each peer, in the encoding that [`labrpc::times`] has for a `BTreeMap`.

use labrpc::{Instant, NodeId};
use litemap::LiteMap;
use serde::{Deserialize, Deserializer, Serializer};

type Times = LiteMap<NodeId, Instant>;

pub fn serialize<S: Serializer>(times: &Times, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(times.iter().map(|(peer, time)| (peer, time.as_nanos())))
}

pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Times, D::Error> {
    let mut times = Times::new();
    for (peer, nanos) in Vec::deserialize(deserializer)? {
        times.insert(peer, Instant::from_nanos(nanos));
    }
    Ok(times)
}
