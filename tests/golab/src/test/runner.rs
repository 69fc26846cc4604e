//! Runs one test with one seed, in a process of its own.

use super::arguments::Arguments;
use super::results::Ending;
use super::verdict::{self, End, Verdict};
use super::{IS_INTERRUPTED, Test};
use crate::cases::PARK_ONE_IN;
use crate::child::{MAX_CPU, cpu_time};
use crate::course::{Course, TESTER};
use crate::folders::{WorkingFolder, files_below};
use crate::remote::EPOCH;
use crate::solution::{Schedule, set_variables};
use harness::monitor::digest;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

#[allow(clippy::disallowed_types, reason = "a teacher limits the real time")]
type Stopwatch = std::time::Instant;

/// A test with one of these in its name measures time, traffic or memory. Its requests are fast,
/// and no goroutine is parked.
const MEASURED: [&str; 4] = ["Speed", "Count", "RPCBytes", "Mem"];

const LONGEST_PARK: Duration = Duration::from_millis(10);

/// A process that takes this much CPU time without progress is in an endless loop.
const STALL_CPU: Duration = Duration::from_secs(5);

/// One that takes this much real time without progress or CPU time waits for something real.
const STALL_TIME: Duration = Duration::from_secs(30);

/// The race detector may take this many times as long.
const RACE_COST: u32 = 10;

/// How often a silent process is looked at.
const PATIENCE: Duration = Duration::from_millis(100);

/// Of a longer output, this much is read at the start, and at the end.
const MAX_PRINTED: u64 = 24 << 20;

#[derive(Clone, Copy)]
pub(super) struct Job<'a> {
    pub test: &'a Test,
    pub seed: u64,
    /// No goroutine is parked after this many parks.
    pub max_parks: u64,
    /// Each number gives another run after the last of these parks.
    pub variant: u64,
    /// In simulated time.
    pub timeout: Duration,
    /// Whether the run only explains another one. It then shows its parks, and keeps no files.
    pub is_trial: bool,
}

pub(super) struct Run {
    pub verdict: Verdict,
    /// What it has printed, without stacks. It is empty unless the user or a trial wants it.
    pub printed: String,
    pub fingerprint: u64,
    pub simulated: Duration,
    pub cpu: Duration,
    pub parks: u64,
}

/// What a process has last told of itself: see `golabTellProgress`.
#[derive(Clone, Copy, Default)]
struct Progress {
    time: u64,
    parks: u64,
}

pub(super) struct Runner<'a> {
    course: &'a Course,
    pub arguments: &'a Arguments,
    scratch: &'a Path,
    began: Stopwatch,
    is_stopped: AtomicBool,
}

impl<'a> Runner<'a> {
    pub(super) fn new(course: &'a Course, arguments: &'a Arguments, scratch: &'a Path) -> Self {
        Self { course, arguments, scratch, began: Stopwatch::now(), is_stopped: false.into() }
    }

