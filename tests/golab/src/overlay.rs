//! Compiles with the user's Go. An overlay replaces files during the build, so that neither the
//! repository nor Go changes.

use crate::course::Course;
use crate::edits::{ADDED, EDITED, Edit, apply};
use crate::syntax::{read_source, write};
use crate::toolchain::{self, Toolchain};
use serde::Serialize;
use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// The argument of `go build -overlay`.
#[derive(Serialize)]
pub(crate) struct Overlay<'a> {
    #[serde(skip)]
    course: &'a Course,
    #[serde(skip)]
    go: Toolchain,
    #[serde(skip)]
    folder: PathBuf,
    #[serde(skip)]
    copies: usize,
    /// The file that replaces each file. An empty path removes it.
    #[serde(rename = "Replace")]
    replacements: BTreeMap<PathBuf, PathBuf>,
}

impl<'a> Overlay<'a> {
    /// Returns an overlay with the course's files, which makes Go's library deterministic. Its
    /// copies are in `scratch`.
    pub(crate) fn new(course: &'a Course, scratch: &Path) -> Result<Self, String> {
        let folder = tempfile::tempdir_in(scratch);
        let folder = folder.map_err(|it| format!("cannot create a temporary folder: {it}"))?.keep();
        let go = Toolchain::find(&course.sources)?;
        let mut overlay = Self { course, go, folder, copies: 0, replacements: BTreeMap::new() };
        overlay.change_library(EDITED, &ADDED)?;
        for path in &course.replaced {
            overlay.remove(course.sources.join(path));
        }
        for (path, file) in course.files.iter().chain(&course.tests) {
            overlay.put(course.sources.join(path), &file.source)?;
        }
        Ok(overlay)
    }

    /// Takes paths in the sources of Go.
    pub(crate) fn change_library(
        &mut self,
        edited: &[(&str, &[Edit])],
        added: &[(&str, &str)],
    ) -> Result<(), String> {
        let library = self.go.root.join("src");
        for (file, edits) in edited {
            let source = read_source(&library.join(file)).map_err(|it| self.go.unknown(&it))?;
            let unknown = |text| self.go.unknown(&format!("it looks for {text:?} in {file}"));
            self.put_in_library(library.join(file), &apply(edits, &source).map_err(unknown)?)?;
        }
        for (file, source) in added {
            self.put_in_library(library.join(file), source)?;
        }
        Ok(())
    }

    /// The scheduler knows Go's library by its path. Go's cache ignores where the library is, but
    /// the path of a replaced file is compiled in. A comment with the path changes the key.
    fn put_in_library(&mut self, file: PathBuf, source: &str) -> Result<(), String> {
        let source = format!("{source}\n// {}\n", file.to_string_lossy().escape_debug());
        self.put(file, &source)
    }

    pub(crate) fn put(&mut self, file: PathBuf, source: &str) -> Result<(), String> {
        self.copies += 1;
        let copy = self.folder.join(format!("golab{}.go", self.copies));
        write(&copy, source)?;
        self.replacements.insert(file, copy);
        Ok(())
    }

    pub(crate) fn remove(&mut self, file: PathBuf) {
        self.replacements.insert(file, PathBuf::new());
    }

    /// Passes `run` the `go` command with these words for the package in a folder. Returns the
    /// program, or else Go's message. A user who waits sees `name`.
    pub(crate) fn build(
        &self,
        name: &str,
        words: &[&str],
        package: &str,
        run: impl FnOnce(&mut Command) -> Result<Output, String>,
    ) -> Result<Result<PathBuf, String>, String> {
        let (program, list) = (self.folder.join("program"), self.folder.join("overlay.json"));
        let json = serde_json::to_string(self);
        write(&list, &json.map_err(|it| format!("Go can't compile in this folder: {it}"))?)?;
        if std::io::stderr().is_terminal() {
            let year = self.course.year;
            eprintln!(
                "Compiling {name}, in the layout of {year}; the first time can take a minute"
            );
        }
        let mut build = self.command();
        if words.contains(&"-race") {
            build.env("CGO_ENABLED", "1");
        }
        build.args(words);
        build.args(["-tags=faketime", "-trimpath=false", "-buildvcs=false", "-ldflags=-s -w"]);
        build.arg("-overlay").arg(list).arg("-o").arg(&program).arg(format!("./{package}"));
        // A killed build leaves its temporary files behind, and the scratch folder is deleted.
        let output = run(build.env("GOTMPDIR", &self.folder))?;
        if output.status.success() {
            return Ok(Ok(program));
        }
        Ok(Err(self.with_original_names(String::from_utf8_lossy(&output.stderr).trim_end())))
    }

    fn command(&self) -> Command {
        let sources = &self.course.sources;
        let mut go = toolchain::go(sources);
        if !sources.ancestors().any(|it| it.join("go.mod").is_file()) {
            go.env("GO111MODULE", "off");
            if self.course.import_prefix.is_empty() {
                go.env("GOPATH", sources.parent().unwrap_or(sources));
            }
        }
        go
    }

    /// Names the replaced files in a message of Go, which names their copies. A `//line` comment
    /// would do that too, but Go 1.24 then ignores the file's version of the language.
    fn with_original_names(&self, message: &str) -> String {
        let mut parts = Vec::new();
        for part in message.split_inclusive('\n').flat_map(|line| line.split_inclusive(" at ")) {
            let (place, rest) = part.split_once(':').unwrap_or_default();
            let is_copy =
                |copy: &Path| copy.file_name().is_some_and(|it| Path::new(place).ends_with(it));
            parts.push(match self.replacements.iter().find(|(_, copy)| is_copy(copy)) {
                Some((file, _)) => {
                    let file = file.strip_prefix(&self.course.sources).unwrap_or(file);
                    format!("{}:{rest}", file.display())
                }
                None => part.to_string(),
            });
        }
        parts.concat()
    }
}
