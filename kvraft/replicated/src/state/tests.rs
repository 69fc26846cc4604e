#![expect(clippy::disallowed_types, reason = "users have hash maps")]

use super::cbor;
use super::check;
use super::difference::{FirstDifference, Order};
use super::digest::{self, Budget, Shapes};
use super::frozen::{Frozen, Garbage};
use super::lost_fields;
use super::parts::{Loader, Saver, TableHeader};
use crate::Table;
use labgob::Bytes;
use proptest::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Shop<T> {
    name: String,
    orders: T,
    by_branch: BTreeMap<u8, Option<T>>,
    #[serde(flatten)]
    archive: Archive<T>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Archive<T> {
    archived: T,
}

type WithTables = Shop<Table<u32, String>>;
type WithMaps = Shop<BTreeMap<u32, String>>;

fn shop<T: FromIterator<(u32, String)>>() -> Shop<T> {
    // One row is longer than several parts.
    let rows =
        |count| (0..count).map(|key| (key, "x".repeat(if key == 7 { 9_000 } else { 9 }))).collect();
    Shop {
        name: "shop".into(),
        orders: rows(500),
        by_branch: [(1, Some(rows(0))), (2, None), (3, Some(rows(70)))].into(),
        archive: Archive { archived: rows(40) },
    }
}

struct Saved {
    root: Vec<u8>,
    tables: Vec<TableHeader>,
    parts: Vec<Vec<u8>>,
}

fn save<M: Serialize + DeserializeOwned>(mut frozen: Frozen) -> cbor::Result<Saved> {
    check::thaw::<M>(&mut frozen)?;
    let ((mut saver, tables), mut parts) = (Saver::new(&mut frozen), Vec::new());
    while let Some(part) = saver.next_part(200)? {
        parts.push(part);
    }
    Ok(Saved { root: frozen.root, tables, parts })
}

fn save_state<M: Serialize + DeserializeOwned>(state: &M) -> cbor::Result<Saved> {
    save::<M>(Frozen::new(state)?)
}

fn load<M: Serialize + DeserializeOwned>(saved: &Saved) -> cbor::Result<M> {
    let (mut loader, _) = Loader::new::<M>(&saved.root, &saved.tables)?;
    for part in &saved.parts {
        assert!(!loader.is_complete());
        loader.load(part)?;
    }
    assert!(loader.is_complete());
    loader.frozen.load()
}

#[test]
fn a_frozen_state_is_saved_as_it_was_and_maps_and_tables_load_each_other() {
    let mut state: WithTables = shop();
    let frozen = Frozen::new(&state).unwrap();
    assert!(frozen.root.len() < 100);
    state.orders.clear();
    state.archive.archived.insert(3, "changed".into());
    let saved = save::<WithTables>(frozen).unwrap();
    assert!(saved.parts.len() > 30 && saved.parts.iter().all(|it| it.len() <= 800));
    assert_eq!(load::<WithTables>(&saved).unwrap(), shop());
    assert_eq!(load::<WithMaps>(&saved).unwrap(), shop());
    assert_eq!(load::<WithTables>(&save_state::<WithMaps>(&shop()).unwrap()).unwrap(), shop());
}

#[test]
fn a_type_may_need_its_rows_to_be_decoded() {
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(try_from = "(Table<u8, u8>, Table<u8, u8>)")]
    struct Checked(Table<u8, u8>, Table<u8, u8>);

    impl TryFrom<(Table<u8, u8>, Table<u8, u8>)> for Checked {
        type Error = &'static str;

        fn try_from((one, other): (Table<u8, u8>, Table<u8, u8>)) -> Result<Self, &'static str> {
            if one.is_empty() { Err("empty") } else { Ok(Self(one, other)) }
        }
    }

    let checked = Checked([(1, 2)].into(), [(3, 4)].into());
    let state = (checked, Table::from([(5, Table::from([(6, 7)]))]));
    assert_eq!(
        load::<(Checked, Table<u8, Table<u8, u8>>)>(&save_state(&state).unwrap()).unwrap(),
        state
    );
}

