//! Collections in the store: their rows, drafts, and snapshots.

use kvraft::rsm::Stamp;
use kvraft_engine::Hosted;
use kvraft_store::calls::{Draft, Effect, ROW_OVERHEAD, Rows, Value};
use kvraft_store::{Command, Expires, Response, Store};
use labgob::Bytes;
use labrpc::Rng;
use raft::Term;
use std::time::Duration;

fn done(store: &mut Store, effects: Vec<Effect>, stamp: Stamp) {
    let outcome = store.apply(&Command::Done { effects, reply: Response::Stored, stamp });
    assert_eq!(*outcome.reply(), Response::Stored);
}

fn splice(store: &mut Store, at: usize, remove: usize, rows: Vec<Bytes>) {
    done(
        store,
        vec![Effect::Splice { key: "a".into(), kind: 1, at, remove, rows }],
        Stamp::default(),
    );
}

fn rows(store: &Store) -> Rows {
    rows_in(&Draft::for_reads(store.values(), Stamp::default()))
}

fn rows_in(draft: &Draft<'_>) -> Rows {
    match draft.get(b"a") {
        Some(Value::Collection(it)) => it.rows.clone(),
        _ => Rows::default(),
    }
}

/// Returns a number that is small most of the time.
fn amount(rng: &mut Rng, bits: u64) -> usize {
    let bits = rng.below(bits).min(rng.below(2 * bits));
    rng.below(2 << bits) as usize
}

fn random_rows(rng: &mut Rng, bits: u64) -> Vec<Bytes> {
    (0..amount(rng, bits)).map(|_| vec![rng.next_u64() as u8; amount(rng, 11)].into()).collect()
}

#[test]
fn rows_change_as_a_vector_does_and_copies_stay() {
    for seed in 0..10 {
        let (mut rng, mut store, mut model) =
            (Rng::new(seed), Store::large(usize::MAX), Vec::<Bytes>::new());
        for _ in 0..support::long::cases(20) {
            let (copy, expected) = (rows(&store), model.clone());
            let mut draft = Draft::for_writes(store.values(), Stamp::default());
            for _ in 0..100 {
                let at = [0, usize::MAX, rng.below(model.len() as u64 + 1) as usize]
                    [rng.below(3) as usize];
                let (remove, new) = (amount(&mut rng, seed + 3), random_rows(&mut rng, seed + 2));
                let (key, rows) = ("a".into(), new.clone());
                draft.add(Effect::Splice { key, kind: 1, at, remove, rows }).unwrap();
                model.splice(at.min(model.len())..at.saturating_add(remove).min(model.len()), new);
            }
            let (drafted, effects) = (rows_in(&draft), draft.into_effects());
            done(&mut store, effects, Stamp::default());
            assert!(
                drafted == rows(&store) && drafted.size() == rows(&store).size(),
                "seed {seed}"
            );
            assert!(copy.iter().rev().eq(expected.iter().rev().map(|it| &**it)), "seed {seed}");
            assert!(rows(&store).iter().eq(model.iter().map(|it| &**it)), "seed {seed}");
            let size: usize = model.iter().map(|it| it.len() + ROW_OVERHEAD).sum();
            assert_eq!(rows(&store).size(), size);
        }
    }
}

#[test]
fn sorted_rows_are_found() {
    let (mut store, row) = (Store::large(usize::MAX), |number: usize| number.to_be_bytes());
    splice(&mut store, 0, 0, (0..200_000).map(|it| Bytes::from(&row(2 * it))).collect());
    let rows = rows(&store);
    for number in (0..=400_000).step_by(5) {
        assert_eq!(rows.partition_point(|it| *it < row(number)[..]), number.div_ceil(2));
        assert_eq!(rows.count_below(&row(number)), number.div_ceil(2));
    }
}

#[test]
fn sorted_rows_with_equal_heads_are_found() {
    for alike in [10, 500, 9_000, usize::MAX] {
        let row = |number: usize| [number / alike, number].map(usize::to_be_bytes).concat();
        let mut store = Store::large(usize::MAX);
        splice(&mut store, 0, 0, (0..20_000).map(|it| row(2 * it).into()).collect());
        let rows = rows(&store);
        for number in (0..=40_000).step_by(5) {
            assert_eq!(rows.count_below(&row(number)), number.div_ceil(2), "{alike} are alike");
        }
    }
}

