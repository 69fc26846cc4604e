//! `kvraft join`, `leave`, `move` and `balance`: change which groups a store has, and where its
//! slots and databases are.

use crate::access::Access;
use crate::admin::operator::Operator;
use crate::admin::readiness::wait_until_heard;
use crate::admin::{self, Error, JoinOptions, StoreAdmin};
use crate::cli::admin::{operator, planned_group, show_servers, target_slots};
use crate::cli::client::{Addresses, Timeout, parse_addresses};
use crate::cli::output::{print_line, warn};
use crate::serve::size;
use kvraft_engine::slots::{SLOTS, Slot};
use kvraft_store::DATABASES;
use kvraft_store::group::{Plan, Standing};
use std::ops::Range;
use std::time::Duration;

/// The store that a command changes.
#[derive(clap::Args)]
#[command(mut_arg("cluster", |it| it.long("store").visible_alias(None).visible_alias("cluster")))]
#[command(mut_arg("wait_time", |it| it.long("timeout").visible_alias(None)))]
pub(crate) struct Store {
    #[command(flatten)]
    addresses: Addresses,
    #[command(flatten)]
    timeout: Timeout,
    /// How many bytes each group gives away in a second, from now on, such as 10MB [at first: 32MB]
    #[arg(long, value_name = "BYTES", value_parser = |text: &str| size(text.trim_end_matches("/s"), 1_000..=u64::MAX))]
    speed: Option<u64>,
    #[command(flatten)]
    access: Access,
}

/// The options of all commands that let slots move in the background.
#[derive(clap::Args)]
pub(crate) struct Change {
    /// Wait until all slots have moved
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    store: Store,
}

#[derive(clap::Args)]
pub(crate) struct Join {
    /// Addresses of servers of the new group: a running cluster without keys
    #[arg(value_name = "HOST:PORT", value_delimiter = ',', required = true)]
    #[arg(value_parser = parse_addresses)]
    servers: Vec<String>,
    #[command(flatten)]
    databases: Databases,
    /// Join even if that changes what clients have lately relied on
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    change: Change,
}

/// What becomes of the databases of a store that gets groups.
#[derive(clap::Args, Clone, Copy, Default, PartialEq)]
pub(crate) struct Databases {
    /// Keep database 0 in one group for good, with collections, Lua and pub/sub
    #[arg(long)]
    whole: bool,
    /// Split database 0 over all groups for good. It then has only strings
    #[arg(long, conflicts_with = "whole")]
    split: bool,
    /// Give each database its own pub/sub channels, and let FLUSHALL clear one after the other
    #[arg(long = "independent-databases")]
    independent: bool,
}

impl Databases {
    pub(crate) fn options(self) -> JoinOptions {
        let mut options = JoinOptions::default();
        if self.whole {
            options = options.whole();
        }
        if self.split {
            options = options.split();
        }
        if self.independent {
            options = options.independent_databases();
        }
        options
    }
}

#[derive(clap::Args)]
pub(crate) struct Leave {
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
pub(crate) struct Move {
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

pub(crate) fn parse_database(text: &str) -> Result<u8, String> {
    let text = text.trim().to_ascii_lowercase();
    let number = text.strip_prefix("db").unwrap_or(&text).parse().ok();
    number.filter(|it| *it < DATABASES).ok_or_else(|| {
        format!("expected a database from 0 to {}, or several as in 1,2", DATABASES - 1)
    })
}

impl Store {
    fn admin(&self) -> Result<StoreAdmin, String> {
        let operator = Operator { timeout: self.timeout.time, ..operator(&self.access)? };
        Ok(StoreAdmin::new(self.addresses.list()).with_operator(operator, self.speed))
    }
}

/// Prints each group with the slots that it should have.
pub(crate) fn print_plan(plan: &Plan) -> Result<(), String> {
    for group in plan.groups.iter().filter(|it| it.standing == Standing::Stays) {
        let (servers, slots) = (show_servers(&group.servers), target_slots(plan, group.id));
        let servers = if servers.is_empty() { "(has to join again)" } else { &servers };
        print_line!("group {}  {servers}  slots {slots}", group.number)?;
    }
    Ok(())
}

/// Warns if a group doesn't answer, and returns whether there is such a one.
fn warn_of_silence(admin: &StoreAdmin) -> bool {
    let silent = admin.silent_group();
    if let Some(number) = silent {
        warn(&format!(
            "kvraft: group {number} doesn't answer. Its own slots, and all for groups that have \
             none yet, move when it is back, or given up. Its room isn't checked"
        ));
    }
    silent.is_some()
}

/// Tells the user what a command has done.
fn report(
    admin: &StoreAdmin,
    made: &admin::Change,
    Change { wait, store }: &Change,
) -> Result<(), String> {
    let plan = &made.plan;
    print_plan(plan)?;
    let is_one_silent = warn_of_silence(admin);
    if *wait {
        let last = admin.wait_for_clients(made, Duration::MAX).map_err(Error::for_command_line)?;
        if last.wishes != plan.wishes {
            print_line!("Another command has changed the plan meanwhile:")?;
            print_plan(&last)?;
        }
        made.check_kept(&last).map_err(Error::for_command_line)?;
        return print_line!("All slots are in their places.");
    }
    if let Err(why) = wait_until_heard(&operator(&store.access)?, plan) {
        warn(&format!("kvraft: {why}. Its clients may get errors until it has"));
    }
    if is_one_silent {
        print_line!("'kvraft status' shows where the slots are.")
    } else if made.previous.as_ref().is_some_and(|it| it.wishes == plan.wishes) {
        print_line!("This command moves no slot. 'kvraft status' shows where they are.")
    } else {
        print_line!("Slots move while clients go on. 'kvraft status' shows how far they are.")
    }
}

pub(crate) fn join(
    &Join { ref servers, databases, force, ref change }: &Join,
) -> Result<(), String> {
    let mut options = databases.options();
    if force {
        options = options.force();
    }
    let admin = change.store.admin()?;
    report(&admin, &admin.join(servers, options).map_err(Error::for_command_line)?, change)
}

pub(crate) fn leave(&Leave { ref groups, lost, ref store }: &Leave) -> Result<(), String> {
    let admin = store.admin()?;
    let made = if lost { admin.give_up(groups) } else { admin.leave(groups) };
    let made = made.map_err(Error::for_command_line)?;
    let plan = &made.plan;
    print_plan(plan)?;
    if !lost {
        for number in plan.groups.iter().map(|it| it.number).filter(|it| groups.contains(it)) {
            made.check_not_lost(number).map_err(Error::for_command_line)?;
            print_line!("The slots of group {number} move away, also if this command is stopped.")?;
        }
    }
    warn_of_silence(&admin);
    admin.wait(&made, Duration::MAX).map_err(Error::for_command_line)?;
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

pub(crate) fn move_slots(Move { slots, database, to, change }: &Move) -> Result<(), String> {
    let admin = change.store.admin()?;
    let made = if database.is_empty() {
        admin.move_slots(slots.clone(), *to)
    } else {
        admin.move_databases(database, *to)
    };
    let made = made.map_err(Error::for_command_line)?;
    for number in database {
        match made.previous.as_ref().and_then(|it| planned_group(it, *number)) {
            Some(from) if from == *to => print_line!("Database {number} belongs to group {to}."),
            _ => print_line!("Database {number} moves to group {to}."),
        }?;
    }
    report(&admin, &made, change)
}

pub(crate) fn balance(change: &Change) -> Result<(), String> {
    let admin = change.store.admin()?;
    report(&admin, &admin.balance().map_err(Error::for_command_line)?, change)
}
