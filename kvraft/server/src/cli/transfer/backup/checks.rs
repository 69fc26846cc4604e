//! Checks that a store takes all keys of a database, before any key is deleted or copied.

use super::share::Share;
use crate::access::Access;
use crate::admin::client::has_groups;
use crate::admin::{links, operator::Operator};
use crate::cli::admin;
use crate::cli::output::warn;
use crate::cli::transfer::Direction;
use crate::cli::transfer::address::Address;
use crate::cli::transfer::capacity::{Capacity, Group, TIMEOUT};
use crate::cli::transfer::copy::Copier;
use crate::cli::transfer::report::TransferReport;
use crate::cli::transfer::tally::Tally;
use crate::cli::transfer::target::{BATCH_BYTES, Target};
use crate::cli::transfer::wire::{Reply, command, exchange};
use kvraft_engine::slots::{SLOTS, slot_of, slot_of_database};
use kvraft_host::resp::ErrorReply;
use kvraft_store::{MAX_VALUE, OVERHEAD};
use std::collections::{BTreeMap, BTreeSet};

/// `deletes` says whether the selected database has keys that the restore will delete.
pub(crate) fn check(
    shares: &[Share],
    target: &mut Target,
    database: u8,
    deletes: bool,
    access: &Access,
) -> Result<(), String> {
    if target.is_split && shares.iter().any(|it| it.has_collections) {
        return Err(
            "it has collections, but groups have split database 0 of the store, which has \
                    only strings. Choose another one with --into N"
                .into(),
        );
    }
    let capacity = wait_for_capacity(shares, target, database, deletes, access)?;
    let (mut deleted, mut servers) = (0, BTreeSet::from_iter(target.link.addresses()));
    for (number, added) in bytes_by_group(shares, &capacity, database, target.is_split) {
        let group = &capacity.groups[&number];
        servers.extend(group.voter_addresses());
        let present = match group.size_of(database.into()) {
            Some(bytes) => bytes,
            None => measure_database(target, &capacity, number)?,
        };
        group.check(added, present).map_err(|why| format!("the database {why}"))?;
        if deletes && added > present && !group.tells_disk_space() {
            warn(&format!(
                "kvraft: {} doesn't tell this user its free disk space, so that isn't checked",
                group.name
            ));
        }
        deleted += present;
        target.max_value = target.max_value.min(group.max_value());
    }
    if let Some(share) = shares.iter().find(|it| it.longest_string > target.max_value) {
        return Err(format!(
            "it has a string of {} bytes, but database {database} takes only {}: see --max-value",
            share.longest_string, target.max_value
        ));
    }
    let mut added: u64 = shares.iter().map(|it| it.bytes).sum();
    if deletes {
        let step = rehearse(shares, target)?;
        let longest = shares.iter().map(|it| it.longest_string).fold(step, usize::max);
        let length = longest.max(added.min(BATCH_BYTES as u64) as usize).min(target.max_value);
        for server in servers {
            probe(&server, access, database, length)?;
        }
        // After a large step, a complete collection still has its temporary name.
        added += if step > 0 { target.temp_key.len() as u64 } else { 0 };
    }
    capacity.fit_database(target, database.into(), added, deleted)
}

/// Waits until no slot moves, and each group that gets keys has told its limits. If the restore
/// `deletes`, that takes a majority of the group's voters.
fn wait_for_capacity(
    shares: &[Share],
    target: &Target,
    database: u8,
    deletes: bool,
    access: &Access,
) -> Result<Capacity, String> {
    let retry = target.link.retry();
    loop {
        if has_groups(&target.info) {
            let operator = Operator { timeout: target.link.wait, ..admin::operator(access)? };
            admin::wait_for_rest(&mut links::connect(operator)?, &target.link.addresses())?;
        }
        let capacity = Capacity::ask(target, access)?;
        let is_enough =
            |group: &Group| if deletes { group.has_majority() } else { group.answers() };
        let mut numbers = bytes_by_group(shares, &capacity, database, target.is_split).into_keys();
        let Some(silent) = numbers.find(|it| !capacity.groups.get(it).is_some_and(is_enough))
        else {
            return Ok(capacity);
        };
        let name = capacity.groups.get(&silent).map_or("a group", |it| &it.name);
        retry.wait(&format!(
            "no majority of {name} tells its limits: see 'kvraft status', or name more in --cluster"
        ))?;
    }
}

/// Returns how much each group gets, if it gets any keys.
fn bytes_by_group(
    shares: &[Share],
    capacity: &Capacity,
    database: u8,
    is_split: bool,
) -> BTreeMap<u32, u64> {
    let mut sums = BTreeMap::new();
    let mut add = |slot, bytes: u64| *sums.entry(*capacity.owners.get(slot)).or_default() += bytes;
    for share in shares {
        if is_split {
            for slot in 0..SLOTS {
                add(slot, share.bytes_by_slot[usize::from(slot)]);
            }
        } else {
            add(slot_of_database(database), share.bytes);
        }
    }
    sums.retain(|_, bytes| *bytes > 0);
    sums
}

