//! Writes a hand-out into a folder in which students may have worked.
//!
//! A lab's folder is written once. Any other file is replaced only if it still is what this program has written.

use crate::{Course, Files, SafetyCap};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

const RECORD: &str = "handout.toml";

/// The file `handout.toml`. Students can edit it, so it must never decide which solutions they get.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Record {
    /// Only the value in the teacher's copy counts. `lab run --graded` reads the student's copy.
    #[serde(default)]
    safety_cap: SafetyCap,
    /// What the hand-out has.
    pub course: Course,
    /// The checksum of each file outside the labs' folders.
    files: BTreeMap<String, u32>,
}

impl Record {
    /// Reads the record of a hand-out. Returns `None` if the folder has none.
    pub fn read(folder: &Path) -> Result<Option<Self>, String> {
        let path = folder.join(RECORD);
        let failed = |why: &dyn std::error::Error| format!("can't read {}: {why}", path.display());
        match fs::read_to_string(&path) {
            Ok(text) => Self::parse(&text).map(Some).map_err(|error| failed(&*error)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed(&error)),
        }
    }

    /// Refuses a cap that is misspelled or inside a table, because it would have no effect.
    fn parse(text: &str) -> Result<Self, Box<dyn std::error::Error>> {
        let mut table: toml::Table = text.parse()?;
        table.remove("safety_cap");
        let inner = table.values().filter_map(toml::Value::as_table).flat_map(toml::Table::keys);
        for key in table.keys().chain(inner) {
            let is_file = key.contains(['/', '.']);
            if !is_file && ["cap", "safety"].iter().any(|it| key.to_lowercase().contains(it)) {
                let advice = "write the cap as `safety_cap = 70`, above `[course]`";
                return Err(format!("`{key}` has no effect there: {advice}").into());
            }
        }
        Ok(toml::from_str(text)?)
    }

    /// Returns the safety cap in percent, or `None` if the course has turned it off.
    pub fn safety_cap(&self) -> Option<u64> {
        self.safety_cap.percent()
    }
}

/// What a run has done.
#[derive(Debug, Default)]
pub struct Written {
    /// How many files are new or updated.
    pub files: usize,
    /// The labs whose folders were there already.
    pub kept_labs: Vec<String>,
    /// The other files that have been edited, and so aren't updated.
    pub kept_files: Vec<String>,
}

pub(crate) fn write(
    folder: &Path,
    course: &Course,
    files: &Files,
    cap: Option<SafetyCap>,
) -> Result<Written, String> {
    let old = Record::read(folder)?;
    if old.is_none() && folder.join("Cargo.toml").exists() {
        return Err(format!(
            "{} has a Rust project that isn't a hand-out: choose a new folder",
            folder.display()
        ));
    }
    let old = old.unwrap_or_default();
    if let Some(lab) = old.course.given.iter().find(|it| !course.gives(it)) {
        return Err(format!(
            "{} has the solution of {lab}: repeat --give {lab}, or choose a new folder",
            folder.display()
        ));
    }
    for name in files.keys().map(String::as_str).chain([RECORD]) {
        let mut ancestors = Path::new(name).ancestors().filter(|it| it.file_name().is_some());
        if let Some(link) = ancestors.find(|it| folder.join(it).is_symlink()) {
            return Err(format!(
                "{} is a link, which could lead anywhere: remove it",
                folder.join(link).display()
            ));
        }
    }
    let has_folder = |lab: &&String| folder.join("docs/labs").join(lab).exists();
    let kept_labs = course.labs.iter().filter(has_folder).cloned().collect();
    let mut written = Written { kept_labs, ..Written::default() };
    let safety_cap = cap.unwrap_or(old.safety_cap);
    let mut record = Record { safety_cap, course: course.clone(), files: BTreeMap::new() };
    for (name, bytes) in files {
        let is_in =
            |labs: &[String]| labs.iter().any(|it| name.starts_with(&format!("docs/labs/{it}/")));
        if is_in(&written.kept_labs) {
            continue;
        }
        let (known, new) = (old.files.get(name).copied(), checksum(bytes));
        let found = fs::read(folder.join(name)).ok().map(|it| checksum(&it));
        let is_edited = found.is_some_and(|it| it != new && Some(it) != known);
        if is_edited && known != Some(new) {
            written.kept_files.push(name.clone());
        } else if !is_edited && found != Some(new) {
            save(folder, name, bytes)?;
            written.files += 1;
        }
        if !is_in(&course.labs) {
            record
                .files
                .extend((if is_edited { known } else { Some(new) }).map(|it| (name.clone(), it)));
        }
    }
    let text = toml::to_string(&record).map_err(|error| error.to_string())?;
    save(
        folder,
        RECORD,
        format!("# The program `handout` needs this file to add the next lab.\n{text}").as_bytes(),
    )?;
    Ok(written)
}

/// Ignores carriage returns, which git adds on Windows.
fn checksum(bytes: &[u8]) -> u32 {
    crc32fast::hash(&bytes.iter().copied().filter(|it| *it != b'\r').collect::<Vec<_>>())
}

fn save(folder: &Path, name: &str, bytes: &[u8]) -> Result<(), String> {
    let path = folder.join(name);
    let result: io::Result<()> = fs::create_dir_all(path.parent().unwrap_or(folder));
    result
        .and_then(|()| fs::write(&path, bytes))
        .map_err(|error| format!("can't write {}: {error}", path.display()))
}
