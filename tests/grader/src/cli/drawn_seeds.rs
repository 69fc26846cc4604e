//! The hidden seeds of a batch without `--seeds-file`. With public seeds alone, a student could
//! tune an unsafe solution until it passes them.

use super::cannot_use;
use crate::seeds::Seeds;
use crate::{private, saved_grades};
use std::fmt::Write;
use std::hash::BuildHasher;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// All seeds have ten digits, so that none is public.
const SMALLEST: u64 = 1_000_000_000;

fn file(out: &Path) -> PathBuf {
    out.join(saved_grades::FOLDER).join("seeds")
}

fn load(out: &Path) -> Result<Vec<u64>, String> {
    let path = file(out);
    if !path.exists() {
        return Ok(Vec::new());
    }
    let text = fs::read_to_string(&path).map_err(cannot_use(&path))?;
    Seeds::parse(&text).map_err(cannot_use(&path))
}

/// Returns the seeds of earlier runs with the same `--out`, and as many new ones as are missing.
#[expect(clippy::disallowed_types, reason = "students must not be able to predict the seeds")]
pub(crate) fn load_or_draw(out: &Path, count: usize) -> Result<Vec<u64>, String> {
    let mut seeds = load(out)?;
    seeds.truncate(count);
    while seeds.len() < count {
        // Each `RandomState` has new keys, which come from the operating system's generator.
        let seed = SMALLEST + std::hash::RandomState::new().hash_one(()) % (9 * SMALLEST);
        if !seeds.contains(&seed) {
            seeds.push(seed);
        }
    }
    Ok(seeds)
}

/// Saves the hidden seeds, unless the file has them all. Its folder must exist.
pub(crate) fn keep(out: &Path, seeds: &Seeds) -> io::Result<()> {
    if load(out).map_err(io::Error::other)?.len() as u64 >= seeds.hidden() {
        return Ok(());
    }
    let mut text = String::new();
    for (_, seed) in seeds.iter().filter(|(name, _)| name.visible().is_none()) {
        let _ = writeln!(text, "{seed}");
    }
    private::write(&file(out), text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Arguments, rules};
    use clap::Parser;

    #[test]
    fn a_batch_gets_hidden_seeds_and_keeps_them() {
        let [out, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let seeds = |out: &Path, options: &[&str]| {
            let words = [&["grader", "ann", "--out", out.to_str().unwrap()], options].concat();
            let seeds = rules(&Arguments::parse_from(words), &[]).unwrap().seeds;
            private::create_folder(&out.join(saved_grades::FOLDER)).unwrap();
            keep(out, &seeds).unwrap();
            seeds
        };
        let first = seeds(out.path(), &[]);
        assert_eq!((first.visible(), first.hidden()), (10, 20));
        assert_ne!(seeds(other.path(), &[]), first);
        assert_eq!(seeds(out.path(), &["--hidden", "0"]).hidden(), 0);
        assert_eq!(seeds(out.path(), &["--hidden", "30"]).hidden(), 30);
        assert_eq!(seeds(out.path(), &[]), first);
    }
}