#[test]
fn a_type_may_panic_without_its_rows() {
    #[derive(Serialize, Deserialize)]
    #[serde(from = "Archive<Table<u8, u8>>")]
    struct Cached {
        archived: Table<u8, u8>,
        #[serde(skip)]
        first: u8,
    }

    impl From<Archive<Table<u8, u8>>> for Cached {
        fn from(Archive { archived }: Archive<Table<u8, u8>>) -> Self {
            Self { first: archived[&0], archived }
        }
    }

    let saved = save_state(&Cached { archived: [(0, 9)].into(), first: 9 }).unwrap();
    assert_eq!(load::<Cached>(&saved).unwrap().first, 9);
}

#[test]
fn an_error_in_the_root_costs_no_time_for_rows() {
    let rows: Table<u32, u32> = (0..1_000).zip(0..).collect();
    let mut frozen = Frozen::new(&(Content::Wide(u128::MAX), rows)).unwrap();
    assert!(frozen.thaw::<(Content, Table<u32, u32>)>().is_err());
    assert!(frozen.root.len() < 100);
}

#[test]
fn a_table_that_the_program_lacks_is_never_dropped() {
    #[derive(Debug, Serialize, Deserialize)]
    struct Without {}

    let with = |rows: Table<u8, u8>| save_state(&Archive { archived: rows }).unwrap();
    assert!(load::<Without>(&with(Table::new())).is_ok());
    let why = load::<Without>(&with([(1, 0)].into())).unwrap_err().to_string();
    assert!(why.contains("unknown field `archived`"), "{why}");
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Content {
    Text(String),
    Bytes(Bytes),
    Wide(u128),
}

#[test]
fn a_value_that_comes_back_as_another_or_not_at_all_is_refused() {
    #[derive(Default, Serialize, Deserialize)]
    struct Flattened {
        #[serde(flatten)]
        inner: Option<Archive<Option<u8>>>,
    }

    let in_table = |content| {
        let table = Table::from([(3, vec![]), (57, vec![Archive { archived: content }])]);
        save_state(&BTreeMap::from([("files".to_string(), table)]))
    };
    let found = in_table(Content::Bytes("a".into())).err().unwrap().to_string();
    assert!(found.contains(r#"`files[57][0].archived` is b"a" before, and "a" after"#), "{found}");
    let why = in_table(Content::Wide(u128::MAX)).err().unwrap().to_string();
    assert!(why.starts_with("files[57]: "), "{why}");

    let found = save_state(&[Flattened::default()]).err().unwrap().to_string();
    assert!(found.contains("`[0].archived` is nothing before, and null afterwards"), "{found}");
    let mut state: Shop<Table<u8, Content>> = Shop::default();
    state.archive.archived.insert(1, Content::Bytes("a".into()));
    assert!(save_state(&state).is_err(), "the table is within `flatten`");
    let unordered: (HashSet<u32>, HashMap<u32, u8>) =
        ((0..99).collect(), (0..99).zip(0..).collect());
    assert!(save_state(&unordered).is_ok());
}

#[test]
fn a_variant_that_comes_back_as_another_with_the_same_bytes_is_refused() {
    #[derive(Clone, Serialize, Deserialize)]
    struct Other {
        archived: u8,
    }

    #[derive(Clone, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Alike {
        First(Archive<u8>),
        Second(Other),
        Short(u8),
        Long(u64),
        AlsoShort(u8),
    }

    fn is_kept<T: Serialize + DeserializeOwned>(value: &T) -> bool {
        check::encode(value, &mut Vec::new(), 9).is_ok()
    }

    assert!(is_kept(&[Alike::First(Archive { archived: 1 }), Alike::Short(1), Alike::Long(999)]));
    assert!(is_kept(&std::borrow::Cow::Borrowed("text")));
    assert!(!is_kept(&[Alike::Second(Other { archived: 1 })]));
    assert!(!is_kept(&Alike::AlsoShort(1)));
    assert!(save_state(&[Alike::Long(1)]).is_err());
    assert!(save_state(&Table::from([(0, [Alike::Long(1)])])).is_err());
}

#[test]
fn an_unknown_field_is_refused_where_serde_would_drop_it() {
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Named {
        #[serde(alias = "title")]
        name: String,
    }

    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        named: Named,
    }

    #[derive(Clone, Debug, Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged {
        A(Named),
    }

    #[derive(Clone, Debug, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        A(Named),
    }

    fn check<T: Clone + Serialize + DeserializeOwned + Send + Sync + 'static>(
        of: &serde_json::Value,
    ) {
        let errors = |name: &str, note| {
            let mut value = of.clone();
            (value[name], value["note"]) = (json!("a"), note);
            let (mut bytes, table) = (Vec::new(), Table::from([(1, value.clone())]));
            cbor::encode_into(&value, &mut bytes).unwrap();
            [
                lost_fields::decode::<T>(&bytes, 9).err(),
                load::<Table<i32, T>>(&save_state(&table).unwrap()).err(),
                load::<(T, Table<i32, i32>)>(&save_state(&(value, Table::from([(1, 2)]))).unwrap())
                    .err(),
            ]
        };
        for name in ["name", "title"] {
            assert!(errors(name, json!(0)).iter().all(Option::is_none));
            for note in [json!(1), json!("x"), json!([0.5]), json!(true)] {
                for error in errors(name, note) {
                    assert!(error.unwrap().to_string().contains("unknown field `note`"));
                }
            }
        }
    }

    check::<Flat>(&json!({}));
    check::<Tagged>(&json!({ "kind": "A" }));
    check::<Untagged>(&json!({}));
}

