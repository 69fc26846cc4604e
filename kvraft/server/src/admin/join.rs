//! Adds a group. The first join also decides for good whether database 0 is split.

use super::client::{HAS_LOST_GROUP, Info, check_versions, has_groups, is_wiped_group};
use super::links::{Admin, finish, survey};
use super::losses::Losses;
use super::operator::Operator;
use kvraft_store::group::{GroupId, Layout, Plan};
use kvraft_store::sharding::Survey;
use kvraft_store::sharding::admin::{Error, ErrorKind};

const TURNS_ON_DATABASES: &str = "turns on the databases 1 to 63, which this store \
    refuses so far. Clients that ignore that refusal have their keys in database 0, and would no \
    longer find them. See docs/operate/UPGRADE.md, and send DATABASES ENABLE first";

/// The choices of a [join](super::StoreAdmin::join). A store's first join needs
/// [`whole`](Self::whole) or [`split`](Self::split).
#[must_use]
#[derive(Clone, Copy, Debug, Default)]
pub struct JoinOptions {
    database_0: Option<Database0>,
    has_independent_databases: bool,
    force: bool,
}

/// What a first join does with database 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Database0 {
    Whole,
    Split,
}

impl JoinOptions {
    /// At the first join, keeps database 0 in one group for good, with collections, Lua and
    /// pub/sub. A later join fails if the store is split.
    pub fn whole(self) -> Self {
        Self { database_0: Some(Database0::Whole), ..self }
    }

    /// At the first join, splits database 0 over all groups for good, with only strings. A later
    /// join fails if the store is whole.
    pub fn split(self) -> Self {
        Self { database_0: Some(Database0::Split), ..self }
    }

    /// Gives each database its own pub/sub channels, and lets `FLUSHALL` clear one database after
    /// the other. Otherwise only the first whole database has pub/sub. Any join can choose this,
    /// also that of a group which is in the store already, and none can undo it.
    pub fn independent_databases(self) -> Self {
        Self { has_independent_databases: true, ..self }
    }

    /// Joins even if that changes what clients have lately relied on.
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
    if store.membership.is_none() {
        check_not_wiped(&store.servers, operator)?;
    }
    let losses = Losses::find(store, &joining, operator)?;
    if store.membership.is_none() && options.database_0.is_none() {
        return Err(needs_layout(&losses));
    }
    choose_layout(admin, store, &servers, options)?;
    check_losses(options, store, losses, admin.layout, operator)?;
    if store.membership.is_none() {
        operator.warn(&describe(admin.layout, options.has_independent_databases));
    }
    finish(admin.join(&store.servers, new))
}

fn needs_layout(losses: &Losses) -> Error {
    let mut message = "the first join decides for good whether database 0 is split".to_string();
    if !losses.by_split.is_empty() {
        message = format!("{message}, and {}", losses.by_split.join(". Also, "));
    }
    Error::new(ErrorKind::NeedsLayout, format!("{message}. Nothing has changed"))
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

/// Refuses to found a store on a wiped group of another one. It would serve that store's keys as
/// missing.
fn check_not_wiped(servers: &[String], operator: &Operator) -> Result<(), String> {
    match operator.states(servers).iter().find(|it| it.1.as_ref().is_ok_and(is_wiped_group)) {
        Some((server, _)) => Err(format!("{server} {HAS_LOST_GROUP}")),
        None => Ok(()),
    }
}

/// Gives an admin the layout that a store has, or that it gets by its first join. That splits
/// database 0 only on request. `servers` are those of the store and those that join.
pub(crate) fn choose_layout(
    admin: &mut Admin,
    store: &Survey,
    servers: &[String],
    options: JoinOptions,
) -> Result<(), Error> {
    let operator = &admin.transport.operator;
    let known = store.membership.as_ref().map(|it| it.plan().layout());
    let conflict = match (options.database_0, known) {
        (Some(Database0::Split), Some(Layout::Whole)) => Some(format!(
            "{}: this store keeps database 0 whole, and only the first join decides that",
            operator.words("`split`", "--split")
        )),
        (Some(Database0::Whole), Some(layout)) if layout != Layout::Whole => Some(format!(
            "{}: this store has split database 0 for good. Its other databases are whole: use one \
             of them",
            operator.words("`whole`", "--whole")
        )),
        _ => None,
    };
    if let Some(message) = conflict {
        return Err(Error::new(ErrorKind::Invalid, message));
    }
    check_versions(&operator.states(servers)).map_err(|why| Error::new(ErrorKind::Invalid, why))?;
    let layout = match known {
        Some(layout) => layout,
        None if options.database_0 != Some(Database0::Split) => Layout::Whole,
        None if has_databases(store, operator)? => Layout::Split,
        None => Layout::Strings,
    };
    admin.layout = layout;
    if known.is_none() || options.has_independent_databases {
        admin.has_independent_databases = Some(options.has_independent_databases);
    }
    Ok(())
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
fn describe(layout: Layout, has_independent_databases: bool) -> String {
    const SPLIT: &str = "this join splits database 0 for good. It gives up collections, Lua and \
        pub/sub there, and commands that need keys of several slots at one moment";
    let channels = if has_independent_databases {
        "Channels belong to their database".to_string()
    } else {
        format!("Only database {} has pub/sub", layout.first_whole_database())
    };
    let channels = format!("{channels} from then on, and subscribers are disconnected once");
    match layout {
        Layout::Whole => format!("this join keeps all databases whole, for good. {channels}"),
        Layout::Split => format!("{SPLIT}. The other databases stay whole. {channels}"),
        _ => SPLIT.into(),
    }
}

/// Refuses a join that takes from clients what they use, unless the user has accepted that.
fn check_losses(
    options: JoinOptions,
    store: &Survey,
    Losses { mut by_split, mut others, mut pubsub_databases }: Losses,
    layout: Layout,
    operator: &Operator,
) -> Result<(), Error> {
    if layout == Layout::Whole {
        by_split.clear();
        if store.membership.is_none() && !has_databases(store, operator)? {
            others.push(format!("{} {TURNS_ON_DATABASES}", operator.words("`whole`", "--whole")));
        }
    }
    let is_independent = options.has_independent_databases
        || store.membership.as_ref().is_some_and(|it| it.plan().has_independent_databases);
    pubsub_databases.retain(|it| *it > layout.first_whole_database());
    if !is_independent && let Some(database) = pubsub_databases.first() {
        others.push(format!(
            "clients have used pub/sub in database {database}, but with groups, only database {} \
             has it. {} gives each database its own channels",
            layout.first_whole_database(),
            operator.words("`independent_databases`", "--independent-databases")
        ));
    }
    if !options.force && options.database_0.is_none() && !by_split.is_empty() {
        let message = format!(
            "{}. Nothing has changed. This store has split database 0, so move these clients first",
            by_split.join(". Also, ")
        );
        return Err(Error::new(ErrorKind::BreaksClients, message));
    }
    if !options.force && !others.is_empty() {
        let others = others.join(". Also, ");
        return Err(Error::new(ErrorKind::BreaksClients, format!("{others}. Nothing has changed")));
    }
    for loss in by_split.iter().chain(&others) {
        operator.warn(loss);
    }
    Ok(())
}
