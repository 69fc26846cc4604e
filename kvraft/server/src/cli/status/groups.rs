//! What `kvraft status` shows of the groups of a store.

use crate::admin::links::{self, Admin};
use crate::admin::rest::{bytes_to_move, misplaced};
use crate::cli::admin::{planned_group, show_slots, target_slots};
use crate::cli::output::print_line;
use kvraft_store::DATABASES;
use kvraft_store::group::{Group, Layout, Standing};
use kvraft_store::handover::Phase;
use kvraft_store::sharding::admin::Overview;
use serde::Serialize;
use std::time::{Duration, Instant};

/// For how long to watch the moves, to see how fast they are.
const SAMPLE: Duration = Duration::from_secs(1);

/// The groups of a store, and its moves.
#[derive(Serialize)]
pub(crate) struct Groups {
    #[serde(rename = "groups")]
    rows: Vec<Row>,
    /// `whole` or `split`.
    database_0: &'static str,
    /// Whether the store is known to have further databases.
    #[serde(skip)]
    has_databases: bool,
    /// `None` if all slots are in their places, or if that isn't known.
    moves: Option<Moves>,
}

#[derive(Serialize)]
struct Row {
    group: u32,
    /// `stays`, `leaves` or `lost`.
    standing: &'static str,
    servers: Vec<String>,
    planned_slots: String,
    planned_databases: Vec<u8>,
    /// This and the next three are `None` if the group doesn't answer.
    slots: Option<String>,
    /// Slots on their way from this group to another.
    leaving_slots: Option<String>,
    keys: Option<u64>,
    data_bytes: Option<u64>,
    error: Option<String>,
}

#[derive(Serialize)]
struct Moves {
    slots: usize,
    bytes: u64,
    max_bytes_per_second: u64,
    /// `None` if nothing has moved while this program watched.
    seconds_left: Option<u64>,
}

impl Groups {
    /// Describes a store. `servers` are those of any group. Takes a second if slots move.
    pub(crate) fn new(
        admin: &mut Admin,
        servers: &[String],
        mut overview: Overview,
    ) -> Result<Self, String> {
        let start = Instant::now();
        let is_moving = |it: &Overview| {
            let leaves = it.plan.groups.iter().any(|group| group.standing != Standing::Stays);
            let all_answer = it.surveys.values().all(Result::is_ok);
            leaves || bytes_to_move(it) > 0 || all_answer && misplaced(it) > 0
        };
        let mut before = 0;
        if is_moving(&overview) {
            before = bytes_to_move(&links::overview(admin, servers)?);
            #[expect(clippy::disallowed_methods, reason = "this program waits for others")]
            std::thread::sleep(SAMPLE);
            overview = links::overview(admin, servers)?;
        }
        let moves = is_moving(&overview).then(|| {
            let bytes = bytes_to_move(&overview);
            let moved = before.checked_sub(bytes).filter(|moved| *moved > 0);
            let seconds_left = moved
                .map(|moved| start.elapsed().mul_f64(bytes as f64 / moved as f64).as_secs() + 1);
            Moves {
                slots: misplaced(&overview),
                bytes,
                max_bytes_per_second: overview.plan.speed,
                seconds_left,
            }
        });
        let layout = overview.plan.layout();
        Ok(Self {
            database_0: if layout == Layout::Whole { "whole" } else { "split" },
            has_databases: layout != Layout::Strings,
            rows: overview.plan.groups.iter().map(|group| Row::new(&overview, group)).collect(),
            moves,
        })
    }

    pub(crate) fn print(&self) -> Result<(), String> {
        print_line!("group         keys       data  slots")?;
        for row in &self.rows {
            let standing = if row.standing == "stays" {
                String::new()
            } else {
                format!("; it {}", row.standing)
            };
            let Some(slots) = &row.slots else {
                let why = row.error.as_deref().unwrap_or("it is lost");
                print_line!("{:<5} {why}; should have slots {}", row.group, row.planned_slots)?;
                continue;
            };
            let planned = if *slots == row.planned_slots {
                String::new()
            } else {
                format!(", in the end {}", row.planned_slots)
            };
            let leaving = row.leaving_slots.iter().filter(|it| *it != "none");
            let leaving: String = leaving.flat_map(|it| ["; on their way: ", it]).collect();
            let (keys, data) = (row.keys.unwrap_or(0), row.data_bytes.unwrap_or(0) as f64 / 1e6);
            print_line!(
                "{:<5} {keys:>12} {data:>8.1} M  {slots}{planned}{leaving}{standing}",
                row.group
            )?;
        }
        if self.has_databases {
            print_line!(
                "database 0 is {}. The plan has the whole databases here:",
                self.database_0
            )?;
            for row in self.rows.iter().filter(|it| !it.planned_databases.is_empty()) {
                let numbers: Vec<_> = row.planned_databases.iter().map(u8::to_string).collect();
                print_line!("group {}  {}", row.group, numbers.join(","))?;
            }
        }
        let Some(Moves { slots, bytes, max_bytes_per_second, seconds_left }) = self.moves else {
            return Ok(());
        };
        let time = match seconds_left {
            Some(seconds) => format!("about {seconds} s more"),
            None => "none has moved in the last second. If that stays so, a group is down or full, or pauses after a large slot"
                .into(),
        };
        let [megabytes, speed] = [bytes, max_bytes_per_second].map(|it| it as f64 / 1e6);
        print_line!(
            "{slots} slots with {megabytes:.1} MB still have to move, at up to {speed} MB/s from each group: {time}"
        )
    }
}

impl Row {
    fn new(overview: &Overview, group: &Group) -> Self {
        let survey = overview.surveys.get(&group.id);
        let answer = survey.and_then(|it| it.as_ref().ok());
        let slots = |phase| {
            let with_phase = overview.membership(group.id)?.slots().map(|it| it.is(phase));
            Some(show_slots(with_phase.runs().filter(|(_, is)| **is).map(|(slots, _)| slots)))
        };
        Self {
            group: group.number,
            standing: match group.standing {
                Standing::Leaves => "leaves",
                Standing::Lost => "lost",
                _ => "stays",
            },
            servers: group.servers.clone(),
            planned_slots: target_slots(&overview.plan, group.id),
            planned_databases: (0..DATABASES)
                .filter(|it| planned_group(&overview.plan, *it) == Some(group.number))
                .collect(),
            slots: slots(Phase::Serving),
            leaving_slots: slots(Phase::Leaving),
            keys: answer.map(|it| it.keys),
            data_bytes: answer.map(|it| it.bytes),
            error: survey.and_then(|it| it.as_ref().err().cloned()),
        }
    }
}
