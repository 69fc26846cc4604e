//! `kvraft backup` saves the state of a cluster to a file.

mod catalog;
mod download;
mod folders;
mod series;
mod slots;

use crate::access::Access;
use crate::admin::client::{
    Answer, Client, Failure, HAS_LOST_GROUP, Info, has_groups, is_wiped_group, number, parse_info,
    role,
};
use crate::admin::links;
use crate::admin::one_store::is_same_cluster;
use crate::admin::operator::Operator;
use crate::cli::client::{Servers, Timeout};
use crate::cli::output::{Progress, print_line, warn};
use crate::cli::spool::{Spool, is_stream};
use crate::cli::status::is_outdated;
use crate::cli::{admin, advice};
use crate::groups::backup::GroupsWriter;
use crate::verify_backup;
use download::{Stop, repeat};
use kvraft_host::operator::backup::create_backup;
use kvraft_host::operator::client::ClientError;
use kvraft_host::operator::{BackupReport, OnLoss};
use kvraft_store::group::GroupId;
use series::Series;
use std::fs::{self, File};
use std::io::{self, IsTerminal, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use time::OffsetDateTime;

pub(crate) const EXIT_STATUS: &str = "\
Exit status:
  0  the backup is written
  1  no backup is written, or it is, but an old one can't be deleted
  2  an option is wrong
  3  the backup is written, but may lack data: with --salvage, or with --keep if the cluster is new
     to the directory and has less than half of the keys of the backup before";

const LACKS_DATA: u8 = 3;

const NO_LEADER: &str = "these servers know no leader that answers, so the backup could lack the \
    latest writes. See 'kvraft status'. If a majority is gone for good, use --folder";

/// The time between two checks of a server.
const WAIT: Duration = Duration::from_millis(50);

/// After this many checks without any progress, a server counts as stalled.
const QUIET_WAITS: u32 = 60;

/// How long a server may be stalled while it saves its state.
const SAVE_TIMEOUT: Duration = Duration::from_secs(120);

/// How often a download begins, if the server replaces its snapshot meanwhile.
const MAX_DOWNLOADS: u32 = 3;

/// After this time, a leader without a majority has stepped down.
const STEPS_DOWN: Duration = Duration::from_secs(2);

/// A leader with a full disk may take this much longer: it runs no timers while it makes way.
const LEADERSHIP_TRANSFER: Duration = Duration::from_secs(5);

#[derive(clap::Args)]
pub(crate) struct Backup {
    /// The file to write, which must not exist, or - for standard output. With --keep, a directory
    file: PathBuf,
    /// Write a file with the time in its name, and then delete all but the latest N of these files.
    /// The last one from before a database shrank to less than half stays too, and so do the
    /// backups of other stores
    #[arg(long, value_name = "N", conflicts_with = "folder")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    keep: Option<u16>,
    /// Count the backup as good only if 'kvraft verify' accepts it. That needs as much memory as a
    /// server
    #[arg(long)]
    verify: bool,
    /// Read the directories of stopped servers instead, as when a majority is gone for good. Name
    /// the remaining directories of all groups, or their parent, such as kvraft-data. They are only
    /// read
    #[arg(long, value_name = "DIR", num_args = 1.., conflicts_with_all = ["named", "cluster"])]
    folder: Vec<PathBuf>,
    /// With --folder: if the directories aren't a majority, files are damaged or a group is
    /// missing, save what is left, and say what is lost
    #[arg(long, requires = "folder", conflicts_with = "named")]
    salvage: bool,
    #[command(flatten)]
    servers: Servers,
    #[command(flatten)]
    timeout: Timeout,
}

pub(crate) fn backup(backup: &Backup) -> Result<ExitCode, String> {
    let Backup { file: target, keep, servers, .. } = backup;
    let (mut spool, mut series) = (None, None);
    let file = match keep {
        Some(_) if is_stream(target) => return Err("--keep needs a directory, not -".into()),
        Some(keep) => series.insert(Series::open(target, (*keep).into())?).next.clone(),
        None if is_stream(target) => spool.insert(Spool::for_output()?).file(),
        None if target.is_dir() => {
            let folder = target.display();
            return Err(format!(
                "{folder} exists, and is a directory: name a file, or add --keep N"
            ));
        }
        None => target.clone(),
    };
    let saved = save(backup, &file)?;
    if let Some(spool) = &spool {
        spool.send()?;
    }
    let seems_emptied = match &series {
        Some(series) => series.warn_if_emptied(&saved.groups),
        None => false,
    };
    if !seems_emptied {
        report_success(&saved.servers, &servers.access)?;
    }
    if spool.is_none() {
        show_size(&file)?;
    }
    if let Some(series) = series {
        series.delete_old(&saved.groups, saved.previous)?;
    }
    let lacks_data = saved.report.is_some_and(|report| !report.losses.is_empty());
    Ok(if lacks_data || seems_emptied { ExitCode::from(LACKS_DATA) } else { ExitCode::SUCCESS })
}

/// The address of a server, and its answer to `INFO`.
type SavedServer = (String, Info);

/// A backup that is written.
#[derive(Default)]
struct Saved {
    /// The running servers whose state it has.
    servers: Vec<SavedServer>,
    /// For each group, the answer to `INFO` after the snapshot. An earlier answer could count keys
    /// that a flush has kept out of the backup.
    groups: Vec<Info>,
    /// When the store was last backed up before, as far as the named servers know.
    previous: Option<OffsetDateTime>,
    /// What the folders of stopped servers had.
    report: Option<BackupReport>,
}

fn save(backup: &Backup, path: &Path) -> Result<Saved, String> {
    let write = |file: &mut File, unfinished: &Path| {
        let saved = if backup.folder.is_empty() {
            repeat(file, backup.timeout.time, |file| save_store(file, backup))?
        } else {
            let mut progress = Progress::default();
            progress.show("reads the directories, and applies the latest log");
            let on_loss = if backup.salvage { OnLoss::Salvage } else { OnLoss::Refuse };
            let report = folders::save(file, &backup.folder, on_loss)?;
            Saved { report: Some(report), ..Saved::default() }
        };
        // The file gets its name only afterwards, so a bad one never counts as a backup.
        if backup.verify {
            let mut progress = Progress::default();
            progress.show("loads the backup, to verify it");
            verify_backup(unfinished).map_err(io::Error::other)?;
        }
        Ok(saved)
    };
    let saved = create_backup(path, write).map_err(|error| advice::backup(&error))?;
    if let Some(report) = &saved.report {
        show_report(report);
    }
    Ok(saved)
}

fn show_size(file: &Path) -> Result<(), String> {
    let bytes = fs::metadata(file)
        .map_err(|error| format!("can't read {}: {error}", file.display()))?
        .len();
    print_line!("{}: {:.1} MB", file.display(), bytes.div_ceil(100_000) as f64 / 10.0)
}

/// Tells the servers of the backup, for their metric `backup_age_seconds`. A server may fail to
/// hear it: the alert needs only one server.
fn report_success(servers: &[SavedServer], access: &Access) -> Result<(), String> {
    let addresses = servers.iter().map(|it| it.0.clone()).collect();
    Servers::new(addresses, access.clone()).each(|answer| {
        if let Ok((info, mut client)) = answer
            && servers.iter().any(|it| is_same_cluster(&it.1, &info))
        {
            let _ = client.command(&["BACKUPDONE"]);
        }
    })?;
    Ok(())
}

fn show_report(report: &BackupReport) {
    for note in &report.notes {
        warn(&format!("{note}."));
    }
    if report.losses.is_empty() {
        warn(
            "These directories are a majority, so the backup has all writes that were answered \
             before their servers stopped.",
        );
    } else {
        warn("The backup lacks data:");
        for loss in &report.losses {
            warn(&format!("- {loss}."));
        }
    }
}

fn answering(answers: &[(String, Answer)]) -> Vec<SavedServer> {
    answers.iter().filter_map(|it| Some((it.0.clone(), it.1.as_ref().ok()?.0.clone()))).collect()
}

fn save_store(file: &mut File, backup @ Backup { servers, .. }: &Backup) -> Result<Saved, Stop> {
    let answers: Vec<_> = servers.ask().map_err(io::Error::other)?.collect();
    let saved = answering(&answers);
    let age = saved.iter().filter_map(|it| number(&it.1, "backup_age_seconds")).min();
    let previous = age.and_then(series::seconds_ago);
    servers.compare(saved.iter().map(|it| (&it.0, &it.1))).map_err(io::Error::other)?;
    if let Some((server, _)) = saved.iter().find(|it| !it.1.contains_key("leader_id")) {
        return Err(Stop::Fail(format!("{server} isn't a kvraft server")));
    }
    if let Some((server, _)) = saved.iter().find(|it| is_wiped_group(&it.1)) {
        return Err(Stop::Fail(format!("{server} {HAS_LOST_GROUP}")));
    }
    let known: Vec<_> =
        saved.iter().filter(|it| has_groups(&it.1)).map(|it| it.0.clone()).collect();
    if !known.is_empty() {
        return Ok(Saved { previous, ..save_groups(file, &known, backup)? });
    }
    let info = save_cluster(file, servers, answers, None)?;
    Ok(Saved { servers: saved, groups: vec![info], previous, report: None })
}

/// Saves all groups, one after the other. No slot may move meanwhile: it could be in the backups of
/// two groups, or in none.
fn save_groups(file: &mut File, known: &[String], backup: &Backup) -> Result<Saved, Stop> {
    let (access, timeout) = (&backup.servers.access, backup.timeout.time);
    let operator = Operator { timeout, ..admin::operator(access).map_err(Stop::Fail)? };
    let mut admin = links::connect(operator).map_err(Stop::Fail)?;
    let overview = links::overview(&mut admin, known).map_err(Stop::Wait)?;
    for group in overview.plan.living() {
        if let Some(Err(why)) = overview.surveys.get(&group.id) {
            return Err(Stop::Wait(format!("group {} doesn't answer: {why}", group.number)));
        }
    }
    if !overview.is_at_rest() {
        warn("kvraft: waits until all slots have moved");
    }
    let plan = admin::wait_for_rest(&mut admin, known).map_err(Stop::Fail)?.plan;
    let mut writer = GroupsWriter::new(file, plan.groups.len())?;
    let mut saved = Saved::default();
    for group in &plan.groups {
        let servers = Servers::new(group.servers.clone(), access.clone());
        let attempt = |file: &mut File| {
            let mut answers: Vec<_> = servers.ask().map_err(Stop::Fail)?.collect();
            for (_, answer) in &mut answers {
                if answer.as_ref().is_ok_and(|it| !is_of_group(&it.0, plan.store, group.id)) {
                    *answer = Err(Failure::Refusal("it doesn't belong to this group".into()));
                }
            }
            let own = answering(&answers);
            if own.iter().any(|it| !is_same_cluster(&it.1, &own[0].1)) {
                return Err(Stop::Fail("its addresses lead to several clusters".into()));
            }
            saved.groups.push(save_cluster(file, &servers, answers, Some(plan.version))?);
            saved.servers.extend(own);
            Ok(())
        };
        let result = writer.add(group.number, |file| repeat(file, timeout, attempt));
        result.map_err(|error| Stop::Fail(format!("group {}: {error}", group.number)))?;
    }
    Ok(saved)
}

/// A restored group keeps its id, but its store gets a new one.
fn is_of_group(info: &Info, store: u64, group: GroupId) -> bool {
    info.get("group_id") == Some(&group.to_string()) && number(info, "store_id") == Some(store)
}

/// Appends the state of one cluster to a file. If it is a group, the state must have this version
/// of the plan. Returns the last answer to `INFO`.
fn save_cluster(
    file: &mut File,
    servers: &Servers,
    answers: Vec<(String, Answer)>,
    plan: Option<u64>,
) -> Result<Info, Stop> {
    let (mut client, server, commit) = choose_server(servers, answers)?;
    let failed = |why: &str| Stop::Fail(format!("{server}: {why}"));
    if io::stderr().is_terminal() {
        warn(&format!("{server} saves its state, which takes half a minute for a gigabyte"));
    }
    let (start, mut last_id) = (file.stream_position()?, None);
    for attempt in 1..=MAX_DOWNLOADS {
        let info = wait_for_state(&mut client, commit).map_err(|why| why.at(&server))?;
        if number(&info, "plan_version") != plan {
            return Err(failed("groups or slots have changed meanwhile. Try again"));
        }
        let written = download::write(file, &mut client, &info);
        // A failure can also be one of the file.
        if written.map_err(|why| if let Stop::Wait(_) = why { why.at(&server) } else { why })? {
            return Ok(info);
        }
        // Perhaps the server has saved a later state meanwhile.
        let id = info.get("snapshot_id").cloned();
        if std::mem::replace(&mut last_id, id) == last_id {
            return Err(failed("it can't read its state: see its log"));
        }
        file.set_len(start)?;
        file.seek(SeekFrom::Start(start))?;
        warn(&format!(
            "{server} has replaced its snapshot during download {attempt} of {MAX_DOWNLOADS}"
        ));
    }
    Err(failed(
        "clients write faster than the snapshot is downloaded. Make the backup closer to the \
         servers and copy the file, choose a quieter time, or raise --log-limit",
    ))
}

/// Chooses the server that saves its state, if possible not the leader. Also returns the last log
/// entry that the state must cover, so that it has all acknowledged writes.
fn choose_server(
    servers: &Servers,
    asked: Vec<(String, Answer)>,
) -> Result<(Client, String, u64), Stop> {
    let failures = || asked.iter().filter_map(|(server, it)| Some((server, it.as_ref().err()?)));
    let reasons: Vec<_> = failures().map(|(server, why)| format!("{server}: {why}")).collect();
    if reasons.len() == asked.len() {
        let why = format!("none of these servers can be used. {}", reasons.join("; "));
        let may_pass = failures().any(|it| matches!(it.1, Failure::Silence(_)))
            && !failures().any(|it| matches!(it.1, Failure::Denied { .. }));
        return Err(if may_pass { Stop::Wait(why) } else { Stop::Fail(why) });
    }
    let (mut answers, mut commit) = (Vec::new(), None);
    for (server, answer) in asked {
        if let Ok((info, mut client)) = answer {
            commit = commit.max(acknowledged(&info, &mut client));
            answers.push((server, info, client));
        }
    }
    if commit.is_none()
        && let Some((info, mut client)) =
            answers.iter().find_map(|(_, info, _)| servers.ask_leader(info))
    {
        commit = acknowledged(&info, &mut client);
        answers.push(("the leader".into(), info, client));
    }
    let infos: Vec<Info> = answers.iter().map(|(_, info, _)| info.clone()).collect();
    answers.retain(|(_, info, _)| {
        !matches!(role(info), "stopped" | "rejoins" | "learner")
            && !infos.iter().any(|other| is_outdated(info, other))
    });
    let chosen = answers
        .into_iter()
        .max_by_key(|(_, info, _)| (role(info) != "leader", number(info, "applied_index")));
    let Some(((server, _, client), commit)) = chosen.zip(commit) else {
        return Err(Stop::Wait([reasons, vec![NO_LEADER.into()]].concat().join("; ")));
    };
    for reason in &reasons {
        warn(reason);
    }
    Ok((client, server, commit))
}

/// Returns the commit index, which covers all acknowledged writes, if this server leads. `info` is
/// its latest answer to `INFO`.
fn acknowledged(info: &Info, client: &mut Client) -> Option<u64> {
    if role(info) != "leader" {
        return None;
    }
    let still_leads =
        |after: &Info| role(after) == "leader" && after.get("term") == info.get("term");
    // A deposed leader passes the read to the new leader. If this server leads in the same term
    // before and after the read, it has done the read itself, so a majority has confirmed that it
    // leads.
    let has_no_slots = number(info, "served_slots") == Some(0);
    // Another group may have a whole database 0, and answer the read in place of this one.
    let is_whole = info.get("database_0").is_some_and(|it| it == "whole");
    let has_read = !has_no_slots
        && !is_whole
        && match client.command(&["DBSIZE"]) {
            Ok(_) => true,
            Err(ClientError::Io(_)) => return None,
            Err(_) => false,
        };
    if !has_read {
        // It may be another service, of which this program knows no read, or a group that gets no
        // reads. But a leader that hears from no majority steps down within two election timeouts.
        // All acknowledged writes are in the log of this one.
        let timeout = Duration::from_millis(number(info, "election_timeout_ms").unwrap_or(0));
        let mut leads_after = |time| {
            #[expect(clippy::disallowed_methods, reason = "this program waits for another")]
            std::thread::sleep(time);
            client.info().ok().filter(still_leads)
        };
        let after = leads_after(STEPS_DOWN.max(3 * timeout))?;
        if [info, &after].iter().any(|it| number(it, "disk_has_room") == Some(0)) {
            leads_after(LEADERSHIP_TRANSFER)?;
        }
        return number(info, "last_index");
    }
    let after = client.info().ok()?;
    still_leads(&after).then(|| number(&after, "commit_index"))?
}

/// Waits until the server has saved a state that covers the entry `commit`.
fn wait_for_state(client: &mut Client, commit: u64) -> Result<Info, Stop> {
    let (mut progress, mut waits, mut retry) = (None, 0, admin::retry(SAVE_TIMEOUT));
    loop {
        let info = parse_info(&client.command(&["INFO"])?.unwrap_or_default());
        let [saved, applied] = ["snapshot_index", "applied_index"].map(|key| number(&info, key));
        if saved.is_some_and(|saved| saved >= commit) {
            return Ok(info);
        }
        if applied.is_some_and(|applied| applied >= commit)
            // The server refuses while it saves a state. Then the loop tries again.
            && let Err(error @ (ClientError::Io(_) | ClientError::NeedsAdmin)) =
                client.command(&["BGSAVE"])
        {
            return Err(error.into());
        }
        let now = Some((applied, number(&info, "disk_bytes")));
        waits = if progress == now { waits + 1 } else { 0 };
        progress = now;
        if waits < QUIET_WAITS {
            retry.on_progress();
        } else if applied < Some(commit) {
            return Err(Stop::Wait("it lags behind the leader".into()));
        } else {
            let why = "the server's snapshot makes no progress: see its log";
            retry.wait(why).map_err(Stop::Fail)?;
        }
        #[expect(clippy::disallowed_methods, reason = "this program waits for another")]
        std::thread::sleep(WAIT);
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_types, reason = "the server is real")]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;
    use std::time::Instant;

    fn info(leader: u16, has_room: u8) -> String {
        format!(
            "server_id:1\nleader_id:{leader}\nterm:1\ncommit_index:5\nlast_index:5\n\
             served_slots:8192\ndatabase_0:whole\ndisk_has_room:{has_room}\n"
        )
    }

    /// Plays a leader that is cut off from its own group. Another group answers its `DBSIZE`.
    fn play_deposed_leader(listener: &TcpListener, steps_down_at: Instant, has_room: u8) {
        let (socket, _) = listener.accept().unwrap();
        for line in BufReader::new(&socket).lines().map_while(Result::ok) {
            let text = info((Instant::now() < steps_down_at).into(), has_room);
            let answer = match &*line.to_uppercase() {
                "DBSIZE" => ":0\r\n".into(),
                "INFO" => format!("${}\r\n{text}\r\n", text.len()),
                _ => continue,
            };
            (&socket).write_all(answer.as_bytes()).unwrap();
        }
    }

    fn ask_deposed_leader(leads_for: Duration, has_room: u8) -> Option<u64> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let steps_down_at = Instant::now() + leads_for;
        std::thread::scope(|scope| {
            scope.spawn(|| play_deposed_leader(&listener, steps_down_at, has_room));
            let mut client = Client::connect(&address, None, None).ok().unwrap();
            acknowledged(&parse_info(info(1, has_room).as_bytes()), &mut client)
        })
    }

    #[test]
    fn a_read_that_another_group_may_answer_confirms_no_leader() {
        assert_eq!(ask_deposed_leader(STEPS_DOWN / 2, 1), None);
    }

    #[test]
    #[ignore = "long"]
    fn a_leader_with_a_full_disk_gets_longer_to_step_down() {
        assert_eq!(ask_deposed_leader(Duration::from_secs(5), 0), None);
    }
}
