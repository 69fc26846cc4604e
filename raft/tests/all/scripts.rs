//! Runs the golden scripts in `tests/scripts`. Each script tests one rule of the paper or of this
//! implementation.
//!
//! A script has commands and, after `---`, their output. [`Command`] lists the commands.
//! `UPDATE_GOLDENFILES=1 cargo test -p raft` replaces the output in the files; read the differences
//! before you commit them.

use crate::driver::{Cluster, Envelope, disk_with_log, kind_of};
use labgob::Bytes;
use labrpc::{Disk, NodeId};
use raft::{
    AppendEntries, AppendEntriesReply, AppendOutcome, Config, Entries, Index, InstallSnapshot,
    InstallSnapshotReply, LogId, Message, PreVote, RequestVote, RequestVoteReply, Term,
};
use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;
use support::scripts;

type Fields = BTreeMap<String, String>;

/// The commands of a script. `n` is the number of a server, from 1.
#[derive(goldenscript::Command)]
enum Command {
    /// Boots a cluster of new servers. `config` sets fields of [`Config`].
    Cluster {
        servers: u16,
        #[arg(key, many, optional)]
        config: Fields,
    },
    /// Restarts a server with a new disk. The log on this disk has one entry for each of `terms`,
    /// and the first `snapshot` entries are in a snapshot.
    SetLog {
        n: u16,
        #[arg(key)]
        terms: String,
        #[arg(key)]
        term: Option<u64>,
        #[arg(key)]
        vote: Option<u16>,
        #[arg(key, optional)]
        snapshot: u64,
    },
    /// Advances a server's clock by the longest election timeout and wakes it.
    Timeout { n: u16 },
    /// Advances a server's clock by `after` milliseconds (by default, a heartbeat interval) and
    /// wakes it.
    Wake {
        n: u16,
        #[arg(key)]
        after: Option<u64>,
    },
    /// Makes a server the leader: its election timer fires, then all messages are delivered.
    Elect { n: u16 },
    /// Delivers the messages in flight that match `kind`, `from` and `to`; with `nth`, only the nth
    /// match. The replies are not delivered.
    Deliver {
        kind: Option<String>,
        #[arg(key)]
        from: Option<u16>,
        #[arg(key)]
        to: Option<u16>,
        #[arg(key)]
        nth: Option<usize>,
        #[arg(key, optional)]
        twice: bool,
    },
    /// Delivers messages until none is in flight.
    Settle {
        #[arg(key, optional)]
        twice: bool,
    },
    /// Drops the messages in flight that match `kind`, `from` and `to`.
    Drop {
        kind: Option<String>,
        #[arg(key)]
        from: Option<u16>,
        #[arg(key)]
        to: Option<u16>,
    },
    /// Duplicates the messages in flight that match `kind`, `from` and `to`. The copies come after
    /// all other messages in flight.
    Duplicate {
        kind: Option<String>,
        #[arg(key)]
        from: Option<u16>,
        #[arg(key)]
        to: Option<u16>,
    },
    /// Proposes commands at a server.
    Propose { n: u16, commands: Vec<String> },
    /// Starts `times` reads at a server (by default, one).
    Read {
        n: u16,
        #[arg(optional)]
        times: Option<u16>,
    },
    /// Crashes a server now. With `after`, crashes it in its next step that writes, after that many
    /// writes. With `sends_ahead`, the messages that may precede the sync have left before that.
    Crash {
        n: u16,
        #[arg(key)]
        after: Option<u32>,
        #[arg(key, optional)]
        sends_ahead: bool,
    },
    /// Tells a server that the connection to `peer` broke.
    Lost { n: u16, peer: u16 },
    /// Restarts a server from its disk.
    Restart { n: u16 },
    /// Restarts a server that has lost its disk with a new one.
    LoseDisk { n: u16 },
    /// Takes a snapshot at a server. It covers the entries up to `up_to`.
    Snapshot {
        n: u16,
        #[arg(key)]
        up_to: u64,
    },
    /// Sends a message with the given fields.
    Send {
        from: u16,
        to: u16,
        kind: String,
        #[arg(key, many)]
        fields: Fields,
    },
    /// Shows each server's term, vote, last entry, commit index and role.
    Status,
    /// Shows which other server has forgotten entries that it had acknowledged to this one.
    Forgetful { n: u16 },
    /// Shows the disks of the given servers, or of all servers.
    Disk {
        // On Windows, the derived parser of a `Vec<u16>` doesn't compile.
        #[arg(optional)]
        n: Vec<u32>,
    },
    /// Shows when a server wants to be woken.
    NextWakeup { n: u16 },
    /// Shows the messages in flight.
    InFlight,
}

