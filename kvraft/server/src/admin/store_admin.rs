//! The interface for programs and for the command line.

use super::change::{Change, Goal};
use super::join::{JoinOptions, join};
use super::links::{self, Admin, finish};
use super::one_store;
use super::operator::Operator;
use super::readiness::{wait_for_former_groups, wait_until_served};
use super::rest::{check_no_loss, wait_for_rest};
use kvraft_engine::slots::{SLOTS, Slot, slot_of_database};
use kvraft_host::host_and_port;
use kvraft_store::DATABASES;
use kvraft_store::group::{Layout, Plan, Standing};
use kvraft_store::sharding::Survey;
use kvraft_store::sharding::admin::{Error, ErrorKind};
use std::fmt;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Longer timeouts are cut to this one, so that the deadline doesn't overflow.
const MAX_TIMEOUT: Duration = Duration::from_hours(10 * 365 * 24);

/// The shortest timeout of a wait, which must be enough to ask all groups.
const MIN_WAIT: Duration = Duration::from_secs(1);

/// The lowest [speed](StoreAdmin::speed), in bytes per second.
const MIN_SPEED: u64 = 1_000;

/// Adds and removes the groups of a store, and moves its slots and databases.
///
/// A change returns when the store has accepted the new plan. The groups then move the data in the
/// background, and [`wait`](Self::wait) waits for that. Every call blocks, and is safe to repeat.
/// Warnings go to the crate `log`.
///
/// ```no_run
/// use kvraft_server::admin::{JoinOptions, StoreAdmin};
/// use std::time::Duration;
///
/// let admin = StoreAdmin::new(["db1:7001"]).certificates("certificates").password("secret");
/// let change = admin.join(["db4:7001", "db5:7001", "db6:7001"], JoinOptions::default().whole())?;
/// admin.wait(&change, Duration::from_secs(600))?;
/// # Ok::<_, kvraft_server::admin::Error>(())
/// ```
#[must_use]
pub struct StoreAdmin {
    servers: Vec<String>,
    operator: Operator,
    timeout: Duration,
    speed: Option<u64>,
    /// The last plan that it has seen. The named servers may leave the store.
    known: Mutex<Option<Plan>>,
}

impl StoreAdmin {
    /// Creates an admin for the store of some servers, of any group. It remembers the other groups,
    /// so these servers may leave the store later.
    pub fn new(servers: impl IntoIterator<Item: ToString>) -> Self {
        Self {
            servers: split(servers),
            operator: Operator::default(),
            timeout: Duration::from_secs(30),
            speed: None,
            known: Mutex::default(),
        }
    }

    /// Logs in with the store's password, or with that of a user who has the role `admin`. A line
    /// break at its end is ignored.
    pub fn password(mut self, password: impl Into<String>) -> Self {
        self.operator.password = Some(password.into().trim_end_matches(['\r', '\n']).into());
        self
    }

    /// Uses TLS, which servers on other hosts need. The directory needs only `authority.crt`, with
    /// the certificate authorities of all groups.
    pub fn certificates(mut self, folder: impl Into<PathBuf>) -> Self {
        self.operator.certificates = Some(folder.into());
        self
    }

    /// Connects to other hosts without TLS, if their servers allow it. The password then crosses
    /// the network in plain text.
    pub fn allow_plain(mut self) -> Self {
        self.operator.allows_plain = true;
        self
    }

    /// Sets for how long a call is repeated while servers don't answer. The default is 30 s. A
    /// request that is under way can take a few seconds more.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Limits how many bytes each group gives away in a second, from the next change on. The store
    /// keeps the limit, which must be at least 1,000.
    pub fn speed(mut self, bytes_per_second: u64) -> Self {
        self.speed = Some(bytes_per_second);
        self
    }

