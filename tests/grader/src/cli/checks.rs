//! Checks that this machine and these folders keep the secrets of a batch.

use super::Arguments;
use crate::judge_process::JudgeProcess;
use crate::rules::{Allow, Rules};
use crate::sandboxed_build::SandboxedBuild;
use judge::protocol::Task;
use judge::sandbox::landlock_version;
use std::path::{Component, Path, PathBuf};

/// What each version of Landlock from the third on adds, and the first Linux that has it.
const LATER_LANDLOCK: [(&str, &str); 3] =
    [("emptying files", "6.2"), ("TCP", "6.7"), ("controlling devices", "6.10")];

/// Says what this kernel's Landlock lacks. That needs no build.
///
/// # Errors
/// If there is none, and the teacher has given hidden seeds.
pub(crate) fn check_kernel(arguments: &Arguments) -> Result<(), String> {
    let version = landlock_version();
    let lacks = LATER_LANDLOCK.iter().skip(usize::from(version).saturating_sub(2));
    let lacks: Vec<_> =
        lacks.map(|(what, linux)| format!("{what} (since Linux {linux})")).collect();
    if version == 0 {
        return accept(&["there is no Landlock, which needs Linux 5.13 with `landlock` in /sys/kernel/security/lsm".into()], arguments);
    }
    if !lacks.is_empty() {
        eprintln!(
            "note: Landlock {version} hides the seeds, but doesn't keep the compiler from {}",
            lacks.join(", ")
        );
    }
    Ok(())
}

/// Checks that no build can read the seeds, the grades or other submissions.
pub(crate) fn check_secrecy(arguments: &Arguments, build: &SandboxedBuild) -> Result<(), String> {
    let Arguments { submissions, seeds_file, out, sheet, late_days, sources, .. } = arguments;
    let mut readable: Vec<PathBuf> = build.readable().iter().map(|it| real_path(it)).collect();
    let check = |path: &Path, readable: &[PathBuf]| {
        let real = real_path(path);
        match readable.iter().find(|it| real.starts_with(it)) {
            None => Ok(()),
            Some(folder) => Err(format!(
                "move {} out of {}: submissions can read that folder while they are compiled",
                path.display(),
                folder.display(),
            )),
        }
    };
    check(build.shared(), &readable)?;
    readable.push(build.shared().to_path_buf());
    let seeds = seeds_file.iter().filter(|it| *it != Path::new("-"));
    let of_students = [sheet, late_days, sources].into_iter().flatten();
    submissions
        .iter()
        .chain(seeds)
        .chain([out])
        .chain(of_students)
        .try_for_each(|path| check(path, &readable))
}

/// Checks that the result files won't replace a submission.
pub(crate) fn check_overwriting(arguments: &Arguments, names: &[String]) -> Result<(), String> {
    let out = &arguments.out;
    let results: Vec<PathBuf> = names.iter().map(|it| real_path(&out.join(it))).collect();
    for path in &arguments.submissions {
        let real = real_path(path);
        if results.iter().any(|it| real.starts_with(it)) {
            let (path, out) = (path.display(), out.display());
            return Err(format!("the results in {out} would replace {path}: change --out"));
        }
    }
    if let Some(sources) = &arguments.sources {
        // Among the submissions, the folder would be a student in the next run.
        let real = real_path(sources);
        for path in arguments.submissions.iter().chain([out]) {
            let other = real_path(path);
            if real.starts_with(&other) || other.starts_with(&real) {
                let (sources, path) = (sources.display(), path.display());
                return Err(format!("{sources} overlaps with {path}: change --sources"));
            }
        }
    }
    Ok(())
}

/// Resolves links in a path whose end may not exist yet.
fn real_path(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf());
    let existing = path.ancestors().find_map(|it| Some((it.canonicalize().ok()?, it)));
    let Some((mut real, existing)) = existing else { return path };
    for part in path.strip_prefix(existing).unwrap_or(Path::new("")).components() {
        match part {
            Component::ParentDir => _ = real.pop(),
            part => real.push(part),
        }
    }
    real
}

/// Warns if the sandbox is incomplete on this system.
///
/// # Errors
/// If the sandbox is incomplete and the teacher has given hidden seeds, which submissions could
/// then read.
pub(crate) fn check_sandbox(
    arguments: &Arguments,
    build: &SandboxedBuild,
    rules: &Rules,
) -> Result<(), String> {
    let process = JudgeProcess {
        program: build.base_program(),
        folder: build.empty_folder(),
        limits: rules.limits,
        threads: false,
    };
    let output = process.run("", 0, Task::CheckSandbox).map_err(|error| error.to_string())?;
    let response = output
        .response
        .map_err(|reason| format!("can't run scenarios on this machine: {reason}"))?;
    let mut missing = response.missing;
    // `check_kernel` has said that.
    missing.retain(|it| landlock_version() > 0 || !it.starts_with("Landlock"));
    accept(&missing, arguments)
}

fn accept(all_missing: &[String], arguments: &Arguments) -> Result<(), String> {
    for missing in all_missing {
        eprintln!("warning: the sandbox is incomplete: {missing}; see docs/learn/GRADING.md");
    }
    // Seeds that the grader has drawn serve only this batch, and are no worse than public ones.
    let has_secret = arguments.seeds_file.is_some();
    if all_missing.is_empty() || !has_secret || arguments.allow.contains(&Allow::Unconfined) {
        return Ok(());
    }
    Err("submissions could read the hidden seeds: use --allow unconfined to accept that".into())
}