#[derive(Default)]
struct Runner(Option<Cluster>);

impl goldenscript::Runner for Runner {
    type Command = Command;

    fn run(
        &mut self,
        command: &Command,
        _: &goldenscript::Context,
    ) -> Result<String, Box<dyn Error>> {
        if let Command::Cluster { servers, config } = command {
            let cluster = self.0.insert(Cluster::new(*servers, config_of(config)?));
            return Ok(cluster.take_output());
        }
        let cluster = self.0.as_mut().ok_or("the first command must be `cluster`")?;
        dispatch(cluster, command)?;
        Ok(cluster.take_output())
    }
}

#[expect(clippy::too_many_lines, reason = "an arm for each command")]
fn dispatch(cluster: &mut Cluster, command: &Command) -> Result<(), Box<dyn Error>> {
    let node = NodeId::new;
    match command {
        Command::Cluster { .. } => unreachable!("handled by `run`"),
        Command::SetLog { n, terms, term, vote, snapshot } => {
            let terms: Vec<u64> = terms.split(' ').map(str::parse).collect::<Result<_, _>>()?;
            let term = term.unwrap_or(*terms.last().ok_or("no terms")?);
            let disk = disk_with_log(&terms, Term::new(term), vote.map(node), *snapshot);
            cluster.replace_disk(node(*n), disk);
        }
        Command::Timeout { n } => timeout(cluster, node(*n)),
        Command::Wake { n, after } => {
            let heartbeat = cluster.config.heartbeat.as_millis() as u64;
            cluster.wake_after(node(*n), after.unwrap_or(heartbeat));
        }
        Command::Elect { n } => {
            timeout(cluster, node(*n));
            settle(cluster, false)?;
        }
        Command::Deliver { kind, from, to, nth, twice } => {
            let mut positions = find(cluster, kind.as_deref(), *from, *to)?;
            if let Some(nth) = nth {
                let count = positions.len();
                let position = positions.get(nth - 1);
                positions = vec![*position.ok_or_else(|| format!("only {count} messages match"))?];
            }
            let envelopes = take(cluster, &positions);
            deliver(cluster, envelopes, *twice);
        }
        Command::Settle { twice } => settle(cluster, *twice)?,
        Command::Drop { kind: None, from: None, to: None } => cluster.in_flight.clear(),
        Command::Drop { kind, from, to } => {
            let positions = find(cluster, kind.as_deref(), *from, *to)?;
            take(cluster, &positions);
        }
        Command::Duplicate { kind, from, to } => {
            for position in find(cluster, kind.as_deref(), *from, *to)? {
                cluster.in_flight.push(cluster.in_flight[position].clone());
            }
        }
        Command::Propose { n, commands } => {
            for command in commands {
                cluster.propose(node(*n), command);
            }
        }
        Command::Read { n, times } => {
            (0..times.unwrap_or(1)).for_each(|_| cluster.read(node(*n)));
        }
        Command::Crash { n, after, sends_ahead } => {
            cluster.crash(node(*n), *after, *sends_ahead);
        }
        Command::Lost { n, peer } => cluster.lose(node(*n), node(*peer)),
        Command::Restart { n } => cluster.boot(node(*n)),
        Command::LoseDisk { n } => {
            let mut disk = Disk::default();
            raft::prepare_to_rejoin(&mut disk);
            cluster.replace_disk(node(*n), disk);
        }
        Command::Snapshot { n, up_to } => {
            cluster.snapshot(node(*n), Index::new(*up_to), &format!("state at {up_to}"));
        }
        Command::Send { from, to, kind, fields } => {
            let message = message(kind, fields)?;
            cluster.in_flight.push(Envelope { from: node(*from), to: node(*to), message });
        }
        Command::Status => cluster.show_status(),
        Command::Forgetful { n } => cluster.show_forgetful(node(*n)),
        Command::Disk { n } => {
            let all = (1..=cluster.servers.len() as u16).filter(|_| n.is_empty());
            all.chain(n.iter().map(|&n| n as u16)).for_each(|n| cluster.show_disk(node(n)));
        }
        Command::NextWakeup { n } => cluster.show_next_wakeup(node(*n)),
        Command::InFlight => cluster.show_in_flight(),
    }
    Ok(())
}

