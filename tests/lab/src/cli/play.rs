//! `lab play`: a debugger for a Raft, in a browser.
//!
//! The debugger needs the feature `play`, so that a student's tests don't compile it. A program
//! without that feature lets cargo run one that has it.

#[cfg(feature = "play")]
mod debugger;

use super::arguments::no_match;
use super::toolkit::{Console, Stop, bad};
use clap::Args;
#[cfg(feature = "play")]
use debugger::run;
use harness::property::Rule;
use harness::raft_cluster::RaftImpl;
use harness::run::Report;
use harness::{ENDLESS, NOT_DETERMINISTIC, NOT_WRITTEN};
use scenarios::catalogue::{Catalogue, NotOne};
use scenarios::fuzz::{FuzzTarget, System};

/// The scenarios that choose each step.
const SCENARIOS: [&str; 3] = ["stale_snapshot_2x", "deposed_leader_2x", "any_order_2x"];

/// Returns [`Catalogue::of_raft`] for a Raft. If the Raft implements `Debug`, the command `play`
/// also shows that text.
///
/// ```no_run
/// # use lab::raft::Raft as MyRaft;
/// fn main() -> std::process::ExitCode {
///     lab::main(&lab::raft_catalogue!(MyRaft))
/// }
/// ```
#[macro_export]
macro_rules! raft_catalogue {
    ($raft:ty) => {{
        // The compiler prefers the inherent function, but only if its bounds hold.
        struct Choice<R>(::std::marker::PhantomData<R>);
        #[allow(dead_code)]
        impl<R: $crate::raft::Consensus + ::std::fmt::Debug + 'static> Choice<R> {
            fn catalogue() -> $crate::Catalogue {
                let raft = $crate::harness::raft_cluster::RaftImpl::with_debug_text::<R>();
                let target = $crate::scenarios::fuzz::FuzzTarget::Raft(raft);
                $crate::Catalogue::of_raft::<R>().with_fuzzing(target)
            }
        }
        #[allow(dead_code)]
        trait WithoutDebug {
            fn catalogue() -> $crate::Catalogue {
                $crate::Catalogue::of_raft::<$raft>()
            }
        }
        impl<R> WithoutDebug for Choice<R> {}
        Choice::<$raft>::catalogue()
    }};
}

/// The function that has got the command line.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Caller {
    /// `lab::main`: this program understands `play`, so it may be started again.
    Main,
    /// `main_with`: this program may be a test or another tool.
    Library,
}

#[derive(Debug, Default, Args)]
#[allow(clippy::struct_excessive_bools, reason = "they are flags")]
pub(crate) struct Arguments {
    /// Begin at the shortened failure of a scenario that chooses each step
    #[arg(requires = "seed")]
    scenario: Option<String>,
    /// The seed; required for a scenario
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// The port on 127.0.0.1 [default: 6824, or a free one]
    #[arg(long, value_name = "N")]
    port: Option<u16>,
    /// Don't open a browser
    #[arg(long)]
    no_open: bool,
    /// Only print the shortened failure
    #[arg(long, requires = "scenario")]
    print: bool,
    /// Stop when standard input ends
    #[arg(long, hide = true)]
    until_eof: bool,
    /// Do one job for the server
    #[arg(long, hide = true)]
    worker: bool,
}

impl Arguments {
    fn command(&self) -> String {
        let words = [
            Some("play".into()),
            self.scenario.clone(),
            self.seed.map(|seed| format!("--seed {seed}")),
            self.port.map(|port| format!("--port {port}")),
            self.no_open.then(|| "--no-open".into()),
            self.print.then(|| "--print".into()),
            self.until_eof.then(|| "--until-eof".into()),
        ];
        words.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }
}

/// Returns the Raft that a catalogue tests, if it tests one.
pub(crate) fn raft_of(catalogue: &Catalogue) -> Option<RaftImpl> {
    match catalogue.fuzz_target(System::Raft) {
        Some(FuzzTarget::Raft(raft)) => Some(raft),
        _ => None,
    }
}

