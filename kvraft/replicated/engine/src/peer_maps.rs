//! Serialises a value for each peer, in the encoding of a `BTreeMap`. `LiteMap`'s own decoder would
//! allocate whatever length a hostile recording claims.

use labrpc::NodeId;
use litemap::LiteMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(crate) fn serialize<T: Serialize, S: Serializer>(
    map: &LiteMap<NodeId, T>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(map.iter())
}

pub(crate) fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<LiteMap<NodeId, T>, D::Error> {
    let mut map = LiteMap::new();
    for (peer, value) in Vec::deserialize(deserializer)? {
        map.insert(peer, value);
    }
    Ok(map)
}

/// Does the same for times, as [`labrpc::times`] does.
pub(crate) mod times {
    use super::{Deserializer, LiteMap, NodeId, Serializer};
    use labrpc::Instant;

    type Times = LiteMap<NodeId, Instant>;

    pub(crate) fn serialize<S: Serializer>(
        times: &Times,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(times.iter().map(|(peer, time)| (peer, time.as_nanos())))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Times, D::Error> {
        let mut times = Times::new();
        for (peer, nanos) in super::deserialize(deserializer)? {
            times.insert(peer, Instant::from_nanos(nanos));
        }
        Ok(times)
    }
}
