//! Checks that a list of addresses leads to one store. An address of a removed server may have
//! passed to another cluster, which takes the same login.

use super::client::{DEFAULT_SERVERS, Info, check_versions, has_groups};
use super::operator::Operator;
use kvraft_host::operator::MembershipClient;
use kvraft_host::operator::foreign_cluster::check_known;

/// Asks the servers, and fails unless those that answer are of one cluster, or of the groups of
/// one store.
pub(crate) fn check(operator: &Operator, named: &[String]) -> Result<(), String> {
    if named.len() < 2 {
        return Ok(());
    }
    let states = operator.states(named);
    check_versions(&states)?;
    compare(operator, named, states.iter().filter_map(|it| Some((&it.0, it.1.as_ref().ok()?))))
}

/// Like [`check`], with the answers to `INFO` at hand.
pub(crate) fn compare<'a>(
    operator: &Operator,
    named: &[String],
    answers: impl Iterator<Item = (&'a String, &'a Info)>,
) -> Result<(), String> {
    // Another program, such as Redis, shows no id.
    let answers: Vec<_> = answers.filter(|it| it.1.contains_key("cluster_id")).collect();
    // A server that lags may know no groups yet, so the best informed speaks for its cluster.
    let speaker = |info: &'a Info| {
        let mut own = answers.iter().map(|it| it.1).filter(|it| is_same_cluster(it, info));
        own.find(|it| has_groups(it)).unwrap_or(info)
    };
    let Some(&(server, first)) = answers.first() else { return Ok(()) };
    for &(other, info) in &answers {
        if !is_same_store(speaker(first), speaker(info)) {
            return Err(format!(
                "{server} is of the cluster {}, but {other} is of another cluster, {}. Name \
                     the servers of only one",
                members(first).join(","),
                members(info).join(",")
            ));
        }
    }
    let answering: Vec<_> = answers.iter().map(|it| it.0.clone()).collect();
    let mut known = [members(first), addresses(speaker(first), "group_servers")].concat();
    if named == DEFAULT_SERVERS || check_known(named, &answering, &known).is_ok() {
        return Ok(());
    }
    // `INFO` lacks the first servers, once they are replaced.
    let mut client = MembershipClient::new(vec![server.clone()]);
    client.certificates.clone_from(&operator.certificates);
    client.password.clone_from(&operator.password);
    known.extend(client.known_addresses().unwrap_or_default());
    check_known(named, &answering, &known).map_err(|why| format!("{server}: {why}"))
}

/// Returns false if two servers show different cluster ids.
pub(crate) fn is_same_cluster(one: &Info, other: &Info) -> bool {
    one.get("cluster_id").zip(other.get("cluster_id")).is_none_or(|(one, other)| one == other)
}

fn is_same_store(one: &Info, other: &Info) -> bool {
    is_same_cluster(one, other)
        || one.get("store_id").is_some_and(|id| Some(id) == other.get("store_id"))
}

/// Returns the addresses in a list of `name=address`.
fn addresses(info: &Info, field: &str) -> Vec<String> {
    let items = info.get(field).into_iter().flat_map(|it| it.split(','));
    items.filter_map(|it| Some(it.split_once('=')?.1.into())).collect()
}

pub(crate) fn members(info: &Info) -> Vec<String> {
    addresses(info, "members")
}
