//! The solution under test, and the programs that run its nodes.

use crate::child::Child;
use crate::compile::compile;
use crate::course::{Course, Lab};
use crate::folders::WorkingFolder;
use crate::record::Record;
use crate::remote::EPOCH;
use std::env;
use std::path::{Path, PathBuf};
use std::process::{self, Command};
use std::sync::OnceLock;

/// Keeps the size of new stacks fixed, and turns off preemption.
const GODEBUG: &str = "adaptivestackstart=0,asyncpreemptoff=1";

/// `math/rand` gets the process's seed and ignores `rand.Seed`, because the course's servers share
/// one generator, and so draw different numbers.
const OWN_SEED: &str = "randautoseed=1,randseednop=1";

pub(crate) enum Source {
    Go(Course),
    /// The command of a Raft in any language.
    Command(Vec<String>),
}

pub(crate) struct Solution {
    pub source: Source,
    /// A folder for the programs, and for the working folders of their processes.
    pub scratch: PathBuf,
    programs: [OnceLock<Result<Program, String>>; Lab::ALL.len()],
}

pub(crate) struct Program {
    path: PathBuf,
    arguments: Vec<PathBuf>,
    /// `None` unless the solution is in Go.
    pub course: Option<Course>,
    /// Whether clerks get their numbers from a global counter.
    pub counts_clerks: bool,
}

/// How the goroutines of a process are interrupted. By default, they only yield to each other.
#[derive(Clone, Copy, Default)]
pub(crate) struct Schedule {
    /// One lock or channel operation in this many parks its goroutine briefly; 0 for none.
    pub park_one_in: u32,
    /// Whether a goroutine without a lock may be parked for as long as an election takes.
    pub may_stall: bool,
}

/// Returns the labs whose code a lab uses, the lab itself last. A student can do the shard
/// controller without the key/value service.
pub(crate) fn needed_labs(lab: Lab) -> &'static [Lab] {
    match lab {
        Lab::Raft => &[Lab::Raft],
        Lab::Kv => &[Lab::Raft, Lab::Kv],
        Lab::Controller => &[Lab::Raft, Lab::Controller],
        Lab::Shards => &[Lab::Raft, Lab::Controller, Lab::Shards],
    }
}

impl Solution {
    pub(crate) fn new(source: Source, scratch: &Path) -> Self {
        Self { source, scratch: scratch.to_path_buf(), programs: Default::default() }
    }

    /// Returns the program of a lab. The first call compiles it.
    pub(crate) fn program(&self, lab: Lab) -> Result<&Program, String> {
        let program = self.programs[lab as usize].get_or_init(|| match &self.source {
            Source::Go(course) => {
                let path = compile(course, lab, &self.scratch).map_err(|why| {
                    // The error of a lab that this one uses is reported only once.
                    let mut others = needed_labs(lab).iter().filter(|it| **it != lab);
                    others.find_map(|it| self.program(*it).err()).unwrap_or(why)
                })?;
                let course = Some(course.clone());
                let program = Program { path, arguments: Vec::new(), course, counts_clerks: false };
                let counts_clerks = lab != Lab::Raft && program.probe_clerks(lab, &self.scratch)?;
                Ok(Program { counts_clerks, ..program })
            }
            Source::Command(words) => {
                // The processes run in another folder.
                let mut words = words.iter().enumerate().map(|(at, word)| {
                    let is_file = Path::new(word).is_file() && (at > 0 || word.contains('/'));
                    if is_file {
                        env::current_dir().unwrap_or_default().join(word)
                    } else {
                        word.into()
                    }
                });
                let path = words.next().ok_or("--program needs a command")?;
                let program = Program {
                    path,
                    arguments: words.collect(),
                    course: None,
                    counts_clerks: false,
                };
                program.start(&self.scratch, 0, EPOCH, Schedule::default(), false)?;
                Ok(program)
            }
        });
        program.as_ref().map_err(String::clone)
    }
}