#[test]
fn raw_json_comes_back() {
    let raw = serde_json::value::to_raw_value(&json!({ "a": [1, null] })).unwrap();
    let loaded: Box<serde_json::value::RawValue> = load(&save_state(&raw).unwrap()).unwrap();
    assert_eq!(loaded.get(), raw.get());
}

#[test]
fn garbage_is_freed_in_small_steps_and_spares_what_is_shared() {
    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Counted {
        #[serde(skip)]
        count: Arc<()>,
    }

    let row = Counted::default();
    let mut table: Table<u32, Counted> = (0..10_000).map(|key| (key, row.clone())).collect();
    let mut garbage = Garbage::default();
    garbage.add(Frozen::new(&table).unwrap());
    drop(table.split_off(&6_000));
    let mut steps = 0;
    while !garbage.is_empty() {
        let before = Arc::strong_count(&row.count);
        garbage.release(100);
        assert!(before - Arc::strong_count(&row.count) <= 132);
        steps += 1;
    }
    assert!(steps < 50, "{steps}");
    assert_eq!((Arc::strong_count(&row.count), table.iter().count()), (6_001, 6_000));
}

fn of(value: &impl Serialize) -> u64 {
    digest::of(value).unwrap()
}

#[derive(Default, Serialize)]
struct Old {
    sum: u32,
}

#[derive(Default, Serialize)]
struct New {
    sum: u64,
    note: Option<u8>,
    list: Vec<u8>,
    time: std::time::Duration,
    #[serde(flatten)]
    archive: Archive<Table<u8, u8>>,
}

#[test]
fn equal_values_have_equal_digests_in_all_versions() {
    let hashed = || {
        (0..500).map(|key| (key, (0..key % 9).collect())).collect::<HashMap<u32, HashSet<u32>>>()
    };
    assert_eq!(of(&hashed()), of(&hashed()));
    assert_eq!(of(&hashed()), of(&hashed().into_iter().collect::<Table<_, _>>()));
    assert_eq!(of(&shop::<Table<u32, String>>()), of(&shop::<BTreeMap<u32, String>>()));
    assert_eq!(of(&Old { sum: 5 }), of(&New { sum: 5, ..New::default() }));
    assert_ne!(of(&Old { sum: 5 }), of(&New { sum: 5, note: Some(0), ..New::default() }));
    // Servers of different versions compare these.
    assert_eq!(
        of(&(shop::<BTreeMap<u32, String>>(), -1, 0.5, true, Ok::<_, ()>('x'))),
        15_762_662_206_775_009_145
    );
}

#[test]
fn different_values_have_different_digests() {
    let all = [
        of(&(1, 2)),
        of(&(2, 1)),
        of(&(0, 1)),
        of(&(1, 0)),
        of(&vec![1, 2]),
        of(&vec![1, 1, 2]),
        of(&vec![0]),
        of(&vec![0, 0]),
        of(&Vec::<u8>::new()),
        of(&BTreeMap::from([("a", 0)])),
        of(&BTreeMap::from([(1, 2), (3, 4)])),
        of(&BTreeMap::from([(1, 4), (3, 2)])),
        of(&Ok::<_, u8>(0)),
        of(&Err::<u8, _>(0)),
        of(&"a"),
        of(&Bytes::from("a")),
        of(&1),
        of(&1.0),
        of(&true),
    ];
    assert_eq!(HashSet::from(all).len(), all.len());
}

