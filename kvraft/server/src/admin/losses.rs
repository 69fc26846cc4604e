//! Finds out what the clients of two clusters would lose by a join. There is no way back from it.

use super::client::{Info, check_versions, number};
use super::operator::Operator;
use kvraft_store::calls;
use kvraft_store::sharding::Survey;
use kvraft_store::sharding::admin::{Error, ErrorKind};
use std::collections::BTreeSet;

/// Commands count if they are younger than this, in seconds. A job may run only once a day.
const LATELY: u64 = 25 * 3600;

/// What clients rely on, in sentences for the user.
#[derive(Default)]
pub(crate) struct Losses {
    /// These end only if database 0 is split.
    pub by_split: Vec<String>,
    pub others: Vec<String>,
    /// The databases in which clients have published or subscribed.
    pub pubsub_databases: BTreeSet<u8>,
}

impl Losses {
    /// Asks the servers of both clusters, unless they are groups already.
    pub(crate) fn find(
        store: &Survey,
        joining: &Survey,
        operator: &Operator,
    ) -> Result<Self, Error> {
        let mut losses = Self::default();
        let mut infos = Self::ask(store, operator)?;
        // Servers forget their counts at a restart, but the level of a data directory stays.
        let is_marked = |info: &Info| number(info, "folder_level") >= Some(calls::LEVEL.into());
        let has_marked_directory = infos.iter().any(is_marked);
        infos.extend(Self::ask(joining, operator)?);

        for list in infos.iter().filter_map(|it| it.get("pubsub_databases")) {
            losses.pubsub_databases.extend(list.split(',').filter_map(|it| it.parse::<u8>().ok()));
        }
        losses.by_split = losses_by_split(&infos);
        if has_marked_directory && losses.by_split.is_empty() {
            losses.by_split.push("the store may have had more than strings in database 0".into());
        }
        if let Some(RecentUse { count, seconds_ago, .. }) =
            recent_use(&infos, "cross_database_messages", "cross_database")
        {
            losses.others.push(format!(
                "messages have reached subscribers in another database than their publishers: \
                 {count} so far, the last one {seconds_ago} s ago. With groups, no message leaves \
                 its database, so let these clients select the same one"
            ));
        }
        Ok(losses)
    }

    fn ask(cluster: &Survey, operator: &Operator) -> Result<Vec<Info>, Error> {
        let mut infos = Vec::new();
        if cluster.membership.is_some() {
            return Ok(infos);
        }
        let states = operator.states(&cluster.servers);
        check_versions(&states).map_err(|why| Error::new(ErrorKind::Invalid, why))?;
        if states.iter().all(|(_, info)| info.is_err()) {
            let servers = cluster.servers.join(",");
            let why = format!("{servers} didn't say in time what clients have sent");
            return Err(Error::new(ErrorKind::Unavailable, why));
        }
        for (server, info) in states {
            match info {
                Ok(info) => infos.push(info),
                Err(_) => operator.warn(&format!(
                    "{server} doesn't answer, so the commands of its clients aren't checked"
                )),
            }
        }
        Ok(infos)
    }
}

fn losses_by_split(infos: &[Info]) -> Vec<String> {
    let mut losses = Vec::new();
    // The commands of these clients may be old.
    if infos.iter().any(|it| number(it, "single_group_clients") > Some(0)) {
        losses.push("clients of database 0 are subscribed or blocked right now".into());
    }
    if let Some(RecentUse { count, seconds_ago, latest }) =
        recent_use(infos, "single_group_commands", "single_group")
    {
        let name = latest.get("single_group_last_command").map_or("unknown", String::as_str);
        losses.push(format!(
            "clients have sent commands that a split database 0 lacks: {count} so far, and the \
             last one was {}, {seconds_ago} s ago",
            name.to_ascii_uppercase()
        ));
    }
    if let Some(RecentUse { count, seconds_ago, .. }) =
        recent_use(infos, "cross_slot_commands", "cross_slot")
    {
        losses.push(format!(
            "clients have sent commands that need keys of several slots at one moment, such as \
             MSET or a transaction: {count} so far, the last one {seconds_ago} s ago. In a split \
             database, these fail with CROSSSLOT, unless their keys have the same hash tag, as in \
             {{user-7}}:name"
        ));
    }
    losses
}

/// Commands of one kind that the clients of a store have sent.
struct RecentUse<'a> {
    /// The sum over the servers that have got such a command lately.
    count: u64,
    seconds_ago: u64,
    /// The `INFO` of the server that has got the last one.
    latest: &'a Info,
}

/// Reads a counter, and the metric `KIND_seconds_ago`. Returns `None` if no server has got such a
/// command lately.
fn recent_use<'a>(infos: &'a [Info], counter: &str, kind: &str) -> Option<RecentUse<'a>> {
    let mut found: Option<RecentUse<'a>> = None;
    for info in infos {
        let count = number(info, counter).unwrap_or(0);
        let Some(seconds_ago) = number(info, &format!("{kind}_seconds_ago")) else { continue };
        if seconds_ago >= LATELY {
            continue;
        }
        let all = found.get_or_insert(RecentUse { count: 0, seconds_ago, latest: info });
        all.count += count;
        if seconds_ago < all.seconds_ago {
            all.seconds_ago = seconds_ago;
            all.latest = info;
        }
    }
    found
}