    pub(super) fn job<'t>(&self, test: &'t Test, seed: u64) -> Job<'t> {
        Job {
            test,
            seed,
            max_parks: u64::MAX,
            variant: 0,
            timeout: self.arguments.timeout,
            is_trial: false,
        }
    }

    /// Ends all runs, and begins no more.
    pub(super) fn stop(&self) {
        self.is_stopped.store(true, Relaxed);
    }

    /// Returns why no run goes on.
    pub(super) fn ending(&self) -> Option<Ending> {
        if IS_INTERRUPTED.load(Relaxed) {
            Some(Ending::Interrupted)
        } else if self.is_stopped.load(Relaxed) {
            Some(Ending::Stopped)
        } else if self.arguments.time_limit.is_some_and(|it| self.began.elapsed() > it) {
            Some(Ending::TimeLimit)
        } else {
            None
        }
    }

    /// Returns the tests of a program that the user has chosen. What follows a slash is for their
    /// subtests.
    pub(super) fn list(&self, package: &str, program: &Path) -> Result<Vec<Test>, String> {
        let test = |name: &str| Test {
            package: package.to_string(),
            name: name.to_string(),
            program: program.to_path_buf(),
        };
        let pattern = self.arguments.run.split('/').next().unwrap_or_default();
        let words = [format!("-test.list={}", if pattern.is_empty() { "." } else { pattern })];
        let Some(ended) = self.execute(self.job(&test(""), 0), &words)? else {
            return Ok(Vec::new());
        };
        if let Some(why) = verdict::of_start(&ended.printed, ended.end, &self.course.sources) {
            return Err(format!("the tests of {package} don't start: {why}"));
        }
        // The solution may print too, also without ending its line.
        let is_declared =
            |name: &&str| self.course.tests.values().any(|it| it.names.contains(*name));
        let mut tests = Vec::new();
        for line in ended.printed.lines() {
            let starts = line.match_indices("Test").chain(line.match_indices("Example"));
            tests.extend(starts.map(|(at, _)| &line[at..]).find(is_declared).map(test));
        }
        Ok(tests)
    }

    /// Returns `None` if the run was [ended](Self::ending).
    pub(super) fn run(&self, job: Job<'_>) -> Result<Option<Run>, String> {
        let name = &job.test.name;
        let subtests = self.arguments.run.find('/').map_or("", |at| &self.arguments.run[at..]);
        let words = [
            format!("-test.run=^{name}${subtests}"),
            format!("-test.timeout={}ms", job.timeout.as_millis()),
            "-test.paniconexit0".to_string(),
            "-test.v".to_string(),
        ];
        let Some(ended) = self.execute(job, &words)? else { return Ok(None) };
        let mut verdict = Verdict::of(name, &ended.printed, ended.end, &self.course.sources);
        if let Verdict::Failed(failure) = &mut verdict
            && !job.is_trial
        {
            failure.causes.extend(self.keep(job, &ended)?);
        }
        let printed = verdict::without_stacks(&ended.printed);
        let is_wanted = self.arguments.verbose || job.is_trial;
        Ok(Some(Run {
            verdict,
            fingerprint: verdict::fingerprint(&printed),
            printed: if is_wanted { printed } else { String::new() },
            simulated: Duration::from_nanos(ended.progress.time.saturating_sub(EPOCH)),
            cpu: ended.cpu,
            parks: ended.progress.parks,
        }))
    }

    /// Copies the files that a failed run has written in its folder. Returns a line about them.
    fn keep(&self, job: Job<'_>, ended: &Ended) -> Result<Option<String>, String> {
        let (own, working) = (self.course.sources.join(&job.test.package), ended.folder.path());
        let mut written = files_below(working);
        written.retain(|it| fs::read(own.join(it)).ok() != fs::read(working.join(it)).ok());
        if written.is_empty() {
            return Ok(None);
        }
        let Some(parent) = &self.arguments.keep else {
            return Ok(Some("the run has written files, which -keep FOLDER saves".into()));
        };
        let Test { package, name, .. } = job.test;
        let folder = parent.join(package).join(format!("{name}-{}", job.seed));
        let failed = |error: io::Error| format!("cannot write in {}: {error}", folder.display());
        for file in written {
            let copy = folder.join(&file);
            fs::create_dir_all(copy.parent().unwrap_or(&folder)).map_err(failed)?;
            fs::copy(working.join(file), copy).map_err(failed)?;
        }
        Ok(Some(format!("its files are in {}", folder.display())))
    }

    fn command(&self, job: Job<'_>) -> Command {
        let is_measured = MEASURED.iter().any(|it| job.test.name.contains(it));
        let of_seed = PARK_ONE_IN[job.seed as usize % PARK_ONE_IN.len()];
        let schedule =
            Schedule { park_one_in: if is_measured { 0 } else { of_seed }, may_stall: false };
        let seed = digest(format!("{} {}", job.test.name, job.seed).as_bytes());
        let mut command = Command::new(&job.test.program);
        // Solutions seed generators with the time.
        set_variables(&mut command, &self.course.sources, seed, EPOCH + seed % 100_000, schedule);
        let shows_parks = job.is_trial || self.arguments.parks;
        command.envs([
            ("GOLAB_IS_TEST", "1".to_string()),
            ("GOLAB_IS_MEASURED", u8::from(is_measured).to_string()),
            ("GOLAB_LONGEST_PARK", LONGEST_PARK.as_nanos().to_string()),
            ("GOLAB_MAX_PARKS", job.max_parks.to_string()),
            ("GOLAB_VARIANT", job.variant.to_string()),
            ("GOLAB_SHOW_PARKS", u8::from(shows_parks).to_string()),
            ("GOLAB_TESTER", TESTER.join("\n")),
        ]);
        // The tester prints the names of its temporary files.
        command.env("TMPDIR", ".").env("GOTRACEBACK", "all").env("GORACE", "atexit_sleep_ms=0");
        // Ctrl-C must not look like a failure of the test.
        command.process_group(0).stdin(Stdio::null());
        command
    }

    fn execute(&self, job: Job<'_>, words: &[String]) -> Result<Option<Ended>, String> {
        if self.ending().is_some() {
            return Ok(None);
        }
        let folder = WorkingFolder::like(&self.course.sources, &job.test.package, self.scratch)?;
        let failed =
            |error: io::Error| format!("cannot run the tests of {}: {error}", job.test.package);
        let (socket, theirs) = UnixStream::pair().map_err(failed)?;
        let printed = tempfile::tempfile_in(self.scratch).map_err(failed)?;
        let mut child = (self.command(job).args(words).current_dir(folder.path()))
            .stdout(OwnedFd::from(theirs))
            .stderr(printed.try_clone().map_err(failed)?)
            .spawn()
            .map_err(failed)?;
        #[cfg(target_os = "linux")]
        limit(&child, self.arguments.race);
        let watched = self.watch(&child, socket);
        let cpu = cpu_time(child.id());
        if !matches!(watched, Ok(Some(_))) {
            let _ = child.kill();
        }
        let status = child.wait().map_err(failed)?;
        let Some((stall, progress)) = watched.map_err(failed)? else { return Ok(None) };
        let (end, printed) =
            (stall.unwrap_or(End::Exited(status)), read(&printed).map_err(failed)?);
        Ok(Some(Ended { end, printed, progress, cpu, folder }))
    }

    /// Waits until a process closes its output. Returns why it was told to end, if it was.
    fn watch(
        &self,
        child: &Child,
        mut socket: UnixStream,
    ) -> io::Result<Option<(Option<End>, Progress)>> {
        socket.set_read_timeout(Some(PATIENCE))?;
        let scale = if self.arguments.race { RACE_COST } else { 1 };
        let (mut progress, mut stall) = (Progress::default(), None);
        let (mut cpu_at_progress, mut cpu, mut worked_at) =
            (Duration::ZERO, Duration::ZERO, Stopwatch::now());
        while self.ending().is_none() {
            let mut record = [0; 16];
            match socket.read_exact(&mut record) {
                Ok(()) => {
                    let (time, parks) = record.split_at(8);
                    let number =
                        |it: &[u8]| u64::from_ne_bytes(it.try_into().expect("eight bytes"));
                    progress = Progress { time: number(time), parks: number(parks) };
                    cpu_at_progress = cpu_time(child.id());
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(_) => return Ok(Some((stall, progress))),
            }
            let now = cpu_time(child.id());
            if now != cpu {
                (cpu, worked_at) = (now, Stopwatch::now());
            }
            let found = if cpu > cpu_at_progress + scale * STALL_CPU {
                End::Spins
            } else if cpu > scale * MAX_CPU {
                End::TooSlow(scale * MAX_CPU)
            } else if worked_at.elapsed() > STALL_TIME {
                End::Blocks
            } else {
                continue;
            };
            if stall.is_none() {
                // Go answers this signal with its stacks, and ends.
                kill_process(Pid::from_child(child), Signal::QUIT)?;
                stall = Some(found);
            }
        }
        Ok(None)
    }
}