#[test]
fn replies_are_compared_unless_a_struct_has_other_fields() {
    #[derive(Serialize)]
    #[serde(rename = "Old")]
    struct Extended {
        sum: u32,
        note: u8,
    }

    fn shapes(reply: &impl Serialize) -> Shapes {
        let mut shapes = Shapes::default();
        assert_eq!(digest::of_reply(reply, &mut shapes).unwrap(), of(reply));
        shapes
    }

    let (old, extended) = (Old { sum: 5 }, Extended { sum: 5, note: 3 });
    assert!(!shapes(&old).agree(&shapes(&extended)));
    assert!(shapes(&old).agree(&shapes(&(&old, &extended))));
    assert!(shapes(&Ok::<_, New>(&old)).agree(&shapes(&Err::<Old, _>(New::default()))));
    let some = Archive { archived: Some(&old) };
    assert!(shapes(&some).agree(&shapes(&Archive { archived: None::<Old> })));
}

#[test]
fn a_table_hashes_only_the_rows_that_have_changed() {
    let mut table: Table<u32, u32> = (0..100_000).zip(0..).collect();
    let steps = |table: &Table<u32, u32>| {
        let attempt = || digest::of_state(table, Budget(10_000)).unwrap().digest;
        let steps = (1..10_000).find(|_| attempt().is_some()).unwrap();
        assert_eq!(attempt(), Some(of(&table.iter().collect::<BTreeMap<_, _>>())));
        steps
    };
    assert!(steps(&table) > 100);
    let before = table.clone();
    table.insert(200_000, 1);
    table.remove(&50_000);
    *table.get_mut(&7).unwrap() += 1;
    *table.range_mut(900..).next().unwrap().1 += 1;
    assert_eq!((steps(&table), steps(&before)), (1, 1));
}

#[test]
fn the_path_leads_to_the_first_difference() {
    for (one, other, expected) in [
        (
            r#"L { by: {1: "a", 2: "b"}, journal: [E { key: 1 }, E { n: '"', key: Some(2) }] }"#,
            r#"L { by: {2: "b", 1: "a"}, journal: [E { key: 1 }, E { n: '"', key: Some(3) }] }"#,
            "`journal[1].key` is 2 before, and 3 afterwards",
        ),
        (
            r#"{"a, b: {": (1, 2)}"#,
            r#"{"a, b: {": (1, 3)}"#,
            r#"`["a, b: {"].1` is 2 before, and 3 afterwards"#,
        ),
        ("S { list: [1, 2] }", "S { list: [2, 1] }", "`list[0]` is 1 before, and 2 afterwards"),
        ("S { list: [1] }", "S { list: [1, 5] }", "`list[1]` is nothing before, and 5 afterwards"),
        ("S { set: {1, 2} }", "S { set: {3, 1} }", "`set` is 2 before, and 3 afterwards"),
        ("Ok(1)", "Err(1)", "the whole value is Ok(1) before, and Err(1) afterwards"),
    ] {
        assert_eq!(
            FirstDifference::between(one, other, Order::Counts).unwrap().to_string(),
            expected
        );
    }
    assert_eq!(FirstDifference::between("[1, {2, 3}]", "[{3, 2}, 1]", Order::Ignored), None);
}

proptest! {
    #[test]
    fn any_texts_can_be_compared(one in r#"[(){}\[\],: "'\\aé1]{0,14}"#, other in r"[(){}\[\],: aé1]{0,14}") {
        let _ = FirstDifference::between(&one, &other, Order::Counts);
    }

    #[test]
    fn damaged_snapshots_cause_no_panic(changes: [(prop::sample::Index, u8); 3]) {
        let Saved { root, tables, parts, .. } = save_state::<WithTables>(&shop()).unwrap();
        let mut all = [root, labgob::encode(&tables), parts.concat()];
        for (bytes, (at, byte)) in all.iter_mut().zip(changes).filter(|(_, (_, byte))| byte % 3 == 0) {
            *at.get_mut(bytes) = byte;
        }
        if let Ok(tables) = labgob::decode::<Vec<TableHeader>>(&all[1])
            && let Ok((mut loader, _)) = Loader::new::<WithTables>(&all[0], &tables)
            && loader.load(&all[2]).is_ok()
        {
            let _ = loader.frozen.thaw::<WithTables>();
        }
    }
}
