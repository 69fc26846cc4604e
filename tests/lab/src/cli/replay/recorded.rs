//! `lab replay FOLDER`: repeats the run of real servers.

use super::{Arguments, Files, selected, write_trace};
use crate::cli::toolkit::{Console, FAILED, Stop, WELL, bad, cannot_read};
use harness::recorded;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Recordings are at most this many folders deep.
const DEPTH: usize = 3;

pub(crate) fn replay(arguments: &Arguments, console: &mut Console<'_>) -> Result<u8, Stop> {
    let refused = [
        arguments.seed.map(|_| "--seed"),
        arguments.history.as_ref().map(|_| "--history"),
        arguments.timeline.as_ref().map(|_| "--timeline"),
        arguments.numbering.year.map(|_| "--year"),
        arguments.mode.changed(),
    ];
    if let Some(option) = refused.into_iter().flatten().next() {
        return Err(bad(format!("{option} can't be used with recordings of real servers")));
    }
    let folder = Path::new(&arguments.name);
    let files = recorded::find(folder, DEPTH).map_err(|error| cannot_read(folder, &error))?;
    if files.is_empty() {
        return Err(bad(format!(
            "{} has no recordings; start the servers with --record",
            folder.display()
        )));
    }
    let read = |path: &PathBuf| {
        let bytes = fs::read(path).map_err(|error| cannot_read(path, &error))?;
        Ok((path.strip_prefix(folder).unwrap_or(path).display().to_string(), bytes))
    };
    let recordings = files.iter().map(read).collect::<Result<Vec<_>, Stop>>()?;
    let outputs = Files::create(arguments, labrpc::private_file::create)?;

    let time = |nanos: Option<u64>| nanos.map(Duration::from_nanos);
    let period = (arguments.from.is_some() || arguments.until.is_some()).then(|| {
        time(arguments.from).unwrap_or_default()..time(arguments.until).unwrap_or(Duration::MAX)
    });
    let mut run = recorded::replay(&recordings, recorded::store_of, period).map_err(bad)?;
    if arguments.hide_data {
        run.hide_data();
    }
    for warning in &run.warnings {
        console.say(format_args!("{warning}"));
    }
    let shown = selected(&run.trace, arguments);
    if outputs.are_none() {
        write_trace(&shown, console)?;
    }
    for life in &run.lives {
        writeln!(console.out, "{life}")?;
    }
    outputs.write(&shown, &[], || run.html(&format!("lab replay {}", arguments.name)), console)?;
    Ok(if run.failure.is_some() { FAILED } else { WELL })
}