pub(crate) fn play(
    catalogue: &Catalogue,
    arguments: &Arguments,
    caller: Caller,
    console: &mut Console<'_>,
) -> Result<u8, Stop> {
    let Some(raft) = raft_of(catalogue) else {
        return Err(bad("this program tests no Raft; run `play` in the folder of lab 2".into()));
    };
    let Some(name) = &arguments.scenario else {
        return run(catalogue, raft, arguments, caller, console);
    };
    let name = match catalogue.resolve_one(name) {
        Ok(case) if SCENARIOS.contains(&case.name()) => case.name(),
        Err(NotOne::Unknown(unknown)) => return Err(no_match(catalogue, &unknown)),
        _ => {
            return Err(bad(format!(
                "`{name}` isn't a scenario that chooses each step: {}; for the others, use \
                 `replay` with --html FILE",
                SCENARIOS.join(", ")
            )));
        }
    };
    run(catalogue, raft, &Arguments { scenario: Some(name.into()), ..*arguments }, caller, console)
}

/// Prints the shortened failure of a run, if its scenario chooses each step.
pub(crate) fn shorten(
    catalogue: &Catalogue,
    report: &Report,
    caller: Caller,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let (Some(raft), Err(failure)) = (raft_of(catalogue), &report.outcome) else { return Ok(()) };
    let (name, seed, property) = (report.scenario.name, report.seed, failure.property.as_str());
    let lacks_view = property == Rule::View.name() && failure.facts.contains("grading needs it");
    let has_no_steps = lacks_view || [NOT_WRITTEN, NOT_DETERMINISTIC].contains(&property);
    if !SCENARIOS.contains(&name) || has_no_steps {
        return Ok(());
    }
    if caller == Caller::Main && property != ENDLESS {
        writeln!(console.out)?;
        console.out.flush()?;
        let (scenario, seed) = (Some(name.into()), Some(seed));
        let arguments = Arguments { scenario, seed, print: true, ..Arguments::default() };
        match run(catalogue, raft, &arguments, caller, console) {
            Ok(_) => {}
            Err(Stop::BadUse(why)) => console.say(format_args!("not shortened: {why}")),
            Err(error) => return Err(error),
        }
    }
    Ok(writeln!(console.out, "  play:      {} play {name} --seed {seed}", catalogue.program())?)
}

/// Lets cargo run this command with the feature `play`. If it can't, the error has the command.
#[cfg(not(feature = "play"))]
fn run(
    _: &Catalogue,
    _: RaftImpl,
    arguments: &Arguments,
    caller: Caller,
    console: &mut Console<'_>,
) -> Result<u8, Stop> {
    use std::env;

    let path = env::current_exe().unwrap_or_default();
    let is_release = path.parent().is_some_and(|it| it.ends_with("release"));
    let profile = if is_release { " --release" } else { "" };
    let words = format!("run{profile} --features lab/play -- {}", arguments.command());
    // On Windows, cargo can't replace a program while it runs.
    let may_start = cfg!(unix) && caller == Caller::Main && !arguments.worker;
    if may_start
        && let (Some(cargo), Some(folder)) =
            (env::var_os("CARGO"), env::var_os("CARGO_MANIFEST_DIR"))
    {
        let mut command = std::process::Command::new(cargo);
        command.current_dir(folder).args(words.split(' '));
        console.say(format_args!("running `cargo {words}`"));
        let cannot_run =
            |error: std::io::Error| bad(format!("cannot run `cargo {words}`: {error}"));
        #[cfg(unix)]
        if !arguments.print {
            // This returns only if it fails. A signal for this process then reaches the server.
            return Err(cannot_run(std::os::unix::process::CommandExt::exec(&mut command)));
        }
        let status = command.status().map_err(cannot_run)?;
        if status.success() {
            return Ok(super::WELL);
        }
        return Err(bad(format!("`cargo {words}` has ended with {status}; see its output above")));
    }
    console.out.flush()?;
    Err(bad(format!("this program lacks the feature `play`; in your crate, run: cargo {words}")))
}
