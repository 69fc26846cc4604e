//! The solution under test, and the programs that run its nodes.

use crate::child::Child;
use crate::compile::compile;
use crate::course::{Course, Lab};
use crate::record::Record;
use crate::remote::EPOCH;
use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// Each process seeds `math/rand` in its own way, because the course's servers share one generator.
const GODEBUG: &str = "adaptivestackstart=0,asyncpreemptoff=1,randautoseed=1,randseednop=1";

pub enum Source {
    Go(Course),
    /// The command of a Raft in any language.
    Command(Vec<String>),
}

pub struct Solution {
    pub source: Source,
    /// A folder for the programs, and for the working folders of their processes.
    pub scratch: PathBuf,
    programs: [OnceLock<Result<Program, String>>; Lab::ALL.len()],
}

pub struct Program {
    path: PathBuf,
    arguments: Vec<PathBuf>,
    /// The folder of a Go solution's packages.
    pub sources: PathBuf,
    /// The year of a Go solution.
    pub year: Option<u16>,
    /// Whether clerks get their numbers from a global counter.
    pub counts_clerks: bool,
}

/// How the goroutines of a process are interrupted. By default, they only yield to each other.
#[derive(Clone, Copy, Default)]
pub struct Schedule {
    /// One lock or channel operation in this many parks its goroutine briefly; 0 for none.
    pub park_one_in: u32,
    /// Whether a goroutine without a lock may be parked for as long as an election takes.
    pub may_stall: bool,
}

impl Solution {
    pub fn new(source: Source, scratch: &Path) -> Self {
        Self { source, scratch: scratch.to_path_buf(), programs: Default::default() }
    }

    /// Returns the program of a lab. The first call compiles it.
    pub fn program(&self, lab: Lab) -> Result<&Program, String> {
        let program = self.programs[lab as usize].get_or_init(|| match &self.source {
            Source::Go(course) => {
                let path = compile(course, lab, &self.scratch)?;
                let (year, sources) = (Some(course.year), course.sources.clone());
                let program =
                    Program { path, arguments: Vec::new(), sources, year, counts_clerks: false };
                let counts_clerks = lab != Lab::Raft && program.has_counter(&self.scratch)?;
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
                    sources: PathBuf::new(),
                    year: None,
                    counts_clerks: false,
                };
                program.start(&self.scratch, 0, EPOCH, Schedule::default())?;
                Ok(program)
            }
        });
        program.as_ref().map_err(String::clone)
    }
}

impl Program {
    pub fn is_go(&self) -> bool {
        self.year.is_some()
    }

    /// Starts a process whose clock shows `time`.
    pub fn start(
        &self,
        folder: &Path,
        seed: u64,
        time: u64,
        schedule: Schedule,
    ) -> Result<Child, String> {
        let mut command = Command::new(&self.path);
        command.args(&self.arguments).current_dir(folder);
        if self.is_go() {
            command.env("GOLAB_SEED", seed.to_string()).env("GOLAB_TIME", time.to_string());
            command.env("GOLAB_PARK_ONE_IN", schedule.park_one_in.to_string());
            command.env("GOLAB_MAY_STALL", u8::from(schedule.may_stall).to_string());
            command.env("GODEBUG", GODEBUG);
            command.env("GOMAXPROCS", "1").env("GOGC", "off").env("GOMEMLIMIT", "off");
            command.env("GOTRACEBACK", "single").env("TZ", "UTC");
        }
        Child::start(command, &self.sources)
            .map_err(|it| format!("cannot start {}: {it}", self.path.display()))
    }

    /// Returns whether the first clerks of two processes are equal, and the second ones differ from
    /// them.
    fn has_counter(&self, folder: &Path) -> Result<bool, String> {
        let clerks = |seed| {
            let time = EPOCH + 1_000 * seed;
            let boot = Record::new("boot").with("probe").with(seed).with(0).with("").with(0);
            let answers = self
                .start(folder, seed, time, Schedule::default())?
                .step(time, &boot.with("").with(""));
            // The scenarios will report a failure.
            let mut answers = answers.unwrap_or_default();
            answers.retain(|it| it.name == "clerks");
            Ok::<_, String>(answers)
        };
        let mut pairs = clerks(1)?.into_iter().zip(clerks(2)?);
        Ok(pairs.any(|(one, other)| one == other && one.bytes(0) != one.bytes(1)))
    }
}
