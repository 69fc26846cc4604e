//! Saves finished grades, so that an interrupted batch can continue.

use crate::grade::Grade;
use crate::private;
use labrpc::Fingerprint;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The subfolder for saved grades. Students must not get this folder: it contains hidden seeds.
pub(crate) const FOLDER: &str = ".kept";

/// The grades of earlier, perhaps interrupted, runs of the grader.
#[derive(Debug)]
pub(crate) struct SavedGrades {
    folder: PathBuf,
    program: u64,
    ignore: bool,
}

#[derive(Serialize, Deserialize)]
struct SavedGrade {
    key: u64,
    program: u64,
    grade: Grade,
}

impl SavedGrades {
    /// Opens the saved grades of a batch, whose results are in the folder `out`. Creates the folder if necessary.
    /// Ignores grades by a different version of the grader or of `judge`. With `ignore`, ignores all grades.
    pub(crate) fn open(out: &Path, judge: &Path, ignore: bool) -> io::Result<Self> {
        let folder = out.join(FOLDER);
        private::claim_folder(&folder)?;
        let mut program = Fingerprint::default();
        program.bytes(&fs::read(std::env::current_exe()?)?);
        program.bytes(&fs::read(judge)?);
        Ok(Self { folder, program: program.value(), ignore })
    }

    /// Returns a submission's grade if it was saved with this key, and its report is still there.
    pub(crate) fn load(&self, name: &str, key: u64) -> Option<Grade> {
        if self.ignore {
            return None;
        }
        let saved: SavedGrade = serde_json::from_slice(&fs::read(self.file(name)).ok()?).ok()?;
        let has_report = self.folder.parent()?.join(name).join("grade.json").is_file();
        (saved.key == key && saved.program == self.program && has_report).then_some(saved.grade)
    }

    /// Saves a grade.
    pub(crate) fn save(&self, name: &str, key: u64, grade: &Grade) -> io::Result<()> {
        let saved = SavedGrade { key, program: self.program, grade: grade.clone() };
        let unfinished = self.folder.join(format!("{name}.half"));
        private::write(&unfinished, serde_json::to_vec(&saved)?)?;
        fs::rename(unfinished, self.file(name))
    }

    /// Removes a grade that is about to change.
    pub(crate) fn remove(&self, name: &str) -> io::Result<()> {
        match fs::remove_file(self.file(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.join(format!("{name}.json"))
    }
}
