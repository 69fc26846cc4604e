//! Reads the solution's code with Go's own parser, through the program in `go/syntax`.

use crate::folders::folders_in;
use crate::toolchain::{go, printed_by};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// What a file declares and uses.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct File {
    /// The text to which offsets refer. Its `loops` tell the scheduler of each turn.
    #[serde(skip)]
    pub source: String,
    pub package: String,
    /// The offset after the package's name, in bytes.
    pub package_end: usize,
    /// The first syntax error. The other fields may then be incomplete.
    pub error: Option<String>,
    pub imports: Vec<String>,
    /// All identifiers.
    pub names: BTreeSet<String>,
    /// The values of all string literals.
    pub strings: BTreeSet<String>,
    /// The `f` of each call `x.f()`.
    pub calls: BTreeSet<String>,
    /// The offset after the opening brace of each `for` that doesn't count.
    pub loops: Vec<usize>,
    /// The methods in the order of the source, and the fields of literals that are functions.
    pub methods: Vec<Method>,
    /// The types that the file registers with gob, if they can be named outside their function.
    pub registered: Vec<Type>,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Method {
    /// The receiver's type, without a `*`. A field has none.
    pub receiver: String,
    pub name: String,
    /// The offset of the name, in bytes.
    pub name_at: usize,
    /// The offset after the opening brace, in bytes.
    pub body_at: usize,
    pub is_empty: bool,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Type {
    /// `gob` or `labgob`.
    pub codec: String,
    /// Such as `Op` or `map[string][]Op`.
    pub name: String,
    /// Whether the registered value is a pointer to this type.
    pub is_pointer: bool,
}

impl File {
    /// Adds text at some offsets. All lines keep their numbers.
    fn insert(&mut self, mut insertions: Vec<(usize, String)>) {
        insertions.sort();
        for (at, text) in insertions.iter().rev() {
            self.source.insert_str(*at, text);
            let methods = self.methods.iter_mut().flat_map(|it| [&mut it.name_at, &mut it.body_at]);
            for offset in methods.chain(&mut self.loops).filter(|it| **it > *at) {
                *offset += text.len();
            }
        }
    }

    /// Adds calls of functions that golab has added to Go's runtime, each at an offset.
    pub(crate) fn call_runtime(&mut self, calls: impl Iterator<Item = (usize, &'static str)>) {
        let mut insertions: Vec<_> =
            calls.map(|(at, it)| (at, format!("golabRuntime.{it}();"))).collect();
        if !insertions.is_empty() && self.names.insert("golabRuntime".into()) {
            insertions.push((self.package_end, "; import golabRuntime \"runtime\"".into()));
        }
        self.insert(insertions);
    }

    /// Returns the source with one more statement in the chosen methods.
    pub(crate) fn with_first_statement(
        &self,
        is_chosen: impl Fn(&Method) -> bool,
        statement: &str,
    ) -> String {
        let mut changed = self.clone();
        let chosen = self.methods.iter().filter(|it| is_chosen(it));
        changed.insert(chosen.map(|it| (it.body_at, format!("{statement};"))).collect());
        changed.source
    }
}

/// Reads the files of all packages in `sources`. Their paths begin with their package's folder.
pub(crate) fn read_all(sources: &Path) -> BTreeMap<PathBuf, String> {
    let mut texts = BTreeMap::new();
    for folder in folders_in(sources) {
        for file in go_files(&sources.join(folder)) {
            // If Go needs a file that can't be read, it reports the error.
            if let Some(name) = file.strip_prefix(sources).ok().and_then(Path::to_str)
                && let Ok(text) = read_source(&file)
            {
                texts.insert(PathBuf::from(name), text);
            }
        }
    }
    texts
}

pub(crate) fn parse(
    mut texts: BTreeMap<PathBuf, String>,
    scratch: &Path,
) -> Result<BTreeMap<PathBuf, File>, String> {
    let path = scratch.join("sources.json");
    write(&path, &serde_json::to_string(&texts).expect("the paths are UTF-8"))?;
    write(&scratch.join("syntax.go"), include_str!("../go/syntax/main.go"))?;
    let input = fs::File::open(&path);
    let input = input.map_err(|it| format!("cannot read {}: {it}", path.display()))?;
    let mut program = go(scratch);
    // With `-trimpath`, Go finds the program in its cache although the folder is new.
    program.args(["run", "-trimpath", "-race=false", "syntax.go"]);
    let json = printed_by(program.env("GO111MODULE", "off").stdin(input), "Go's parser")?;
    let mut files: BTreeMap<PathBuf, File> = serde_json::from_str(&json)
        .map_err(|it| format!("the output of Go's parser is invalid: {it}"))?;
    for (path, file) in &mut files {
        file.source = texts.remove(path).unwrap_or_default();
        if file.error.is_none() {
            file.call_runtime(file.loops.clone().into_iter().map(|at| (at, "GolabTurn")));
        }
    }
    Ok(files)
}

/// Returns the files in a folder that Go doesn't ignore, in alphabetical order.
pub(crate) fn go_files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    files.retain(|file| file.extension().is_some_and(|it| it == "go"));
    files.retain(|file| {
        !file.file_name().unwrap_or_default().to_string_lossy().starts_with(['_', '.'])
    });
    files.sort();
    files
}

pub(crate) fn read_source(file: &Path) -> Result<String, String> {
    let text = fs::read_to_string(file);
    Ok(text.map_err(|it| format!("cannot read {}: {it}", file.display()))?.replace("\r\n", "\n"))
}

pub(crate) fn write(file: &Path, text: &str) -> Result<(), String> {
    fs::write(file, text).map_err(|it| format!("cannot write {}: {it}", file.display()))
}