struct Ended {
    end: End,
    printed: String,
    progress: Progress,
    cpu: Duration,
    folder: WorkingFolder,
}

/// Keeps an endless loop from filling the disk or the memory. The race detector reserves far more
/// memory than it uses.
#[cfg(target_os = "linux")]
fn limit(child: &Child, has_race_detector: bool) {
    use rustix::process::{Resource, Rlimit, prlimit};
    let memory = if has_race_detector { None } else { Some(4 << 30) };
    for (resource, most) in [(Resource::Fsize, Some(1 << 30)), (Resource::Data, memory)] {
        // This fails if the process has inherited a lower limit.
        let _ = prlimit(
            Some(Pid::from_child(child)),
            resource,
            Rlimit { current: most, maximum: most },
        );
    }
}

fn read(printed: &File) -> io::Result<String> {
    let length = printed.metadata()?.len();
    let head = length.min(MAX_PRINTED);
    let tail = (length - head).min(MAX_PRINTED);
    let mut text = String::new();
    for (start, count) in [(0, head), (length - tail, tail)] {
        if start > head {
            text += "\ngolab: the middle of this long output is left out\n";
        }
        let mut bytes = vec![0; count as usize];
        printed.read_exact_at(&mut bytes, start)?;
        text += &String::from_utf8_lossy(&bytes);
    }
    // The hints have renamed this method.
    Ok(text.replace(".golabStart", ".Start"))
}
