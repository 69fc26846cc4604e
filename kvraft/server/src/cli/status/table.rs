//! The servers in `kvraft status`.

use super::cluster::Cluster;
use crate::admin::client::{Failure, Info, is_cut_off, number, role};
use crate::cli::output::print_line;
use serde::Serialize;

/// Returns the rows for the servers of a cluster.
pub(crate) fn rows(cluster: &Cluster) -> Vec<Row<'_>> {
    let Cluster { group, states, removed, roster, .. } = cluster;
    let commits = states.iter().filter_map(|(_, info)| number(info.as_ref().ok()?, "commit_index"));
    let commit = commits.max().unwrap_or_default();
    let empty_row = |server| Row {
        group: *group,
        server_id: None,
        server,
        error: None,
        figures: None,
        has_changed: cluster.has_changed(),
        is_lag_known: cluster.serves(),
    };
    let mut rows = Vec::new();
    for state @ (server, info) in states {
        rows.push(Row {
            server_id: roster.as_ref().and_then(|it| it.id_of(state)),
            error: info.as_ref().err().map(Failure::text),
            figures: info.as_ref().ok().map(|info| Figures::new(info, commit)),
            ..empty_row(server.as_str())
        });
    }
    for server in removed {
        rows.push(Row { error: Some("removed, or never a member"), ..empty_row(server.as_str()) });
    }
    rows
}

/// What `kvraft status` shows about a server.
#[derive(Serialize)]
pub(crate) struct Row<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<u32>,
    /// Until the list changes, the numbers are the places in `--peers`.
    #[serde(skip_serializing_if = "Option::is_none")]
    server_id: Option<u64>,
    server: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a str>,
    #[serde(flatten)]
    figures: Option<Figures<'a>>,
    /// Only then does the table have a column for the numbers.
    #[serde(skip)]
    has_changed: bool,
    /// Without a majority, servers that are down may have committed more.
    #[serde(skip)]
    is_lag_known: bool,
}

/// The figures of a server. Those that `INFO` has too keep their names.
#[derive(Serialize)]
struct Figures<'a> {
    role: &'static str,
    term: u64,
    commit_index: u64,
    applied_index: u64,
    lag: u64,
    /// Only the key/value store knows its size.
    data_bytes: Option<u64>,
    log_bytes: u64,
    version: &'a str,
    /// Only while the server catches up with its leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    catch_up_done_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    catch_up_left_bytes: Option<u64>,
}

impl<'a> Figures<'a> {
    /// `commit` is the last entry that any server knows to be committed.
    fn new(info: &'a Info, commit: u64) -> Self {
        let field = |key: &str| number(info, key).unwrap_or_default();
        let applied_index = field("applied_index");
        // A follower that is cut off may still name its last leader.
        let role = if role(info) == "follower" && is_cut_off(info) { "?" } else { role(info) };
        Self {
            role,
            term: field("term"),
            commit_index: field("commit_index"),
            applied_index,
            lag: commit.saturating_sub(applied_index),
            data_bytes: number(info, "data_bytes"),
            log_bytes: field("log_bytes"),
            version: info.get("kvraft_version").map_or("?", String::as_str),
            catch_up_done_bytes: number(info, "catch_up_done_bytes"),
            catch_up_left_bytes: number(info, "catch_up_left_bytes"),
        }
    }
}

pub(crate) fn print(rows: &[Row<'_>]) -> Result<(), String> {
    let group = if rows.iter().any(|it| it.group.is_some()) { "group  " } else { "" };
    let title = if rows.iter().any(|it| it.has_changed) { "number  " } else { "" };
    print_line!(
        "{group}{title}server                 role       term    committed      applied      lag       data        log  version"
    )?;
    for Row { group, server_id, server, error, figures, is_lag_known, .. } in rows {
        let group = group.map_or_default(|number| format!("{number:<7}"));
        let id = server_id.map_or_default(|it| it.to_string());
        let id = if title.is_empty() { String::new() } else { format!("{id:0$}", title.len()) };
        let Some(it) = figures else {
            print_line!("{group}{id}{server:<22} {}", error.unwrap_or_default())?;
            continue;
        };
        print_line!(
            "{group}{id}{server:<22} {:<8} {:>6} {:>12} {:>12} {:>8} {:>8.1} M {:>8.1} M  {}",
            it.role,
            it.term,
            it.commit_index,
            it.applied_index,
            if *is_lag_known { it.lag.to_string() } else { "?".into() },
            it.data_bytes.unwrap_or_default() as f64 / 1e6,
            it.log_bytes as f64 / 1e6,
            it.version,
        )?;
    }
    Ok(())
}
