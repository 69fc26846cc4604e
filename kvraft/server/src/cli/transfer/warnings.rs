//! What a scan of the keys can't have copied, and what has happened to the source meanwhile.

use super::changes::{Counters, Writes};
use super::source::Source;
use super::wire::command;
use crate::admin::client::{Info, number, part};

const IMPORT_AGAIN: &str = "Stop its clients, and import again into an empty cluster.";

/// Returns the lines for the report, after these databases were copied.
pub(crate) fn collect(source: &mut Source, databases: &[u32]) -> Result<Vec<String>, String> {
    if source.address.is_cluster() {
        let after = source.cluster_info(databases)?;
        return Ok(Vec::from_iter(writes_to_cluster(&source.before.info, &after)));
    }
    let after = source.counters()?;
    if after.info.is_empty() {
        let line = "The source refuses INFO, so it may have other databases, or may have been \
                    written to.";
        return Ok(vec![line.into()]);
    }
    let mut lines = left_out(source, &after.info)?;
    if after.info.get("master_link_status").is_some_and(|it| it != "up") {
        lines.push(
            "The source is a replica that has lost its master, so its keys may be out of date."
                .into(),
        );
    }
    lines.extend(evictions(source, &after.info));
    lines.extend(databases.iter().find_map(|number| writes(source, &after, *number)));
    Ok(lines)
}

fn left_out(source: &mut Source, info: &Info) -> Result<Vec<String>, String> {
    let mut lines = Vec::new();
    if let Some(count @ 1..) = number(info, "number_of_functions") {
        lines.push(format!("left out: functions, which the store can't run: {count}"));
    }
    if number(info, "cluster_enabled") == Some(1)
        && !has_all_slots(&source.ask(command!["CLUSTER", "NODES"])?.text())
    {
        lines.push(
            "left out: the keys of the other nodes of this Redis Cluster. Import each master"
                .into(),
        );
    }
    Ok(lines)
}

/// Returns whether a node, or the master that it replicates, has all slots. Each line of
/// `CLUSTER NODES` begins with an id, an address, flags and the master, and ends with the slots.
pub(crate) fn has_all_slots(nodes: &str) -> bool {
    let Some(own) = nodes.lines().find(|it| it.contains(" myself,")) else { return false };
    let master = own.split(' ').nth(3).unwrap_or("-");
    let mut owners = nodes.lines().filter(|it| *it == own || it.starts_with(master));
    owners.any(|it| it.ends_with(" 0-16383"))
}

fn evictions(source: &Source, after: &Info) -> Option<String> {
    let before = &source.before.info;
    let earlier = number(before, "evicted_keys")?;
    if let count @ 1.. = number(after, "evicted_keys")?.saturating_sub(earlier) {
        return Some(format!(
            "The source has evicted {count} keys meanwhile, so the copy may lack them. Raise its \
             maxmemory."
        ));
    }
    // Redis evicts before it runs the first `INFO`, which leaves less room than one key had.
    let used = number(before, "used_memory")?;
    let free = number(before, "maxmemory")?.saturating_sub(used);
    let key = used.checked_div(part(before, &source.database(), "keys")?)?;
    if earlier > 0 && free < key && source.memory.evicts_after(key) {
        let line = "The source is full and evicts keys, so the import's connection may have \
                    displaced one. Raise its maxmemory.";
        return Some(line.into());
    }
    None
}

/// A cluster counts its writes, also those that have changed nothing, and the steps of moves.
fn writes_to_cluster(before: &Info, after: &Info) -> Option<String> {
    const WRITES: &str = "master_repl_offset";
    let was_moving =
        ["misrouted_slots", "leaving_slots"].iter().any(|it| number(before, it) > Some(0));
    let line = if was_moving || before.get("plan_version") != after.get("plan_version") {
        "The groups have changed or moved data meanwhile, so the cluster's counters don't tell \
         whether clients wrote. The copy is complete if all its clients were stopped."
    } else {
        "The cluster has got writes meanwhile, so the copy may miss or double data. Stop its \
         clients, and export again into an empty Redis."
    };
    (before.get(WRITES) != after.get(WRITES)).then(|| line.into())
}

fn writes(source: &Source, after: &Counters, database: u32) -> Option<String> {
    Some(match after.writes_since(&source.before, &format!("db{database}")) {
        Writes::None => return None,
        Writes::Sure => format!(
            "The source was written to meanwhile, so the copy may miss or double data. \
             {IMPORT_AGAIN}"
        ),
        Writes::Possible(names) => format!(
            "Clients have sent {} to the source meanwhile, and it doesn't tell whether that \
             changed anything. {IMPORT_AGAIN}",
            names.join(", ").to_uppercase()
        ),
        Writes::Unknown => "The source's counters don't tell whether its data changed meanwhile. \
                            The copy is complete if all its clients were stopped."
            .into(),
    })
}

#[test]
fn only_the_owner_of_all_slots_and_its_replicas_have_all_keys() {
    let owner = "a host:1 master - 0 0 1 connected 0-16383\n";
    assert!(has_all_slots("a host:1 myself,master - 0 0 1 connected 0-16383\n"));
    assert!(has_all_slots(&format!("{owner}b host:2 myself,slave a 0 0 1 connected\n")));
    assert!(!has_all_slots(&format!("{owner}b host:2 myself,master - 0 0 2 connected\n")));
    assert!(!has_all_slots(""));
}

#[test]
fn a_move_is_not_reported_as_writes() {
    let info = |text: &str| crate::admin::client::parse_info(text.as_bytes());
    let after = info("master_repl_offset:9\nplan_version:2");
    for (before, expected) in [
        ("master_repl_offset:1\nplan_version:1", "moved data"),
        ("master_repl_offset:1\nplan_version:2\nmisrouted_slots:1", "moved data"),
        ("master_repl_offset:1\nplan_version:2\nmisrouted_slots:0", "has got writes"),
    ] {
        assert!(writes_to_cluster(&info(before), &after).unwrap().contains(expected), "{before}");
    }
}
