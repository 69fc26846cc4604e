//! Adds a group. The first join also decides for good whether database 0 is split.

use super::client::{Info, has_groups, number};
use super::links::{Admin, finish, survey};
use super::losses::Losses;
use super::operator::Operator;
use kvraft_groups::Survey;
use kvraft_groups::admin::{Error, ErrorKind};
use kvraft_store::group::{GroupId, Layout, Plan};
use kvraft_store::internal::large;

const TURNS_ON_DATABASES: &str = "turns on the databases 1 to 63, which this store \
    refuses so far. Clients that ignore that refusal have their keys in database 0, and would no \
    longer find them. See docs/operate/UPGRADE.md, and send DATABASES ENABLE first";

/// The choices of a [join](super::StoreAdmin::join). The default is that of `kvraft join`.
#[must_use]
#[derive(Clone, Copy, Debug, Default)]
pub struct JoinOptions {
    whole: bool,
    split: bool,
    force: bool,
}

impl JoinOptions {
    /// At the first join, keeps database 0 in one group for good, with collections, Lua and
    /// pub/sub. A later join fails if the store is split.
    pub fn whole(self) -> Self {
        Self { whole: true, split: false, ..self }
    }

    /// At the first join, splits database 0 over all groups for good, even if it has had more than
    /// strings. A later join fails if the store is whole.
    pub fn split(self) -> Self {
        Self { whole: false, split: true, ..self }
    }

    /// Joins even if that changes what clients have lately relied on. Without
    /// [`whole`](Self::whole), a first join then splits database 0.
    pub fn force(self) -> Self {
        Self { force: true, ..self }
    }
}

/// Lets the cluster of the servers `new` join a store, unless its clients would suffer.
pub(super) fn join(
    admin: &mut Admin,
    store: &Survey,
    new: &[String],
    options: JoinOptions,
) -> Result<(Plan, GroupId), Error> {
    let operator = &admin.transport.operator.clone();
    // Only a leader knows of a replacement that is half done.
    let joining = survey(admin, new)?;
    let servers = [&store.servers[..], &joining.servers].concat();
    check_settled(&servers, operator)?;
    admin.layout = choose_layout(store, &servers, operator, options.whole)?;
    if options.split && admin.layout == Layout::Whole {
        let message = format!(
            "{}: this store keeps database 0 whole, and only the first join decides that",
            operator.words("`split`", "--split")
        );
        return Err(Error::new(ErrorKind::Invalid, message));
    }
    check_losses(options, store, &joining, admin.layout, operator)?;
    if store.membership.is_none() {
        operator.warn(&describe(admin.layout));
    }
    finish(admin.try_join(&store.servers, new))
}

/// Refuses a cluster whose addresses are about to change. The plan would keep the old ones.
fn check_settled(servers: &[String], operator: &Operator) -> Result<(), String> {
    let is_changing = |it: &Info| {
        !has_groups(it) && (it.contains_key("learners") || it.contains_key("changes_wait"))
    };
    match operator.states(servers).iter().find(|it| it.1.as_ref().is_ok_and(is_changing)) {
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
    servers: &[String],
    operator: &Operator,
    wants_whole: bool,
) -> Result<Layout, Error> {
    let known = store.membership.as_ref().map(|it| it.plan().layout());
    if wants_whole && known.is_some_and(|it| it != Layout::Whole) {
        let message = format!(
            "{}: this store has split database 0 for good. Its other databases are whole: use one \
             of them",
            operator.words("`whole`", "--whole")
        );
        return Err(Error::new(ErrorKind::Invalid, message));
    }
    let states = operator.states(servers);
    let is_outdated = |info: &Info| number(info, "program_level") < Some(large::LEVEL.into());
    let outdated = states.iter().find(|it| it.1.as_ref().is_ok_and(is_outdated));
    let layout = match known {
        Some(layout) => layout,
        None if wants_whole => Layout::Whole,
        None if outdated.is_none() && has_databases(store, operator)? => Layout::Split,
        None => Layout::Strings,
    };
    match outdated {
        Some((server, _)) if layout != Layout::Strings => Err(format!(
            "{server} has a version before 0.5.0, which can't keep whole databases in a group. \
             Upgrade it first"
        )
        .into()),
        _ => Ok(layout),
    }
}

/// Returns whether the clients of a cluster can select databases above 0. The layout depends on
/// that for good, so silence is no answer.
fn has_databases(cluster: &Survey, operator: &Operator) -> Result<bool, Error> {
    let answers = operator.each(&cluster.servers, |answer| {
        let Err(error) = answer.ok()?.1.command(&["SELECT", "1"]) else { return Some(true) };
        let code = error.error_reply().and_then(|line| line.split(' ').next());
        let may_pass = matches!(code, Some("-NOMAJORITY" | "-LOADING" | "-UNKNOWN"));
        (error.is_refusal() && !may_pass).then_some(false)
    });
    let why = format!("{} didn't say in time which databases it has", cluster.servers.join(","));
    answers.into_iter().filter_map(|it| it.1).max().ok_or(Error::new(ErrorKind::Unavailable, why))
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
    JoinOptions { split, force, .. }: JoinOptions,
    store: &Survey,
    joining: &Survey,
    layout: Layout,
    operator: &Operator,
) -> Result<(), Error> {
    let Losses { mut by_split, mut others } = Losses::find(store, joining, operator)?;
    if layout == Layout::Whole {
        by_split.clear();
        if store.membership.is_none() && !has_databases(store, operator)? {
            others.push(format!("{} {TURNS_ON_DATABASES}", operator.words("`whole`", "--whole")));
        }
    }
    if !force && !split && !by_split.is_empty() {
        let (kind, advice) = if store.membership.is_none() {
            (ErrorKind::NeedsLayout, "A split can't be undone")
        } else {
            (
                ErrorKind::BreaksClients,
                "This store has split database 0, so move these clients first",
            )
        };
        let losses = by_split.join(". Also, ");
        return Err(Error::new(kind, format!("{losses}. Nothing has changed. {advice}")));
    }
    if !force && !others.is_empty() {
        let others = others.join(". Also, ");
        return Err(Error::new(ErrorKind::BreaksClients, format!("{others}. Nothing has changed")));
    }
    for loss in by_split.iter().chain(&others) {
        operator.warn(loss);
    }
    Ok(())
}