    /// Returns the latest plan that a group knows, or `None` if the cluster is on its own. Slots
    /// may still be on their way to the groups that it names.
    pub fn plan(&self) -> Result<Option<Plan>, Error> {
        self.run(self.timeout, |admin, store| {
            let plan =
                finish(admin.overview(&store.servers)).map_err(unavailable)?.map(|it| it.plan);
            self.known().clone_from(&plan);
            Ok(plan)
        })
    }

    /// Adds a running cluster without keys as a group, and gives it its share of the slots. A
    /// cluster that has been on its own becomes group 1. A group that is still leaving stays.
    ///
    /// The first join needs the choice whether to split database 0: see [`JoinOptions`].
    pub fn join(
        &self,
        servers: impl IntoIterator<Item: ToString>,
        options: JoinOptions,
    ) -> Result<Change, Error> {
        let new = split(servers);
        check_addresses(&new)?;
        self.change(|admin, store| {
            let (plan, id) = join(admin, store, &new, options)?;
            Ok((plan, Goal::Joined(id)))
        })
    }

    /// Lets the groups with these [numbers](super::Group::number) give their slots away, and leave.
    /// Stop their servers only after [`wait`](Self::wait) has succeeded, and the clerks' timeout
    /// has passed since.
    pub fn leave(&self, groups: &[u32]) -> Result<Change, Error> {
        self.change(|admin, store| {
            Ok((finish(admin.leave(&store.servers, groups))?, Goal::Left(groups.into())))
        })
    }

    /// Moves ranges of slots to the group with this [number](super::Group::number).
    pub fn move_slots(
        &self,
        slots: impl IntoIterator<Item = Range<Slot>>,
        to: u32,
    ) -> Result<Change, Error> {
        let slots: Vec<_> = slots.into_iter().collect();
        if let Some(run) = slots.iter().find(|it| it.start > it.end || it.end > SLOTS) {
            return Err(invalid(format!("the slots {run:?} aren't a range within 0..{SLOTS}")));
        }
        let has_database =
            |run: &Range<Slot>| (0..DATABASES).any(|it| run.contains(&slot_of_database(it)));
        let lone = slots.iter().find(|run| run.len() == 1 && !has_database(run));
        self.change(|admin, store| {
            // Its number may be meant as that of a database.
            if let Some(Range { start, .. }) = lone
                && layout(store) == Some(Layout::Whole)
            {
                let command = format!("Name databases as in 'kvraft move --database 3 --to {to}'");
                let advice = self.operator.words("Use `move_databases`", &command);
                return Err(invalid(format!(
                    "slot {start} has no database, and this store has no other keys. {advice}"
                )));
            }
            move_to(admin, store, slots.clone(), to)
        })
    }

    /// Moves whole databases to the group with this [number](super::Group::number). Each is served
    /// while it is copied.
    pub fn move_databases(&self, databases: &[u8], to: u32) -> Result<Change, Error> {
        if let Some(number) = databases.iter().find(|it| **it >= DATABASES) {
            let last = DATABASES - 1;
            return Err(invalid(format!("there is no database {number}, but only 0 to {last}")));
        }
        self.change(|admin, store| {
            if databases.contains(&0) && layout(store).is_some_and(|it| it != Layout::Whole) {
                let command = format!("as in 'kvraft move 0-99 --to {to}'");
                let advice = self.operator.words("with `move_slots`", &command);
                return Err(invalid(format!(
                    "this store has split database 0 over all slots. Move some of them, {advice}"
                )));
            }
            let slots = databases.iter().map(|it| slot_of_database(*it)).map(|it| it..it + 1);
            move_to(admin, store, slots.collect(), to)
        })
    }

    /// Gives each group the same number of slots, with the databases in them.
    pub fn balance(&self) -> Result<Change, Error> {
        self.change(|admin, store| Ok((finish(admin.balance(&store.servers))?, Goal::Balanced)))
    }

