//! `kvraft join`, `leave`, `move` and `balance`: change which groups a store has, and where its
//! slots and databases are.

mod join;
mod losses;

pub use join::{Join, choose_layout, join};

use crate::admin::{self, Admin, finish, planned_group, show_servers, target_slots, wait_for_rest};
use crate::client::{DEFAULT_SERVERS, Servers};
use crate::output::{print_line, warn};
use crate::readiness::{wait_for_former_groups, wait_until_heard, wait_until_served};
use kvraft_groups::Survey;
use kvraft_server::access::Access;
use kvraft_server::serve::{host_and_port, size, words};
use kvraft_store::DATABASES;
use kvraft_store::group::{Group, Layout, Membership, Plan, Standing};
use kvraft_store::slots::{SLOTS, Slot, slot_of_database};
use std::ops::Range;

/// The store that a command changes.
#[derive(clap::Args)]
pub struct Store {
    /// Addresses of servers of the store, of any one group
    #[arg(long = "store", value_name = "HOST:PORT,…", value_delimiter = ',', default_values = DEFAULT_SERVERS)]
    addresses: Vec<String>,
    /// How many bytes each group gives away in a second, from now on, such as 10MB [at first: 32MB]
    #[arg(long, value_name = "BYTES", value_parser = |text: &str| size(text.trim_end_matches("/s"), 1_000..=u64::MAX))]
    speed: Option<u64>,
    #[command(flatten)]
    access: Access,
}

/// The options of all commands that let slots move in the background.
#[derive(clap::Args)]
pub struct Change {
    /// Wait until all slots have moved
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    store: Store,
}

#[derive(clap::Args)]
pub struct Leave {
    /// The number of the group, as 'kvraft status' shows it, or several as in 1,2
    #[arg(value_name = "GROUP", value_delimiter = ',', required = true)]
    groups: Vec<u32>,
    /// The group is gone for good. The others serve its slots again, WITHOUT the keys that only it
    /// had
    #[arg(long)]
    lost: bool,
    #[command(flatten)]
    store: Store,
}

#[derive(clap::Args)]
#[command(group(clap::ArgGroup::new("what").required(true).args(["slots", "database"])))]
pub struct Move {
    /// Slots from 0 to 16383, such as 0-99,200. The command CLUSTER KEYSLOT returns the slot of a
    /// key
    #[arg(value_delimiter = ',', value_parser = parse_slots)]
    slots: Vec<Range<Slot>>,
    /// Databases from 0 to 63, such as 3 or 1,2. Each is copied while it is served
    #[arg(long, aliases = ["databases", "db"], value_name = "N,…", value_delimiter = ',', value_parser = parse_database)]
    database: Vec<u8>,
    /// The number of the group that gets them
    #[arg(long, value_name = "GROUP")]
    to: u32,
    #[command(flatten)]
    change: Change,
}

fn parse_slots(text: &str) -> Result<Range<Slot>, String> {
    if text.trim().is_empty() {
        return Ok(0..0); // a comma at the end
    }
    let (first, last) = text.split_once(['-', '–']).unwrap_or((text, text));
    let [first, last] = [first, last].map(|it| it.trim().parse().ok().filter(|slot| *slot < SLOTS));
    let slots = first
        .zip(last)
        .filter(|(first, last)| first <= last)
        .map(|(first, last): (Slot, Slot)| first..last + 1);
    slots
        .ok_or_else(|| format!("expected a slot from 0 to {}, or several as in 100-199", SLOTS - 1))
}

pub fn parse_database(text: &str) -> Result<u8, String> {
    let text = text.trim().to_ascii_lowercase();
    let number = text.strip_prefix("db").unwrap_or(&text).parse().ok();
    number.filter(|it| *it < DATABASES).ok_or_else(|| {
        format!("expected a database from 0 to {}, or several as in 1,2", DATABASES - 1)
    })
}

fn addresses(list: &[String]) -> Result<Vec<String>, String> {
    let servers = words(list);
    servers.iter().try_for_each(|server| host_and_port(server).map(drop))?;
    if servers.is_empty() {
        Err("name a server, such as 127.0.0.1:7001".into())
    } else {
        Ok(servers)
    }
}

