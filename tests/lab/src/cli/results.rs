//! Writes the results of `lab run --json FILE`: an array with one object for each run.

use super::toolkit::{Stop, cannot_write};
use harness::run::Report;
use scenarios::catalogue::Case;
use serde::Serialize;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

/// One run as JSON. Other programs rely on these field names.
#[derive(Serialize)]
struct RunObject<'a> {
    scenario: &'a str,
    part: &'a str,
    seed: u64,
    config: serde_json::Value,
    passed: bool,
    reason: Option<String>,
    /// Why a run that has passed proves less than it is meant to.
    skipped: Option<&'static str>,
    sim_seconds: f64,
    steps: u64,
    rpcs: u64,
    bytes: u64,
    commands: u64,
    operations: u64,
    fingerprint: String,
    cpu_seconds: f64,
    checking_seconds: f64,
}

impl<'a> RunObject<'a> {
    fn new(case: &'a Case, run: &Report) -> Self {
        Self {
            scenario: case.name(),
            part: case.scenario.part,
            seed: run.seed,
            config: case.config(),
            passed: run.outcome.is_ok(),
            reason: run.outcome.as_ref().err().map(ToString::to_string),
            skipped: run.skipped(),
            sim_seconds: run.simulated.as_secs_f64(),
            steps: run.totals.steps,
            rpcs: run.totals.rpcs,
            bytes: run.totals.bytes,
            commands: run.commands,
            operations: run.operations,
            fingerprint: format!("{:016x}", run.fingerprint),
            cpu_seconds: run.cpu.as_secs_f64(),
            checking_seconds: run.checking.as_secs_f64(),
        }
    }
}

/// Writes the results to a temporary file, which gets its final name when it is complete.
pub(crate) struct ResultsFile {
    /// The path on the command line.
    name: PathBuf,
    out: BufWriter<File>,
    /// The temporary file, and its final path. `None` for a device or a pipe, which is written directly.
    rename: Option<(PathBuf, PathBuf)>,
    is_first: bool,
}

impl ResultsFile {
    /// Opens the temporary file.
    ///
    /// # Errors
    /// If it can't be written.
    pub(crate) fn create(name: &Path) -> Result<Self, Stop> {
        Self::open(name).map_err(|error| cannot_write(name, &error))
    }

    fn open(name: &Path) -> io::Result<Self> {
        let rename = replacement(name)?;
        if name.is_file() {
            OpenOptions::new().append(true).open(name)?; // A rename would replace even a read-only file.
        }
        let file = match &rename {
            Some((temporary, _)) => File::create(temporary)?,
            None => OpenOptions::new().write(true).open(name)?,
        };
        let mut out = BufWriter::new(file);
        out.write_all(b"[")?;
        Ok(Self { name: name.to_path_buf(), out, rename, is_first: true })
    }

    /// Appends the runs of a case.
    pub(crate) fn add(&mut self, case: &Case, runs: &[Report]) -> Result<(), Stop> {
        let mut add = || {
            for run in runs {
                let separator: &[u8] = if self.is_first { b"\n" } else { b",\n" };
                self.is_first = false;
                self.out.write_all(separator)?;
                serde_json::to_writer(&mut self.out, &RunObject::new(case, run))?;
            }
            Ok(())
        };
        add().map_err(|error: io::Error| cannot_write(&self.name, &error))
    }

    /// Completes the file, and moves it to its final path.
    pub(crate) fn finish(mut self) -> Result<(), Stop> {
        let mut finish = || {
            self.out.write_all(b"\n]\n")?;
            self.out.flush()?;
            match self.rename.take() {
                Some((temporary, target)) => fs::rename(temporary, target),
                None => Ok(()),
            }
        };
        finish().map_err(|error| cannot_write(&self.name, &error))
    }
}

impl Drop for ResultsFile {
    fn drop(&mut self) {
        if let Some((temporary, _)) = &self.rename {
            let _ = fs::remove_file(temporary);
        }
    }
}

/// Returns a temporary path beside a file, and the path that it must be renamed to. Returns `None` for a device or a pipe,
/// which can't be replaced.
pub(crate) fn replacement(name: &Path) -> io::Result<Option<(PathBuf, PathBuf)>> {
    let target = match fs::metadata(name) {
        Ok(there) if there.is_dir() => return Err(io::ErrorKind::IsADirectory.into()),
        Ok(there) if !there.is_file() => return Ok(None),
        Ok(_) => fs::canonicalize(name)?,
        Err(_) => name.to_path_buf(),
    };
    let mut file_name = target.file_name().ok_or(io::ErrorKind::InvalidInput)?.to_os_string();
    file_name.push(".tmp");
    Ok(Some((target.with_file_name(file_name), target)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_replaced_when_it_is_complete() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("results.json");
        fs::write(&path, "old").unwrap();
        drop(ResultsFile::create(&path).unwrap());
        assert_eq!(fs::read_to_string(&path).unwrap(), "old");
        ResultsFile::create(&path).unwrap().finish().unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "[\n]\n");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn an_unwritable_path_is_refused_at_the_start() {
        let folder = tempfile::tempdir().unwrap();
        let missing = folder.path().join("no/such/folder.json");
        for path in [folder.path(), &missing, Path::new(""), Path::new("..")] {
            let Err(Stop::BadUse(why)) = ResultsFile::create(path) else {
                panic!("{} can be written", path.display())
            };
            assert!(why.starts_with("cannot write"), "{why}");
        }
    }
}
