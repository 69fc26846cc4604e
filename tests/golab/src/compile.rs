//! Compiles a lab with the user's Go. An overlay replaces files during the build, so that neither
//! the repository nor Go changes.

use crate::course::{Course, Lab, go_files, read_package, read_source, without_comments};
use crate::edits::{ADDED, EDITED, GO_VERSIONS};
use serde::Serialize;
use std::collections::BTreeMap;
use std::fs;
use std::io::{ErrorKind, IsTerminal};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// The package of the program, which exists only in the overlay.
const DRIVER: &str = "golab_driver";

const LEFT_OUT: &str = "\nIf `go test` finds these names, define them in a file of your own. golab \
                        leaves out _test.go files, and since 2025 the course's tester";

macro_rules! driver_files {
    ($($name:literal),*) => { &[$(($name, include_str!(concat!("../go/driver/", $name)))),*] };
}

type Files = &'static [(&'static str, &'static str)];

const COMMON_FILES: Files = driver_files!("main.go", "protocol.go", "calls.go", "disk.go");

fn files_of(lab: Lab) -> Files {
    match lab {
        Lab::Raft => driver_files!("lab_raft.go"),
        Lab::Kv => driver_files!("services.go", "lab_kv.go"),
        Lab::Controller => driver_files!("services.go", "lab_controller.go"),
        Lab::Shards => driver_files!("services.go", "lab_controller.go", "lab_shards.go"),
    }
}

/// The argument of `go build -overlay`.
#[derive(Serialize)]
struct Overlay {
    #[serde(skip)]
    folder: PathBuf,
    #[serde(skip)]
    copies: usize,
    /// The file that replaces each file. An empty path removes it.
    #[serde(rename = "Replace")]
    replacements: BTreeMap<PathBuf, PathBuf>,
}

impl Overlay {
    fn put(&mut self, file: PathBuf, source: &str) -> Result<(), String> {
        self.copies += 1;
        let copy = self.folder.join(format!("golab{}.go", self.copies));
        write(&copy, source)?;
        self.replacements.insert(file, copy);
        Ok(())
    }

    fn remove(&mut self, file: PathBuf) {
        self.replacements.insert(file, PathBuf::new());
    }

    /// Names the replaced files in a message of Go, which names their copies. A `//line` comment
    /// would do that too, but Go 1.24 then ignores the file's version of the language.
    fn with_original_names(&self, message: &str, sources: &Path) -> String {
        let mut parts = Vec::new();
        for part in message.split_inclusive('\n').flat_map(|line| line.split_inclusive(" at ")) {
            let (place, rest) = part.split_once(':').unwrap_or_default();
            let is_copy =
                |copy: &Path| copy.file_name().is_some_and(|it| Path::new(place).ends_with(it));
            parts.push(match self.replacements.iter().find(|(_, copy)| is_copy(copy)) {
                Some((file, _)) => {
                    format!("{}:{rest}", file.strip_prefix(sources).unwrap_or(file).display())
                }
                None => part.to_string(),
            });
        }
        parts.concat()
    }
}

fn write(file: &Path, text: &str) -> Result<(), String> {
    fs::write(file, text).map_err(|it| format!("cannot write {}: {it}", file.display()))
}

/// Compiles the program of a lab in the folder `scratch`, and returns its path.
pub fn compile(course: &Course, lab: Lab, scratch: &Path) -> Result<PathBuf, String> {
    let package = course.package(lab);
    let folder = scratch.join(package);
    fs::create_dir_all(&folder)
        .map_err(|it| format!("cannot create {}: {it}", folder.display()))?;
    let (program, list) = (folder.join(package), folder.join("overlay.json"));
    let mut overlay = Overlay { folder, copies: 0, replacements: BTreeMap::new() };
    change_go(course, &mut overlay)?;
    change_solution(course, lab, &mut overlay)?;
    change_labrpc(course, &mut overlay)?;
    change_persister(course, &mut overlay)?;
    add_driver(course, lab, &mut overlay)?;
    let json = serde_json::to_string(&overlay);
    write(&list, &json.map_err(|it| format!("Go can't compile in this folder: {it}"))?)?;

    if std::io::stderr().is_terminal() {
        let year = course.year;
        eprintln!("Compiling {package}, in the layout of {year}; the first time can take a minute");
    }
    let mut build = go(course);
    build.args([
        "build",
        "-tags=faketime",
        "-trimpath=false",
        "-race=false",
        "-buildvcs=false",
        "-ldflags=-s -w",
    ]);
    build.arg("-overlay").arg(list).arg("-o").arg(&program).arg(format!("./{DRIVER}"));
    let output = run(&mut build)?;
    if output.status.success() {
        return Ok(program);
    }
    let message = String::from_utf8_lossy(&output.stderr);
    Err(explain(package, &overlay.with_original_names(message.trim_end(), &course.sources)))
}