    /// Waits until all slots have arrived, and every running server serves them. Returns the plan
    /// by then, which other programs may have changed further. After a leave, it waits another
    /// 1.5 s, in which the former groups hear of the plan. A shorter timeout than 1 s counts as 1 s.
    ///
    /// # Errors
    /// [`StillMoving`](ErrorKind::StillMoving) after `timeout`, [`Undone`](ErrorKind::Undone) if a
    /// later plan undoes the change, and [`GroupLost`](ErrorKind::GroupLost) if keys are lost.
    pub fn wait(&self, change: &Change, timeout: Duration) -> Result<Plan, Error> {
        if let Goal::Left(groups) = &change.goal {
            groups.iter().try_for_each(|it| change.check_not_lost(*it))?;
        }
        let last = self.wait_for_clients(change, timeout)?;
        change.check_kept(&last)?;
        if matches!(change.goal, Goal::Left(_) | Goal::GivenUp(_)) {
            wait_for_former_groups();
        }
        Ok(last)
    }

    /// Makes a change, and remembers its plan.
    fn change(
        &self,
        make: impl Fn(&mut Admin, &Survey) -> Result<(Plan, Goal), Error>,
    ) -> Result<Change, Error> {
        if let Some(speed) = self.speed.filter(|it| *it < MIN_SPEED) {
            return Err(invalid(format!("`speed` is {speed}, but must be at least {MIN_SPEED}")));
        }
        self.run(self.timeout, |admin, store| {
            let (plan, goal) = make(admin, store)?;
            *self.known() = Some(plan.clone());
            Ok(Change {
                previous: store.membership.as_ref().map(|it| it.plan().clone()),
                plan,
                goal,
            })
        })
    }

    /// Calls `work` with the survey of one of the store's groups. Repeats that while servers don't
    /// answer. For a program, `timeout` limits the whole call.
    fn run<T>(
        &self,
        timeout: Duration,
        work: impl Fn(&mut Admin, &Survey) -> Result<T, Error>,
    ) -> Result<T, Error> {
        check_addresses(&self.servers)?;
        let mut operator = self.operator.clone();
        let is_program = operator.console.is_none();
        operator.deadline = is_program.then(|| Instant::now() + timeout.min(MAX_TIMEOUT));
        let retry = operator.retry(if is_program { MAX_TIMEOUT } else { operator.timeout });
        let mut admin = links::connect(operator)?;
        admin.speed = self.speed;
        let mut last_failure = None;
        loop {
            let result = self.find_store(&mut admin).and_then(|it| work(&mut admin, &it));
            let Err(error) = result else { return result };
            let is_late = admin.transport.operator.is_late();
            match error.kind() {
                ErrorKind::Unavailable | ErrorKind::GroupDown { .. } => {}
                // A check that the deadline has interrupted has found nothing.
                ErrorKind::Other | ErrorKind::BreaksClients if is_late => {}
                _ => return Err(error),
            }
            if let Some(lasting) = admin.transport.lasting_failure.take() {
                return Err(if is_program { lasting } else { error });
            }
            if is_late {
                let why = last_failure.unwrap_or(error);
                return Err(unavailable(format!("no answer within {timeout:?}. {why}")));
            }
            retry.wait(&error.to_string()).map_err(|why| Error::new(error.kind().clone(), why))?;
            last_failure = Some(error);
        }
    }

    /// Returns the survey of a group of the store, or of the cluster that has no groups yet.
    fn find_store(&self, admin: &mut Admin) -> Result<Survey, Error> {
        let Some(plan) = self.known().clone() else {
            one_store::check(&admin.transport.operator, &self.servers).map_err(invalid)?;
            let advice = self.operator.words("", ". Name servers of the store with --store");
            let survey = links::survey(admin, &self.servers);
            return survey.map_err(|why| Error::new(why.kind().clone(), format!("{why}{advice}")));
        };
        // The servers of a group that leaves may be stopped soon.
        let mut groups: Vec<_> = plan.living().collect();
        groups.sort_by_key(|group| {
            let is_named = group.servers.iter().any(|it| self.servers.contains(it));
            (group.standing != Standing::Stays, !is_named)
        });
        let mut failure = String::new();
        for group in groups {
            match finish(admin.survey(&group.servers, Some((plan.store, group.id)))) {
                Ok(survey) => return Ok(survey),
                Err(why) => failure = why,
            }
        }
        Err(unavailable(failure))
    }