impl Store {
    /// Returns an admin, and the survey of the named cluster.
    fn connect(&self) -> Result<(Admin, Survey), String> {
        let (mut admin, named) = (admin::connect(&self.access)?, addresses(&self.addresses)?);
        Servers::new(named.clone(), self.access.clone()).check_one_store()?;
        admin.speed = self.speed;
        let advice = |why| format!("{why}. Name servers of the store with --store");
        let survey = finish(admin.survey(&named, None)).map_err(advice)?;
        Ok((admin, survey))
    }
}

/// Prints each group with the slots that it should have.
pub fn print_plan(plan: &Plan) -> Result<(), String> {
    for group in plan.groups.iter().filter(|it| it.standing == Standing::Stays) {
        let (servers, slots) = (show_servers(&group.servers), target_slots(plan, group.id));
        let servers = if servers.is_empty() { "(has to join again)" } else { &servers };
        print_line!("group {}  {servers}  slots {slots}", group.number)?;
    }
    Ok(())
}

/// Warns if a group doesn't answer, and returns whether there is such a one.
fn warn_of_silence(admin: &mut Admin, servers: &[String]) -> bool {
    let Ok(overview) = admin::overview(admin, servers) else { return false };
    let silent = overview.plan.living().find(|group| overview.membership(group.id).is_none());
    if let Some(Group { number, .. }) = silent {
        warn(&format!(
            "kvraft: group {number} doesn't answer. Its own slots, and all for groups that have \
             none yet, move when it is back, or given up"
        ));
    }
    silent.is_some()
}

/// Waits until the slots have moved, and all servers serve them. `wanted` is the plan that this
/// command has made. Returns the plan by then.
fn wait_for_clients(
    admin: &mut Admin,
    servers: &[String],
    wanted: &Plan,
    store: &Store,
) -> Result<Plan, String> {
    let plan = wait_for_rest(admin, servers)?.plan;
    // A group may have been given up before the wait began.
    admin::check_no_loss(wanted, &plan)?;
    wait_until_served(&store.access, &plan).map_err(|why| {
        format!("the slots have moved, but not all clients are served: {why}. See 'kvraft status --check', and stop no server yet")
    })?;
    Ok(plan)
}

/// Tells the user what a command has done. `is_kept` tells whether a later plan still has what the
/// command wanted.
fn report(
    admin: &mut Admin,
    before: &Survey,
    plan: &Plan,
    Change { wait, store }: &Change,
    is_kept: impl Fn(&Plan) -> bool,
) -> Result<(), String> {
    admin::end_progress(admin);
    print_plan(plan)?;
    let is_one_silent = warn_of_silence(admin, &before.servers);
    if *wait {
        let last = wait_for_clients(admin, &before.servers, plan, store)?;
        if last.wishes != plan.wishes {
            print_line!("Another command has changed the plan meanwhile:")?;
            print_plan(&last)?;
        }
        if !is_kept(&last) {
            return Err(
                "the later plan undoes this command. Repeat it if it is still wanted".into()
            );
        }
        return print_line!("All slots are in their places.");
    }
    if let Err(why) = wait_until_heard(&store.access, plan) {
        warn(&format!("kvraft: {why}. Its clients may get errors until it has"));
    }
    if is_one_silent {
        print_line!("'kvraft status' shows where the slots are.")
    } else if before.membership.as_ref().is_some_and(|it| it.plan().wishes == plan.wishes) {
        print_line!("This command moves no slot. 'kvraft status' shows where they are.")
    } else {
        print_line!("Slots move while clients go on. 'kvraft status' shows how far they are.")
    }
}

/// Says which groups give their slots away. Fails if one can't, because it was given up.
fn announce_leave(plan: &Plan, numbers: &[u32]) -> Result<(), String> {
    for group in plan.groups.iter().filter(|it| numbers.contains(&it.number)) {
        let number = group.number;
        if group.standing == Standing::Lost {
            return Err(format!(
                "group {number} was given up with --lost, so the keys that only it had are LOST. \
                 Never start its servers again, but keep their data directories"
            ));
        }
        print_line!("The slots of group {number} move away, also if this command is stopped.")?;
    }
    Ok(())
}