fn timeout(cluster: &mut Cluster, id: NodeId) {
    let longest = cluster.config.election_timeout.end.as_millis() as u64;
    cluster.wake_after(id, longest);
}

fn deliver(cluster: &mut Cluster, envelopes: Vec<Envelope>, twice: bool) {
    for envelope in envelopes {
        if twice { cluster.deliver_twice(&envelope) } else { cluster.deliver(envelope) }
    }
}

fn settle(cluster: &mut Cluster, twice: bool) -> Result<(), Box<dyn Error>> {
    for _ in 0..100 {
        if cluster.in_flight.is_empty() {
            return Ok(());
        }
        let envelopes = std::mem::take(&mut cluster.in_flight);
        deliver(cluster, envelopes, twice);
    }
    Err("messages are still in flight after 100 rounds".into())
}

/// Returns the positions in `Cluster::in_flight` of the messages that match. Fails if no message
/// matches.
fn find(
    cluster: &Cluster,
    kind: Option<&str>,
    from: Option<u16>,
    to: Option<u16>,
) -> Result<Vec<usize>, Box<dyn Error>> {
    let matches = |envelope: &Envelope| {
        kind.is_none_or(|kind| kind == kind_of(&envelope.message))
            && from.is_none_or(|from| envelope.from == NodeId::new(from))
            && to.is_none_or(|to| envelope.to == NodeId::new(to))
    };
    let all = 0..cluster.in_flight.len();
    let positions: Vec<usize> = all.filter(|&at| matches(&cluster.in_flight[at])).collect();
    if positions.is_empty() { Err("no message in flight matches".into()) } else { Ok(positions) }
}

/// Removes the messages at these ascending positions from `Cluster::in_flight` and returns them.
fn take(cluster: &mut Cluster, positions: &[usize]) -> Vec<Envelope> {
    // Each removal moves the later messages forward.
    positions
        .iter()
        .enumerate()
        .map(|(removed, at)| cluster.in_flight.remove(at - removed))
        .collect()
}

fn config_of(fields: &Fields) -> Result<Config, Box<dyn Error>> {
    // The scripts rely on these times, which must not change when the defaults do.
    let ms = Duration::from_millis;
    let mut config = Config {
        election_timeout: ms(300)..ms(600),
        heartbeat: ms(100),
        retry: ms(50),
        ..Config::default()
    };
    for (key, value) in fields {
        match key.as_str() {
            "max_entries" => config.max_entries = value.parse()?,
            "max_append_bytes" => config.max_append_bytes = value.parse()?,
            "pre_vote" => config.pre_vote = value.parse()?,
            "check_quorum" => config.check_quorum = value.parse()?,
            "batching" => config.batching = value.parse()?,
            "max_in_flight" => config.max_in_flight = value.parse()?,
            "snapshot_tail" => config.snapshot_tail = value.parse()?,
            "snapshot_tail_bytes" => config.snapshot_tail_bytes = value.parse()?,
            _ => return Err(format!("unknown configuration key: {key}").into()),
        }
    }
    Ok(config)
}

// ---- made-up messages ------------------------------------------------------------------------

fn number(fields: &Fields, key: &str) -> Result<u64, Box<dyn Error>> {
    Ok(fields.get(key).ok_or_else(|| format!("{key} is missing"))?.parse()?)
}