    fn known(&self) -> MutexGuard<'_, Option<Plan>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What only the program `kvraft` needs. It can change in any version.
impl StoreAdmin {
    pub(crate) fn with_operator(self, operator: Operator, speed: Option<u64>) -> Self {
        Self { operator, speed, ..self }
    }

    /// Only a person may give a group up.
    pub fn give_up(&self, groups: &[u32]) -> Result<Change, Error> {
        self.change(|admin, store| {
            Ok((finish(admin.give_up(&store.servers, groups))?, Goal::GivenUp(groups.into())))
        })
    }

    /// Returns the number of a group that doesn't answer.
    pub fn silent_group(&self) -> Option<u32> {
        let now =
            self.run(self.timeout, |admin, store| Ok(links::overview(admin, &store.servers)?));
        let now = now.ok()?;
        Some(now.plan.living().find(|it| now.membership(it.id).is_none())?.number)
    }

    /// Waits until the slots have moved, and all servers serve them. Returns the plan by then.
    pub fn wait_for_clients(&self, change: &Change, timeout: Duration) -> Result<Plan, Error> {
        let result = self.run(timeout.max(MIN_WAIT), |admin, store| {
            let plan = wait_for_rest(admin, &store.servers)?.plan;
            if plan.store != change.plan.store {
                return Err(invalid("the change is one of another store".into()));
            }
            // A group may have been given up before the wait began.
            check_no_loss(&change.plan, &plan)?;
            // The group that has answered may not have the change yet.
            if plan.version < change.plan.version {
                return Err(unavailable("no group that answers has the new plan".into()));
            }
            *self.known() = Some(plan.clone());
            wait_until_served(&admin.transport.operator, &plan).map_err(|why| {
                let message = format!(
                    "the slots have moved, but not all clients are served: {why}. See 'kvraft \
                     status --check', and stop no server yet"
                );
                Error::new(ErrorKind::StillMoving, message)
            })?;
            Ok(plan)
        });
        result.map_err(|error| match error.kind() {
            ErrorKind::Unavailable => Error::new(ErrorKind::StillMoving, error.to_string()),
            _ => error,
        })
    }
}

/// Leaves the password out.
impl fmt::Debug for StoreAdmin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreAdmin").field("servers", &self.servers).finish_non_exhaustive()
    }
}

fn move_to(
    admin: &mut Admin,
    store: &Survey,
    slots: Vec<Range<Slot>>,
    to: u32,
) -> Result<(Plan, Goal), Error> {
    Ok((finish(admin.move_slots(&store.servers, &slots, to))?, Goal::Moved(slots)))
}

fn layout(store: &Survey) -> Option<Layout> {
    store.membership.as_ref().map(|it| it.plan().layout())
}

/// Returns the addresses in lists with commas or spaces.
fn split(servers: impl IntoIterator<Item: ToString>) -> Vec<String> {
    let lists: Vec<_> = servers.into_iter().map(|it| it.to_string().replace(',', " ")).collect();
    lists.iter().flat_map(|it| it.split_whitespace()).map(String::from).collect()
}

fn check_addresses(servers: &[String]) -> Result<(), Error> {
    if servers.is_empty() {
        return Err(invalid("name a server, such as 127.0.0.1:7001".into()));
    }
    servers.iter().try_for_each(|server| host_and_port(server).map(drop)).map_err(invalid)
}

fn invalid(message: String) -> Error {
    Error::new(ErrorKind::Invalid, message)
}

fn unavailable(message: String) -> Error {
    Error::new(ErrorKind::Unavailable, message)
}