fn random_effect(rng: &mut Rng) -> Effect {
    let [key, from] = [(); 2].map(|()| Bytes::from(&[b'a' + rng.below(6) as u8]));
    let expires = [Expires::Keep, Expires::Never, Expires::In(Duration::from_millis(rng.below(9)))]
        [rng.below(3) as usize];
    match rng.below(50) {
        0 => Effect::Clear,
        1..4 => Effect::Delete { key },
        4..9 => Effect::Copy { from, key, bytes: 0 },
        9..13 => Effect::Put { key, value: from, expires },
        13..15 => Effect::Write { key, offset: amount(rng, 3), part: from },
        15..23 => Effect::Expire { key, expires },
        _ => Effect::Splice {
            key,
            kind: 1,
            at: amount(rng, 4),
            remove: amount(rng, 4),
            rows: random_rows(rng, 5),
        },
    }
}

fn contents(draft: &mut Draft<'_>) -> Vec<(Bytes, Value, Response)> {
    let keys: Vec<Bytes> = draft.keys(None).cloned().collect();
    assert_eq!(draft.run(&Command::Count), Response::Integer(keys.len().try_into().unwrap()));
    let describe = |key: Bytes| {
        (
            key.clone(),
            draft.get(&key).unwrap().clone(),
            draft.run(&Command::TimeLeft { key, stamp: Stamp::default() }),
        )
    };
    keys.into_iter().map(describe).collect()
}

/// Drafts random effects, undoes some, and applies each of the others in an entry of its own.
fn random_round(store: &mut Store, rng: &mut Rng, ms: &mut u64) {
    *ms += rng.below(3);
    let stamp = Stamp::new(Term::new(1 + *ms / 50), Duration::from_millis(*ms % 50));
    let mut draft = Draft::for_writes(store.values(), stamp);
    for _ in 0..6 {
        draft.add(random_effect(rng)).unwrap();
    }
    draft.truncate(rng.below(9) as usize);
    let expected = contents(&mut draft);
    for effect in draft.into_effects() {
        done(store, vec![effect], stamp);
    }
    assert_eq!(contents(&mut Draft::for_writes(store.values(), stamp)), expected);
}

#[test]
fn a_store_becomes_its_draft_and_a_snapshot_has_the_state_at_its_start() {
    let (mut rng, mut store, mut ms) = (Rng::new(1), Store::large(usize::MAX), 0);
    let mut loaded = store.clone();
    for _ in 0..support::long::cases(1_000) {
        random_round(&mut store, &mut rng, &mut ms);
        store.apply(&Command::Watch { key: "a".into() });
        let before = store.clone();
        loaded.load_part(&store.first_part(), true).unwrap();
        while let Some(part) = store.next_part(amount(&mut rng, 12)) {
            loaded.load_part(&part, false).unwrap();
            random_round(&mut store, &mut rng, &mut ms);
        }
        assert_eq!(
            (&loaded, loaded.values().collections()),
            (&before, before.values().collections())
        );
        loaded.load(&store.save()).unwrap();
        assert_eq!(loaded, store);
    }
}

#[test]
fn a_part_whose_predecessor_is_missing_is_refused() {
    let (mut store, mut loaded) = (Store::large(usize::MAX), Store::large(usize::MAX));
    splice(&mut store, 0, 0, vec!["row".into(); 100]);
    loaded.load_part(&store.first_part(), true).unwrap();
    let [_, second] = [(); 2].map(|()| store.next_part(500).unwrap());
    assert!(loaded.load_part(&second, false).is_err());
}

#[test]
fn a_large_collection_is_freed_in_many_steps() {
    let (key, stamp) = (Bytes::from("a"), Stamp::default());
    let trim =
        Effect::Splice { key: key.clone(), kind: 1, at: 1, remove: usize::MAX, rows: Vec::new() };
    for removal in [
        Command::Delete { key: key.clone() },
        Command::Put { key: key.clone(), value: "".into() },
        Command::Expire { key, expires: Expires::In(Duration::ZERO), only_if: None, stamp },
        Command::Done { effects: vec![trim], reply: Response::Stored, stamp },
        Command::Clear,
    ] {
        let mut store = Store::large(usize::MAX);
        splice(&mut store, 0, 0, vec![vec![0; 600].into(); 100_000]);
        let freed_by = |work: &mut dyn FnMut()| -allocation_counter::measure(work).count_current;
        let mut freed = vec![freed_by(&mut || drop(store.apply(&removal)))];
        let mut has_more = true;
        while has_more {
            freed.push(freed_by(&mut || has_more = store.free_garbage()));
        }
        assert!(
            freed.iter().all(|it| *it < 40_000) && freed.iter().sum::<i64>() > 100_000,
            "{freed:?}"
        );
    }
}