/// Parses an entry's id, such as `4@2`: index 4, term 2.
fn id(fields: &Fields, key: &str) -> Result<LogId, Box<dyn Error>> {
    let text = fields.get(key).ok_or_else(|| format!("{key} is missing"))?;
    let (index, term) = text.split_once('@').ok_or("expected INDEX@TERM")?;
    Ok(LogId::new(term.parse()?, index.parse()?))
}

/// Parses entries, such as `2:x 3:y`: x of term 2 and y of term 3.
fn entries(fields: &Fields) -> Result<Entries, Box<dyn Error>> {
    let mut entries = Entries::default();
    for text in fields.get("entries").into_iter().flat_map(|text| text.split(' ')) {
        let (term, command) = text.split_once(':').ok_or("expected TERM:COMMAND")?;
        entries.push(Term::new(term.parse()?), command.as_bytes());
    }
    Ok(entries)
}

/// Parses the number of the round of heartbeats; the default is 0, which means no round.
fn round(fields: &Fields) -> Result<u64, Box<dyn Error>> {
    Ok(fields.get("round").map_or(Ok(0), |round| round.parse())?)
}

fn outcome(fields: &Fields) -> Result<AppendOutcome, Box<dyn Error>> {
    if let Some(matched) = fields.get("matched") {
        return Ok(AppendOutcome::Matched(Index::new(matched.parse()?)));
    }
    let term = fields.get("conflict").map(|term| term.parse().map(Term::new)).transpose()?;
    Ok(AppendOutcome::Conflict { term, first: Index::new(number(fields, "first")?) })
}

fn message(kind: &str, fields: &Fields) -> Result<Message, Box<dyn Error>> {
    let term = Term::new(number(fields, "term")?);
    Ok(match kind {
        "RequestVote" => Message::RequestVote(RequestVote { term, last: id(fields, "last")? }),
        "RequestVoteReply" => {
            let granted = number(fields, "granted")? == 1;
            Message::RequestVoteReply(RequestVoteReply { term, granted })
        }
        "AppendEntries" => Message::AppendEntries(AppendEntries {
            term,
            prev: id(fields, "prev")?,
            entries: entries(fields)?,
            commit: Index::new(number(fields, "commit")?),
            round: round(fields)?,
        }),
        "AppendEntriesReply" => Message::AppendEntriesReply(AppendEntriesReply {
            term,
            prev: Index::new(number(fields, "prev")?),
            outcome: outcome(fields)?,
            round: round(fields)?,
        }),
        "InstallSnapshot" => Message::InstallSnapshot(InstallSnapshot {
            term,
            last: id(fields, "last")?,
            state: Bytes::from(fields.get("state").map_or("", String::as_str)),
            members: None,
        }),
        "InstallSnapshotReply" => Message::InstallSnapshotReply(InstallSnapshotReply {
            term,
            matched: Some(Index::new(number(fields, "matched")?)),
        }),
        "PreVote" => Message::PreVote(PreVote { term, last: id(fields, "last")? }),
        _ => return Err(format!("unknown message: {kind}").into()),
    })
}

// ---- the scripts -----------------------------------------------------------------------------

