use super::tree::{Entries, Node};
use super::{Entry, Table};
use labrpc::Rng;
use std::collections::BTreeMap;
use std::ops::Bound;

/// Returns the depth and the number of leaves, and checks the keys of the children.
fn check_node(node: &Node<u64, u64>) -> (usize, usize) {
    assert!(node.entries.len() <= 32);
    let Entries::Children(children) = &node.entries else { return (1, 1) };
    for (lowest, child) in children {
        assert!(*lowest <= child.first().expect("only the root may be empty").0);
    }
    for pair in children.windows(2) {
        assert!(pair[0].1.last().unwrap().0 < pair[1].0);
    }
    let below: Vec<_> = children.iter().map(|(_, child)| check_node(child)).collect();
    assert!(below.iter().all(|(depth, _)| *depth == below[0].0));
    (below[0].0 + 1, below.iter().map(|(_, leaves)| leaves).sum())
}

fn assert_same(table: &Table<u64, u64>, map: &BTreeMap<u64, u64>) {
    check_node(&table.root);
    assert!(table.iter().eq(map) && table.iter().rev().eq(map.iter().rev()));
    assert_eq!((table.len(), table.iter().len()), (map.len(), map.len()));
    assert_eq!(table.first_key_value(), map.first_key_value());
    assert_eq!(table.last_key_value(), map.last_key_value());
}

fn bound(key: u64, rng: &mut Rng) -> Bound<u64> {
    *rng.pick(&[Bound::Included(key), Bound::Excluded(key), Bound::Unbounded]).unwrap()
}

/// Takes the rows of a range from random ends.
fn compare_ranges(
    table: &mut Table<u64, u64>,
    map: &mut BTreeMap<u64, u64>,
    key: u64,
    rng: &mut Rng,
) {
    let range = (bound(key, rng), bound(key + 1 + rng.below(200), rng));
    assert!(table.range(range).eq(map.range(range)), "{range:?}");
    let (mut ours, mut theirs) = (table.range_mut(range), map.range_mut(range));
    for _ in 0..300 {
        let rows = if rng.chance(1, 2) {
            [ours.next(), theirs.next()]
        } else {
            [ours.next_back(), theirs.next_back()]
        };
        assert_eq!(rows[0], rows[1], "{range:?}");
        for (_, value) in rows.into_iter().flatten() {
            *value += 1;
        }
    }
}

#[test]
fn a_table_behaves_like_a_btree_map_and_its_clones_stay_as_they_were() {
    for (seed, keys) in [(0, 40), (1, 600), (2, 6_000), (3, 20_000)] {
        let mut rng = Rng::new(seed);
        let (mut table, mut map, mut clones) = (Table::new(), BTreeMap::new(), Vec::new());
        for step in 0..24_000 {
            let grows = step / 6_000 % 2 == 0;
            let key = if rng.chance(1, 4) { step % keys } else { rng.below(keys) };
            match rng.below(100) {
                0 => compare_ranges(&mut table, &mut map, key, &mut rng),
                1..10 => assert_eq!(table.get_mut(&key), map.get_mut(&key)),
                10..20 => assert_eq!(table.remove_entry(&key), map.remove_entry(&key)),
                20..60 if grows => assert_eq!(table.insert(key, step), map.insert(key, step)),
                _ if grows => {
                    *table.entry(key).and_modify(|it| *it += 1).or_default() += 2;
                    *map.entry(key).and_modify(|it| *it += 1).or_default() += 2;
                }
                20..40 => assert_eq!(table.pop_first(), map.pop_first()),
                40..60 => assert_eq!(table.pop_last(), map.pop_last()),
                _ => {
                    let next = map.range(key..).next().map_or(0, |(key, _)| *key);
                    assert_eq!(table.remove(&next), map.remove(&next));
                }
            }
            if step % 1_000 == 999 {
                let (mut upper, mut expected) = (table.split_off(&key), map.split_off(&key));
                assert_same(&upper, &expected);
                assert_same(&table, &map);
                table.append(&mut upper);
                map.append(&mut expected);
                table.retain(|key, _| key % 97 != step % 97);
                map.retain(|key, _| key % 97 != step % 97);
                clones.push((table.clone(), map.clone()));
            }
        }
        for (table, map) in clones {
            assert_same(&table, &map);
            assert!(table.into_iter().eq(map));
        }
    }
}

#[test]
fn leaves_stay_well_filled() {
    let mut table: Table<u64, u64> = (0..32_000).map(|key| (key, 0)).collect();
    assert_eq!(check_node(&table.root), (3, 1_000));
    table.extend((32_000..64_000).rev().map(|key| (key, 0)));
    assert!(check_node(&table.root).1 <= 3_001);
    table.retain(|key, _| key % 100 == 0);
    assert!(check_node(&table.root).1 <= 640 / 8 + 1);
}

#[test]
fn a_reversed_range_is_empty() {
    let table: Table<u64, u64> = (0..5_000).map(|key| (key, 0)).collect();
    for (start, end) in [(7, 6), (4_000, 3), (9_000, 0), (64, 64)] {
        assert_eq!(table.range(start..end).next(), None);
    }
}

#[test]
fn other_formats_see_a_map() {
    let mut table: Table<String, u8> = serde_json::from_str(r#"{"b":2,"a":1}"#).unwrap();
    let Entry::Occupied(entry) = table.entry("b".into()) else { panic!("it has the key") };
    assert_eq!(entry.remove(), 2);
    assert_eq!(serde_json::to_string(&table).unwrap(), r#"{"a":1}"#);
    assert_eq!(labgob::decode(&labgob::encode(&table)), Ok(table));
}