impl Program {
    pub(crate) fn is_go(&self) -> bool {
        self.course.is_some()
    }

    /// Returns the folder of the code that stacks show.
    pub(crate) fn sources(&self) -> &Path {
        self.course.as_ref().map_or(&self.path, |it| &it.sources)
    }

    /// Starts a process whose clock shows `time`. Printing its parks changes no run.
    pub(crate) fn start(
        &self,
        folder: &Path,
        seed: u64,
        time: u64,
        schedule: Schedule,
        shows_parks: bool,
    ) -> Result<Child, String> {
        let mut command = Command::new(&self.path);
        command.args(&self.arguments).current_dir(folder);
        if self.is_go() {
            set_variables(&mut command, self.sources(), seed, time, schedule);
            command.env("GODEBUG", format!("{GODEBUG},{OWN_SEED}"));
            command.env("GOLAB_SHOW_PARKS", u8::from(shows_parks).to_string());
        }
        Child::start(command, self.sources())
            .map_err(|it| format!("cannot start {}: {it}", self.path.display()))
    }

    /// Returns whether clerks get their IDs from a global counter. Fails if only requests do,
    /// because no process could skip enough of them.
    fn probe_clerks(&self, lab: Lab, scratch: &Path) -> Result<bool, String> {
        let folder = self.working_folder(lab, scratch)?;
        let mut processes: Vec<Vec<Record>> = Vec::new();
        for seed in 1..=4 {
            let time = EPOCH + 1_000 * seed;
            let boot = Record::new("boot").with("probe").with(seed).with(0).with("").with(0);
            let mut child = self.start(folder.path(), seed, time, Schedule::default(), false)?;
            // The scenarios will report a failure.
            processes.push(child.step(time, &boot.with("").with("")).unwrap_or_default());
        }
        // A counter differs between two clerks, and is the same in each process.
        let mut counted = Vec::new();
        for (at, pair) in processes[0].iter().enumerate() {
            if pair.bytes(0) != pair.bytes(1) && processes.iter().all(|it| it.get(at) == Some(pair))
            {
                counted.push(pair.name.as_str());
            }
        }
        if counted.contains(&"request") && !counted.contains(&"field") {
            let why = "the requests of different clerks differ only by a global variable, such as \
                       a counter. In golab, each clerk is a process of its own, so their IDs would \
                       collide. Give each clerk an ID from nrand(), and send it with each request";
            return Err(why.to_string());
        }
        Ok(counted.contains(&"field"))
    }

    /// Creates a working folder in `parent`.
    pub(crate) fn working_folder(&self, lab: Lab, parent: &Path) -> Result<WorkingFolder, String> {
        match &self.course {
            Some(course) => WorkingFolder::like(&course.sources, course.package(lab), parent),
            None => WorkingFolder::empty(parent),
        }
    }
}

/// Tells the runtime of a Go program what `go/added/scheduler.go` reads.
pub(crate) fn set_variables(
    command: &mut Command,
    sources: &Path,
    seed: u64,
    time: u64,
    schedule: Schedule,
) {
    command.env("GOLAB_SEED", seed.to_string()).env("GOLAB_TIME", time.to_string());
    command.env("GOLAB_PARENT", process::id().to_string());
    command.env("GOLAB_PARK_ONE_IN", schedule.park_one_in.to_string());
    command.env("GOLAB_LONGEST_PARK", "25000000").env("GOLAB_MAX_PARKS", u64::MAX.to_string());
    command.env("GOLAB_MAY_STALL", u8::from(schedule.may_stall).to_string());
    command.env("GOLAB_SOURCES", sources).env("GOLAB_TESTER", "labgob/\nlabrpc/\ngolab_driver/");
    command.env("GOMAXPROCS", "1").env("GOGC", "off").env("GOMEMLIMIT", "off");
    command.env("GODEBUG", GODEBUG).env("GOTRACEBACK", "single").env("TZ", "UTC");
}
