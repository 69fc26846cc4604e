//! `kvraft join`: adds a group. The first join also decides for good whether database 0 is split.

use super::losses::Losses;
use super::{Change, addresses, report};
use crate::admin::finish;
use crate::client::{Info, Servers, has_groups, number};
use crate::output::warn;
use kvraft_groups::Survey;
use kvraft_server::access::Access;
use kvraft_store::group::Layout;
use kvraft_store::internal::large;

const TURNS_ON_DATABASES: &str = "--whole turns on the databases 1 to 63, which this store \
    refuses so far. Clients that ignore that refusal have their keys in database 0, and would no \
    longer find them. See docs/operate/UPGRADE.md, and send DATABASES ENABLE first";

#[derive(clap::Args)]
pub struct Join {
    /// Addresses of servers of the new group: a running cluster without keys
    #[arg(value_name = "HOST:PORT", value_delimiter = ',', required = true)]
    servers: Vec<String>,
    /// At the first join, keep database 0 in one group, with collections, Lua and pub/sub
    #[arg(long)]
    whole: bool,
    /// At the first join, split database 0 over all groups, even if it has had more than strings
    #[arg(long, conflicts_with = "whole")]
    split: bool,
    /// Join even if that changes what clients have lately relied on. Without --whole, it splits
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    change: Change,
}

pub fn join(arguments: &Join) -> Result<(), String> {
    let Join { servers, change, .. } = arguments;
    let new = addresses(servers)?;
    let (mut admin, before) = change.store.connect()?;
    // Only a leader knows of a replacement that is half done.
    let joining = finish(admin.survey(&new, None))?;
    let access = &change.store.access;
    let servers = [&before.servers[..], &joining.servers].concat();
    check_settled(servers.clone(), access)?;
    admin.layout = choose_layout(&before, servers, access, arguments.whole)?;
    if arguments.split && admin.layout == Layout::Whole {
        return Err(
            "--split: this store keeps database 0 whole, and only the first join decides that"
                .into(),
        );
    }
    check_losses(arguments, &before, &joining, admin.layout)?;
    if before.membership.is_none() {
        warn(&format!("kvraft: {}", describe(admin.layout)));
    }
    let (plan, id) = finish(admin.join(&before.servers, &new))?;
    report(&mut admin, &before, &plan, change, |last| last.group(id).is_some())
}

/// Refuses a cluster whose addresses are about to change. The plan would keep the old ones.
fn check_settled(servers: Vec<String>, access: &Access) -> Result<(), String> {
    let is_changing = |it: &Info| {
        !has_groups(it) && (it.contains_key("learners") || it.contains_key("changes_wait"))
    };
    match Servers::new(servers, access.clone())
        .states()?
        .iter()
        .find(|it| it.1.as_ref().is_ok_and(is_changing))
    {
        Some((server, _)) => Err(format!(
            "the cluster of {server} changes its servers. Start the new one or remove it: see \
             'kvraft status {server}'"
        )),
        None => Ok(()),
    }
}

/// Returns the layout that a store has, or that it gets by its first join. `servers` are its own
/// and those that join.
pub fn choose_layout(
    store: &Survey,
    servers: Vec<String>,
    access: &Access,
    wants_whole: bool,
) -> Result<Layout, String> {
    let known = store.membership.as_ref().map(|it| it.plan().layout());
    if wants_whole && known.is_some_and(|it| it != Layout::Whole) {
        return Err("--whole: this store has split database 0 for good. Its other databases are \
                    whole: use one of them"
            .into());
    }
    let states = Servers::new(servers, access.clone()).states()?;
    let is_outdated = |info: &Info| number(info, "program_level") < Some(large::LEVEL.into());
    let outdated = states.iter().find(|it| it.1.as_ref().is_ok_and(is_outdated));
    let layout = match known {
        Some(layout) => layout,
        None if wants_whole => Layout::Whole,
        None if outdated.is_none() && has_databases(store, access)? => Layout::Split,
        None => Layout::Strings,
    };
    match outdated {
        Some((server, _)) if layout != Layout::Strings => Err(format!(
            "{server} has a version before 0.5.0, which can't keep whole databases in a group. \
             Upgrade it first"
        )),
        _ => Ok(layout),
    }
}

/// Returns whether the clients of a cluster can select databases above 0.
fn has_databases(cluster: &Survey, access: &Access) -> Result<bool, String> {
    let answers = Servers::new(cluster.servers.clone(), access.clone())
        .each(|answer| answer.is_ok_and(|(_, mut it)| it.command(&["SELECT", "1"]).is_ok()))?;
    Ok(answers.iter().any(|(_, has_selected)| *has_selected))
}

/// Returns what a first join gives up.
fn describe(layout: Layout) -> String {
    const CHANNELS: &str = "Channels belong to their database from then on, and subscribers are \
        disconnected once";
    const SPLIT: &str = "this join splits database 0 for good. It gives up collections, Lua and \
        pub/sub there, and commands that need keys of several slots at one moment";
    match layout {
        Layout::Whole => format!("this join keeps all databases whole, for good. {CHANNELS}"),
        Layout::Split => format!("{SPLIT}. The other databases keep everything. {CHANNELS}"),
        _ => SPLIT.into(),
    }
}

/// Refuses a join that takes from clients what they use, unless the user has accepted that.
fn check_losses(
    arguments: &Join,
    store: &Survey,
    joining: &Survey,
    layout: Layout,
) -> Result<(), String> {
    let &Join { split, force, ref change, .. } = arguments;
    let access = &change.store.access;
    let Losses { mut by_split, mut others } = Losses::find(store, joining, access)?;
    if layout == Layout::Whole {
        by_split.clear();
        if store.membership.is_none() && !has_databases(store, access)? {
            others.push(TURNS_ON_DATABASES.into());
        }
    }
    if !force && !split && !by_split.is_empty() {
        let advice = if store.membership.is_none() {
            "A split can't be undone. --whole keeps database 0 in one group, with all of this; \
             --split gives it up there"
        } else {
            "This store has split database 0, so move these clients first; --force joins \
             nevertheless"
        };
        return Err(format!("{}. Nothing has changed. {advice}", by_split.join(". Also, ")));
    }
    if !force && !others.is_empty() {
        let others = others.join(". Also, ");
        return Err(format!("{others}. Nothing has changed; --force joins nevertheless"));
    }
    for loss in by_split.iter().chain(&others) {
        warn(&format!("kvraft: {loss}"));
    }
    Ok(())
}