/// Adds the cause to Go's message about a failed build.
fn explain(package: &str, message: &str) -> String {
    // Go compiles the driver only if the solution has no error.
    if let Some((before, errors)) = message.split_once(&format!("{DRIVER}\n"))
        && before.lines().last().is_some_and(|it| it.starts_with("# "))
    {
        let mut text = format!(
            "golab calls {package} with the names and types of the course's skeleton; restore \
             these:"
        );
        for error in errors.lines() {
            text += "\n  ";
            text += error.split_once(": ").map_or(error, |(_place, what)| what);
        }
        return text;
    }
    let hint = if message.contains("undefined: ") { LEFT_OUT } else { "" };
    format!("{package} doesn't compile:\n{message}{hint}")
}

fn go(course: &Course) -> Command {
    let mut go = Command::new("go");
    go.current_dir(&course.sources).env("PWD", &course.sources);
    // An overlay can't change a toolchain that Go has downloaded.
    go.env("GOTOOLCHAIN", "local").env("CGO_ENABLED", "0");
    if !course.sources.ancestors().any(|it| it.join("go.mod").is_file()) {
        go.env("GO111MODULE", "off");
        if course.import_prefix.is_empty() {
            go.env("GOPATH", course.sources.parent().unwrap_or(&course.sources));
        }
    }
    go
}

fn run(go: &mut Command) -> Result<Output, String> {
    go.output().map_err(|error| match error.kind() {
        ErrorKind::NotFound => format!("`go` is not on the PATH; install {}", supported_versions()),
        _ => format!("cannot start `go`: {error}"),
    })
}

fn supported_versions() -> String {
    let (oldest, newest) = GO_VERSIONS.into_inner();
    format!("Go 1.{oldest} to 1.{newest} from https://go.dev/dl")
}

fn change_go(course: &Course, overlay: &mut Overlay) -> Result<(), String> {
    let output = run(go(course).args(["env", "GOROOT", "GOVERSION"]))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let Some((root, version)) = text.split_once('\n').filter(|_| output.status.success()) else {
        return Err(format!("`go env` failed: {}", String::from_utf8_lossy(&output.stderr).trim()));
    };
    let version = version.trim();
    let unsupported = |why: &str| format!("{version} {why}; install {}", supported_versions());
    let minor =
        version.strip_prefix("go1.").and_then(|it| it.split(|c: char| !c.is_ascii_digit()).next());
    if minor.and_then(|it| it.parse::<u32>().ok()).is_none_or(|it| it < *GO_VERSIONS.start()) {
        return Err(unsupported("is too old for golab"));
    }
    let sources = Path::new(root).join("src");
    for (file, edits) in EDITED {
        let mut source = read_source(&sources.join(file))
            .map_err(|it| unsupported(&format!("is unknown to golab ({it})")))?;
        for edit in edits {
            source = edit.apply(&source).map_err(|text| {
                unsupported(&format!("is unknown to golab (it looks for {text:?} in {file})"))
            })?;
        }
        overlay.put(sources.join(file), &source)?;
    }
    for (file, source) in ADDED {
        overlay.put(sources.join(file), source)?;
    }
    Ok(())
}

fn restore(file: &Path, what: &str) -> String {
    format!("{} has no {what}; restore the course's version of this file", file.display())
}

fn change_labrpc(course: &Course, overlay: &mut Overlay) -> Result<(), String> {
    const CALL: &str = " *ClientEnd) Call(";
    let file = course.sources.join("labrpc/labrpc.go");
    let source = read_source(&file)?;
    if !source.contains(CALL) {
        return Err(restore(&file, "method ClientEnd.Call"));
    }
    overlay.put(file, &source.replace(CALL, " *ClientEnd) golabUnusedCall("))?;
    overlay.put(course.sources.join("labrpc/golab.go"), include_str!("../go/added/labrpc.go"))
}

fn change_persister(course: &Course, overlay: &mut Overlay) -> Result<(), String> {
    let folder = course.sources.join(course.persister_package());
    let file = folder.join("persister.go");
    let source = read_source(&file)?;
    // An unexported method that this file calls may do only half of a `Save`.
    let is_whole =
        |name: &str| name.starts_with(char::is_uppercase) || !source.contains(&format!(".{name}("));
    let changed = with_first_statement(&source, "Persister", is_whole, "defer golabLook()");
    if !changed.contains("golabLook") {
        return Err(restore(&file, "methods of Persister"));
    }
    let mut name = "package raft";
    if course.year >= 2025 {
        name = "package tester";
        // The course's tester, and the files of the package raft that connect Raft to it.
        for file in go_files(&folder) {
            overlay.remove(file);
        }
        for file in ["server.go", "test.go", "proxy.go"] {
            let file = course.sources.join("raft1").join(file);
            if read_source(&file).is_ok_and(|it| it.contains("rfsrv") || it.contains("Rfproxy")) {
                overlay.remove(file);
            }
        }
        overlay.put(folder.join("golab_annotate.go"), include_str!("../go/added/annotate.go"))?;
    }
    let added = include_str!("../go/added/persister.go").replace("package persister", name);
    overlay.put(folder.join("golab.go"), &added)?;
    overlay.put(file, &changed)
}