scripts! { Runner, "tests/scripts", every_script_has_a_test:
    a_disk_that_was_set_back_is_noticed

    // Elections: sections 5.1, 5.2 and 5.4.1.
    a_server_with_a_majority_of_votes_becomes_leader
    half_of_the_votes_are_not_a_majority
    a_split_vote_ends_in_a_later_term
    a_follower_grants_one_vote_per_term
    a_vote_survives_a_restart
    a_vote_is_durable_before_the_reply
    a_later_last_term_beats_a_longer_log
    with_equal_last_terms_the_longer_log_is_more_up_to_date
    an_outdated_candidate_gets_no_vote_but_its_term_is_adopted
    a_candidate_yields_to_the_leader_of_its_term
    a_leader_yields_to_a_later_term
    a_deposed_leader_waits_for_an_election_timeout
    votes_of_an_earlier_term_do_not_count
    a_vote_counts_once
    a_candidate_retries_only_servers_that_have_not_replied
    // Pre-vote and check quorum: sections 9.6 and 6.2 of the dissertation.
    a_pre_vote_changes_nothing_at_other_servers
    a_broken_connection_deposes_no_leader
    a_dead_leader_is_replaced_early
    a_pre_vote_needs_an_up_to_date_log
    a_pre_candidate_adopts_a_later_term
    without_pre_vote_a_broken_connection_is_ignored
    a_leader_without_replies_from_a_majority_steps_down
    // A lost disk.
    a_server_that_has_lost_its_disk_asks_all_others
    a_server_that_has_lost_its_disk_votes_only_with_the_log_of_a_later_leader
    an_answer_to_an_earlier_loss_does_not_count
    // Replication: sections 5.3 and 5.4.2.
    an_entry_on_a_majority_is_committed_and_applied
    only_the_leader_takes_commands
    a_follower_rejects_entries_without_the_previous_entry
    conflicting_entries_are_dropped_with_all_that_follow
    an_older_shorter_append_drops_nothing
    a_follower_commits_no_further_than_the_last_new_entry
    a_leader_commits_only_entries_of_its_own_term
    figure_7_a
    figure_7_b
    figure_7_c
    figure_7_d
    figure_7_e
    figure_7_f
    figure_8_d_an_entry_on_a_majority_can_be_overwritten
    figure_8_e_an_entry_of_the_current_term_commits_earlier_ones
    conflicting_logs_are_repaired_one_term_at_a_time
    an_append_carries_a_limited_number_of_entries
    an_append_carries_a_limited_number_of_bytes
    with_batching_commands_and_reads_wait_for_a_wakeup
    proposals_during_an_append_share_the_next_one
    an_unanswered_append_is_resent_once_then_probed
    the_reply_to_a_heartbeat_triggers_no_append
    an_out_of_order_append_waits_for_the_previous_one
    duplicate_messages_change_nothing
    replies_of_an_earlier_term_are_ignored
    a_new_leader_reinitialises_match_index
    a_late_conflict_reply_is_ignored
    // Persistence: figure 2.
    entries_are_durable_before_they_are_acknowledged
    a_leader_writes_an_entry_before_sending_it
    a_leader_can_forget_entries_that_it_sent_before_its_sync
    a_candidate_is_bound_by_its_own_vote_after_a_crash
    // Snapshots: section 7 and figure 13.
    a_snapshot_trims_the_log
    a_snapshot_can_leave_a_tail_of_the_log
    a_snapshot_leaves_a_tail_of_limited_size
    a_follower_behind_the_start_of_the_log_is_sent_the_snapshot
    a_lost_snapshot_is_resent
    entries_after_a_matching_snapshot_are_kept
    a_snapshot_that_does_not_match_replaces_the_log
    an_outdated_snapshot_is_ignored
    a_crash_between_snapshot_and_log_is_repaired_at_boot
    a_crash_while_a_snapshot_is_installed_is_repaired_at_boot
    after_a_restart_the_snapshot_is_applied_first
    a_probe_never_goes_back_past_the_snapshot
    // Reads: section 6.4 of the dissertation.
    a_read_takes_one_round
    a_read_waits_for_the_first_commit_of_the_term
    an_isolated_leader_cannot_confirm_a_read
    half_of_the_servers_cannot_confirm_a_read
    replies_to_earlier_appends_do_not_confirm_a_read
    a_round_confirms_only_reads_that_started_before_it
    reads_that_come_during_a_round_share_the_next
    an_unanswered_round_is_resent
    a_round_does_not_delay_a_retry
    a_conflict_reply_also_confirms_a_round
    an_out_of_order_append_confirms_no_round
    an_out_of_order_append_that_conflicts_is_dropped
    a_round_does_not_resend_a_snapshot
    rounds_of_an_earlier_term_do_not_count
    reads_are_refused_when_leadership_is_lost
    a_single_server_confirms_reads_at_once
    only_the_leader_takes_reads
    // Invalid messages.
    an_unknown_sender_is_refused
    a_second_leader_of_a_term_is_refused
    entries_that_conflict_with_committed_ones_are_refused
    an_impossible_reply_is_refused
    a_reply_to_a_future_round_is_refused
    impossible_terms_and_indexes_are_refused
}
