//! The servers in `kvraft status`.

use super::members::id_of;
use crate::client::{Failure, Info, State, number, role};
use crate::output::print_line;
use serde::Serialize;

/// Returns the rows for the servers of a cluster.
pub fn rows(group: Option<u32>, states: &[State]) -> impl Iterator<Item = Row<'_>> {
    let commits = states.iter().filter_map(|(_, info)| number(info.as_ref().ok()?, "commit_index"));
    let commit = commits.max().unwrap_or_default();
    states.iter().map(move |state @ (server, info)| {
        let figures = info.as_ref().ok().map(|info| Figures::new(info, commit));
        Row {
            group,
            server_id: id_of(state, states),
            server,
            error: info.as_ref().err().map(Failure::text),
            figures,
        }
    })
}

/// What `kvraft status` shows about a server.
#[derive(Serialize)]
pub struct Row<'a> {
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
}

impl<'a> Figures<'a> {
    /// `commit` is the last entry that any server knows to be committed.
    fn new(info: &'a Info, commit: u64) -> Self {
        let field = |key: &str| number(info, key).unwrap_or_default();
        let applied_index = field("applied_index");
        Self {
            role: role(info),
            term: field("term"),
            commit_index: field("commit_index"),
            applied_index,
            lag: commit.saturating_sub(applied_index),
            data_bytes: number(info, "data_bytes"),
            log_bytes: field("log_bytes"),
            version: info.get("kvraft_version").map_or("?", String::as_str),
        }
    }
}

pub fn print(rows: &[Row<'_>]) -> Result<(), String> {
    let group = if rows.iter().any(|it| it.group.is_some()) { "group  " } else { "" };
    let title = if rows.iter().any(|it| it.server_id.is_some()) { "number  " } else { "" };
    print_line!(
        "{group}{title}server                 role       term    committed      applied      lag       data        log  version"
    )?;
    for Row { group, server_id, server, error, figures } in rows {
        let group = group.map(|number| format!("{number:<7}")).unwrap_or_default();
        let id =
            format!("{:1$}", server_id.map(|it| it.to_string()).unwrap_or_default(), title.len());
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
            it.lag,
            it.data_bytes.unwrap_or_default() as f64 / 1e6,
            it.log_bytes as f64 / 1e6,
            it.version,
        )?;
    }
    Ok(())
}