pub fn leave(&Leave { ref groups, lost, ref store }: &Leave) -> Result<(), String> {
    let (mut admin, Survey { servers, .. }) = store.connect()?;
    let plan = if lost {
        finish(admin.give_up(&servers, groups))
    } else {
        finish(admin.leave(&servers, groups))
    }?;
    print_plan(&plan)?;
    if !lost {
        announce_leave(&plan, groups)?;
    }
    // The named servers may be those that leave, and be stopped soon.
    let mut asked: Vec<_> = plan.living().collect();
    asked.sort_by_key(|it| it.standing != Standing::Stays);
    let asked: Vec<_> = asked.iter().flat_map(|it| it.servers.clone()).collect();
    warn_of_silence(&mut admin, &asked);
    let last = wait_for_clients(&mut admin, &asked, &plan, store)?;
    if let Some(group) = last.groups.iter().find(|it| groups.contains(&it.number)) {
        return Err(format!(
            "group {} stays in the store: it has joined again, or another group was lost \
             meanwhile. Don't stop its servers",
            group.number
        ));
    }
    wait_for_former_groups();
    for group in groups {
        // A plan shows that some group was once given up, but not which one.
        let may_be_lost = plan.era() > 0 && plan.groups.iter().all(|it| it.number != *group);
        if lost {
            print_line!(
                "The others serve the slots of group {group}. Never start its servers again."
            )?;
        } else if may_be_lost {
            print_line!(
                "Group {group} was gone before this command. If it was given up with --lost, the \
                 keys that only it had are lost."
            )?;
        } else {
            print_line!(
                "Group {group} has left. Keep its servers running for your clerks' timeout (30 s \
                 by default):\nonly this group knows the outcome of a write whose reply was \
                 lost.\nThen stop them when no client uses them."
            )?;
        }
    }
    Ok(())
}

/// Refuses a move that takes a slot for a database, or the other way round.
fn check_move(
    layout: Layout,
    slots: &[Range<Slot>],
    databases: &[u8],
    to: u32,
) -> Result<(), String> {
    if layout != Layout::Whole && databases.contains(&0) {
        return Err(format!(
            "this store has split database 0 over all slots. Move some of them, as in 'kvraft move \
             0-99 --to {to}'"
        ));
    }
    let has_database =
        |run: &Range<Slot>| (0..DATABASES).any(|it| run.contains(&slot_of_database(it)));
    match slots.iter().find(|run| run.len() == 1 && !has_database(run)) {
        Some(run) if layout == Layout::Whole => Err(format!(
            "slot {} has no database, and this store has no other keys. Name databases as in \
             'kvraft move --database 3 --to {to}'",
            run.start
        )),
        _ => Ok(()),
    }
}

pub fn move_slots(Move { slots, database, to, change }: &Move) -> Result<(), String> {
    let (mut admin, before) = change.store.connect()?;
    let previous = before.membership.as_ref().map(Membership::plan);
    let mut slots = slots.clone();
    if let Some(plan) = previous {
        check_move(plan.layout(), &slots, database, *to)?;
    }
    slots.extend(database.iter().map(|it| slot_of_database(*it)).map(|slot| slot..slot + 1));
    let plan = finish(admin.move_slots(&before.servers, &slots, *to))?;
    for number in database {
        match previous.and_then(|it| planned_group(it, *number)) {
            Some(from) if from == *to => print_line!("Database {number} belongs to group {to}."),
            _ => print_line!("Database {number} moves to group {to}."),
        }?;
    }
    let is_kept = |last: &Plan| {
        slots.iter().all(|it| last.wishes.within(it.clone()).eq(plan.wishes.within(it.clone())))
    };
    report(&mut admin, &before, &plan, change, is_kept)
}

pub fn balance(change: &Change) -> Result<(), String> {
    let (mut admin, before) = change.store.connect()?;
    let plan = finish(admin.balance(&before.servers))?;
    report(&mut admin, &before, &plan, change, |last| {
        let share = |id| {
            last.wishes.runs().filter(|(_, it)| **it == id).map(|(run, _)| run.len()).sum::<usize>()
        };
        last.living()
            .all(|group| share(group.id).abs_diff(usize::from(SLOTS) / last.living().count()) <= 1)
    })
}