/// Makes up for the one process in which the course runs all servers and clerks.
fn change_solution(course: &Course, lab: Lab, overlay: &mut Overlay) -> Result<(), String> {
    let controller = course.package(Lab::Controller);
    for entry in fs::read_dir(&course.sources).into_iter().flatten().flatten() {
        let (folder, package) = (entry.path(), read_package(&entry.path()));
        let skips_queries = lab == Lab::Shards && entry.file_name() == controller;
        if skips_queries {
            let added = include_str!("../go/added/controller.go");
            let name = package.split_whitespace().nth(1).unwrap_or(controller);
            let added = added.replace("package controller", &format!("package {name}"));
            overlay.put(folder.join("golab.go"), &added)?;
        }
        for file in go_files(&folder) {
            // If Go needs this file, it reports the error.
            let Ok(source) = read_source(&file) else { continue };
            let mut changed = with_early_types(&source, &package);
            if skips_queries {
                let skip = "if golabSkipsQuery() { return Config{} }";
                changed = with_first_statement(&changed, "Clerk", |name| name == "Query", skip);
            }
            if changed.trim_end() != source.trim_end() {
                overlay.put(file, &changed)?;
            }
        }
    }
    Ok(())
}

/// Registers a file's types with gob when the process starts. In the course, a restarted server
/// or a clerk can decode a type because another server has registered it.
fn with_early_types(source: &str, package: &str) -> String {
    let mut changed = source.to_string();
    for line in without_comments(source).lines().map(str::trim) {
        let Some(("gob" | "labgob", value)) = line.split_once(".Register(") else { continue };
        let Some(name) = value.trim_start_matches('&').strip_suffix("{})") else { continue };
        let is_name = name.chars().all(|it| it.is_alphanumeric() || matches!(it, '_' | '.'));
        let is_global = name.contains('.')
            || package.contains(&format!("\ntype {name} "))
            || package.contains(&format!("\n\t{name} struct"));
        // Go panics if both calls run, so one of them is unused.
        let has_both_forms =
            ["", "&"].iter().all(|it| package.contains(&format!("Register({it}{name}{{")));
        if is_name && is_global && !has_both_forms {
            changed.extend(["\nfunc init() { ", line, " }\n"]);
        }
    }
    changed
}

/// Adds a statement to the methods of a type whose names are chosen. All lines keep their numbers.
fn with_first_statement(
    source: &str,
    receiver: &str,
    is_chosen: impl Fn(&str) -> bool,
    statement: &str,
) -> String {
    let mut changed = String::new();
    for line in source.lines() {
        // A parameter can have the type `interface{}`.
        let mut ends = line.match_indices('{').map(|(at, _)| at + 1);
        if method_name(line, receiver).is_some_and(&is_chosen)
            && let Some(body) = ends.find(|at| !line[*at..].starts_with('}'))
        {
            changed.extend([&line[..body], statement, ";", &line[body..]]);
        } else {
            changed += line;
        }
        changed.push('\n');
    }
    changed
}

/// Returns the name of the method that begins in this line, if it belongs to the type `receiver`.
fn method_name<'a>(line: &'a str, receiver: &str) -> Option<&'a str> {
    let (before, after) =
        line.strip_prefix("func")?.trim_start().strip_prefix('(')?.split_once(')')?;
    let (name, _parameters) = after.split_once('(')?;
    (before.trim_end().rsplit([' ', '*']).next() == Some(receiver)).then_some(name.trim())
}

fn add_driver(course: &Course, lab: Lab, overlay: &mut Overlay) -> Result<(), String> {
    let api = if course.year >= 2025 { "raftapi" } else { "raft" };
    for (name, source) in COMMON_FILES.iter().chain(files_of(lab)) {
        let source = source
            .replace("\"6.5840/raft\"", &format!("\"6.5840/{}\"", course.package(Lab::Raft)))
            .replace("6.5840/raftapi", &format!("6.5840/{api}"))
            .replace("6.5840/persister", &format!("6.5840/{}", course.persister_package()))
            .replace("6.5840/shardctrler", &format!("6.5840/{}", course.package(Lab::Controller)))
            .replace("6.5840/", &course.import_prefix);
        overlay.put(course.sources.join(DRIVER).join(name), &source)?;
    }
    Ok(())
}