/// Adds up the keys that a group has of the selected database.
fn measure_database(target: &mut Target, capacity: &Capacity, group: u32) -> Result<u64, String> {
    let (mut cursor, mut bytes) = (b"0".to_vec(), 0_u64);
    loop {
        let page = target.link.pipeline(&[command!["SCAN", cursor, "COUNT", "1000"]])?.remove(0);
        let mut asks = Vec::new();
        for key in page.at(1).items() {
            if !target.is_split {
                asks.push(command!["MEMORY", "USAGE", key]);
            } else if *capacity.owners.get(slot_of(key.bytes())) == group {
                bytes = bytes.saturating_add((key.bytes().len() + OVERHEAD) as u64);
                asks.push(command!["STRLEN", key]);
            }
        }
        for reply in target.link.repeat(&asks)? {
            bytes = bytes.saturating_add(reply.number().unwrap_or(0));
        }
        if page.at(0).number().unwrap_or(0) == 0 {
            return Ok(bytes);
        }
        cursor = page.at(0).bytes().to_vec();
    }
}

/// Goes through the copy without its writes. Fails if a temporary server can't start, or if the
/// target would refuse a key. Returns the size of the longest step that runs without the script.
fn rehearse(shares: &[Share], target: &mut Target) -> Result<usize, String> {
    let report = std::mem::replace(&mut target.report, TransferReport::new(Direction::Import));
    target.tally = Some(Tally::default());
    target.replace = true;
    for share in shares {
        let (_server, mut source) = share.open()?;
        if share.has_collections {
            // Collections are built by a script.
            target.link.pipeline(&[command!["EVAL", "return 1", "0"]])?;
            Copier::new(&mut source, target).copy_all(Some(share.keys))?;
        }
    }
    let tally = target.tally.take().unwrap_or_default();
    target.replace = false;
    let trial = std::mem::replace(&mut target.report, report);
    if !trial.is_complete() {
        trial.print_left_out()?;
        return Err("the store wouldn't take all of its keys".into());
    }
    Ok(tally.longest_step)
}

/// Fails if a server answers, but refuses a flush or a value of this length. No server tells its
/// `--max-command`, its `--max-input` or a user's rights, so this queues both, without `EXEC`.
fn probe(server: &str, access: &Access, database: u8, length: usize) -> Result<(), String> {
    let address = Address::of_cluster(server, access.certificates.as_deref(), access.password()?);
    let Ok(mut client) = address.open(TIMEOUT) else { return Ok(()) };
    // Without `MULTI`, the writes would run.
    let begin = [command!["SELECT", database.to_string()], command!["MULTI"]];
    if !exchange(&mut client, &begin, MAX_VALUE).is_ok_and(|it| it[1].error().is_none()) {
        return Ok(());
    }
    let writes = [command!["FLUSHDB"], command!["SET", "k", vec![0; length]]];
    let replies = exchange(&mut client, &writes, MAX_VALUE)
        .map_err(|why| format!("{server} takes no value of {length} bytes: {why}"))?;
    // Any other error is temporary, or is about room that the flush will make.
    let set = &replies[1];
    let is_too_large = set.code() == Some("ERR") || set.known_error() == Some(ErrorReply::Crowded);
    let denial = replies.iter().find(|it| it.code() == Some("NOPERM"));
    match denial.or(is_too_large.then_some(set)).and_then(Reply::error) {
        Some(error) => Err(format!("{server} answers: {error}")),
        None => Ok(()),
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "the server is real")]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    /// Plays a server that refuses `MULTI`. Returns the commands of one connection.
    fn refuse_multi(listener: &TcpListener) -> Vec<String> {
        let (socket, mut commands) = (listener.accept().unwrap().0, Vec::new());
        for line in BufReader::new(&socket).lines().map_while(Result::ok) {
            let answer = match &*line {
                "MULTI" => "-LOADING wait\r\n",
                "PING" | "SELECT" | "FLUSHDB" | "SET" => "+OK\r\n",
                _ => continue,
            };
            let _ = (&socket).write_all(answer.as_bytes());
            commands.push(line);
        }
        commands
    }

    #[test]
    fn a_probe_sends_no_write_outside_a_transaction() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (sender, commands) = std::sync::mpsc::channel();
        std::thread::spawn(move || sender.send([(); 2].map(|()| refuse_multi(&listener))));
        assert_eq!(probe(&address, &Access::default(), 3, 1), Ok(()));
        let [_, commands] = commands.recv_timeout(std::time::Duration::from_secs(60)).unwrap();
        assert_eq!(commands, ["PING", "SELECT", "MULTI"]);
    }
}
