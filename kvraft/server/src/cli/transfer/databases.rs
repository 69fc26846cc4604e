//! Decides which databases are copied, and copies one after the other.

use super::copy::Copier;
use super::source::Source;
use super::target::Target;
use super::wire::command;
use crate::admin::client::{has_groups, keys_by_database};
use crate::cli::output::warn;
use kvraft_host::resp::ErrorReply;
use kvraft_store::DATABASES;
use std::collections::{BTreeMap, BTreeSet};

/// The databases that the user wants.
pub(crate) enum Choice {
    All,
    Listed(BTreeSet<u32>),
    /// One database, which gets another number at the target.
    Renumbered {
        from: u32,
        to: u32,
    },
}

/// The result of `SELECT`.
pub(crate) enum Selected {
    Done,
    /// The server lacks or forbids the database, and has answered with this error.
    Refused(String),
}

/// The number of keys in each database.
type Sizes = BTreeMap<u32, u64>;

/// Counts the keys of a cluster. Its `INFO` would lack what its server hasn't applied yet.
///
/// Also returns the databases that may have keys, but can't be counted: the user may not read them,
/// and `INFO` shows only one group.
fn count_keys(source: &mut Source) -> Result<(Sizes, Vec<u32>), String> {
    let (mut sizes, mut unknown) = (keys_by_database(&source.before.info), Vec::new());
    for number in 0..DATABASES.into() {
        if let Selected::Refused(error) = source.select(number)? {
            if ErrorReply::parse(&error).is_some_and(ErrorReply::is_denied) {
                unknown.push(number);
            }
            continue;
        }
        let reply = source.ask(command!["DBSIZE"])?;
        match reply.number() {
            Some(0) => drop(sizes.remove(&number)),
            Some(count) => drop(sizes.insert(number, count)),
            None if reply.is_denied() => unknown.push(number),
            None => return Err(source.failure(reply.error().unwrap_or_default())),
        }
    }
    let has_groups = has_groups(&source.before.info);
    unknown.retain(|number| has_groups && !sizes.contains_key(number));
    Ok((sizes, unknown))
}

/// Returns the numbers that the copied databases have at the source.
pub(crate) fn copy(
    choice: &Choice,
    source: &mut Source,
    target: &mut Target,
) -> Result<Vec<u32>, String> {
    let is_cluster = source.address.is_cluster();
    let (sizes, unknown) = if is_cluster {
        count_keys(source)?
    } else {
        (keys_by_database(&source.before.info), Vec::new())
    };
    if matches!(choice, Choice::All)
        && let Some(first) = unknown.first()
    {
        target.report.warnings.push(format!(
            "left out: databases that this user may not read: {}, such as {first}. Export as an \
             admin, or choose with --database",
            unknown.len()
        ));
    }
    let numbers: BTreeMap<u32, u32> = match choice {
        // Database 0 can have keys although `INFO` is refused, or has left them out.
        Choice::All => sizes.keys().chain(&[0]).map(|number| (*number, *number)).collect(),
        Choice::Listed(list) => list.iter().map(|number| (*number, *number)).collect(),
        Choice::Renumbered { from, to } => [(*from, *to)].into(),
    };
    let mut copied = Vec::new();
    for (&from, &to) in &numbers {
        let keys = sizes.get(&from).copied();
        let refusal = match (source.select(from)?, target.select(to)?) {
            (Selected::Refused(error), _) => format!("the source refuses ({error})"),
            (_, Selected::Refused(error)) => {
                format!("{} refuses as number {to} ({error})", target.link.direction.target())
            }
            (Selected::Done, Selected::Done) => {
                let seen = Copier::new(source, target).copy_all(keys)?;
                if target.tally.is_none() {
                    seen.compare(source, target)?;
                }
                copied.push(from);
                continue;
            }
        };
        let keys = keys.unwrap_or(0);
        let line = format!("left out: keys of database {from}, which {refusal}: {keys}");
        target.report.warnings.push(line);
    }
    if target.tally.is_some() {
        return Ok(copied);
    }
    for (number, keys) in sizes.iter().filter(|(number, _)| !numbers.contains_key(number)) {
        warn(&format!("left out: keys of database {number}, which wasn't chosen: {keys}"));
    }
    if matches!(choice, Choice::All) {
        for (number, keys) in target.sizes()? {
            if !numbers.contains_key(&number) {
                let heading = target.report.only_at_target();
                target.report.warnings.push(format!("{heading}, in database {number}: {keys}"));
            }
        }
    }
    Ok(copied)
}
