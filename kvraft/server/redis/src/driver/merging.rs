//! Shortens the effects of a request, so that each replica stores, decodes and applies less.

use kvraft_store::Expires;
use kvraft_store::calls::Effect;
use labgob::Bytes;
use std::collections::BTreeSet;

/// A splice with this many rows takes no more. Each merge may have to shift all of them.
const MAX_ROWS: usize = 64;

/// Replaces the effects of a draft by fewer that make the same change. No splice may begin beyond
/// the end of its collection.
pub(crate) fn merge(effects: &mut Vec<Effect>) {
    effects.dedup_by(|next, previous| absorb(previous, next));
    if effects.len() > 1 {
        drop_overwritten_values(effects);
    }
}

/// Empties each `Put` whose value a later one replaces. Its effect on the TTL stays.
fn drop_overwritten_values(effects: &mut [Effect]) {
    let mut overwritten = BTreeSet::new();
    for effect in effects.iter_mut().rev() {
        if let Effect::Copy { from, .. } = effect {
            overwritten.remove(&*from);
        } else if let Effect::Put { key, value, .. } = effect
            && !overwritten.insert(key.clone())
        {
            *value = Bytes::default();
        }
    }
}

/// Lets `previous` also do what `next` does. Returns false, and changes nothing, if it can't.
fn absorb(previous: &mut Effect, next: &mut Effect) -> bool {
    if previous.key() != next.key() {
        return false;
    }
    match (previous, next) {
        (Effect::Put { expires, .. }, Effect::Expire { expires: ttl @ Expires::In(_), .. }) => {
            *expires = *ttl;
            true
        }
        (
            Effect::Splice { kind, at, rows, .. },
            Effect::Splice { kind: next_kind, at: next_at, remove: 0, rows: next_rows, .. },
        ) => {
            // A splice without rows may delete the key, and so its TTL.
            let takes_rows = !rows.is_empty() && rows.len() < MAX_ROWS;
            if !takes_rows || !(*at..=*at + rows.len()).contains(next_at) {
                return false;
            }
            let place = *next_at - *at;
            rows.splice(place..place, next_rows.drain(..));
            *kind = *next_kind;
            true
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvraft::rsm::Stamp;
    use kvraft_store::calls::{Draft, Value};
    use kvraft_store::{Command, Response, Values};
    use labrpc::Rng;
    use std::time::Duration;

    /// Returns an effect that a command could add to the draft.
    fn draw(draft: &Draft<'_>, rng: &mut Rng) -> Effect {
        let key = Bytes::from(if rng.chance(1, 5) { "a" } else { "b" });
        let value = Bytes::from(&rng.next_u64().to_be_bytes());
        let ttl = Expires::In(Duration::from_secs(rng.below(4)));
        let expires = [ttl, Expires::Keep, Expires::Never][rng.below(3) as usize];
        let len = match draft.get(&key) {
            Some(_) if rng.chance(1, 4) => return Effect::Expire { key, expires },
            Some(_) if rng.chance(1, 8) => {
                return Effect::Copy { from: key, key: "c".into(), bytes: 0 };
            }
            _ if rng.chance(1, 5) => return Effect::Put { key, value, expires },
            Some(Value::Collection(it)) => it.rows.len(),
            _ => 0,
        };
        let at = rng.below(len as u64 + 1) as usize;
        let remove = usize::from(at < len && rng.chance(1, 2));
        let rows = vec![value; rng.below(3) as usize];
        Effect::Splice { key, kind: rng.below(2) as u8, at, remove, rows }
    }

    fn applied(effects: Vec<Effect>) -> Values {
        let mut values = Values::default();
        values.apply(&Command::Done { effects, reply: Response::Stored, stamp: Stamp::default() });
        values
    }

    #[test]
    fn merged_effects_make_the_same_change() {
        let mut rng = Rng::new(1);
        let empty = Values::default();
        let mut saved = 0;
        for _ in 0..3_000 {
            let mut draft = Draft::for_writes(&empty, Stamp::default());
            for _ in 0..8 {
                draft.add(draw(&draft, &mut rng)).unwrap();
            }
            let effects = draft.into_effects();
            let mut merged = effects.clone();
            merge(&mut merged);
            saved += effects.len() - merged.len();
            assert_eq!(applied(merged), applied(effects.clone()), "{effects:?}");
        }
        assert!(saved > 1_000, "only {saved} effects were merged");
    }
}
