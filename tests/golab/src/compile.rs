//! Compiles a lab with the driver that connects it to the simulator.

use crate::course::{Course, Lab, files_in, is_tester};
use crate::edits::Edit;
use crate::overlay::Overlay;
use crate::results::wait_for_signal;
use crate::syntax::{File, Method, Type, go_files, read_source};
use crate::toolchain::run;
use std::fmt::Write;
use std::path::{Path, PathBuf};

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

/// Compiles the program of a lab in the folder `scratch`, and returns its path.
pub(crate) fn compile(course: &Course, lab: Lab, scratch: &Path) -> Result<PathBuf, String> {
    let package = course.package(lab);
    let mut overlay = Overlay::new(course, scratch)?;
    change_solution(course, lab, &mut overlay)?;
    change_labrpc(course, &mut overlay)?;
    change_persister(course, &mut overlay)?;
    change_generators(&mut overlay)?;
    add_driver(course, lab, &mut overlay)?;
    let built = overlay.build(package, &["build", "-race=false"], DRIVER, run)?;
    built.map_err(|message| explain(course, package, &message))
}

/// Adds the cause to Go's message about a failed build.
fn explain(course: &Course, package: &str, message: &str) -> String {
    if message.is_empty() || message.contains("signal: ") {
        wait_for_signal();
    }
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
    let persister = course.persister_package();
    let mut errors = message.lines().filter(|it| it.contains(".go:")).peekable();
    let is_in_added = |error: &str| error.starts_with(&format!("{persister}/golab.go:"));
    if errors.peek().is_some() && errors.all(is_in_added) {
        let file = course.sources.join(persister).join("persister.go");
        return restore(&file, "MakePersister(), or no []byte for its state and its snapshot");
    }
    let is_left_out = |name: &str| {
        let testers =
            course.files.iter().filter(|(path, _)| course.year >= 2025 && is_tester(path));
        course.tests.iter().chain(testers).any(|(_, file)| file.names.contains(name))
    };
    let undefined = message.lines().filter_map(|it| Some(it.split_once("undefined: ")?.1));
    let mut names = undefined.filter_map(|it| it.split(' ').next()?.rsplit('.').next());
    let hint = if names.any(is_left_out) { LEFT_OUT } else { "" };
    format!("{package} doesn't compile:\n{message}{hint}")
}

fn restore(file: &Path, what: &str) -> String {
    format!("{} has no {what}; restore the course's version of this file", file.display())
}

/// Returns the path and the syntax of a file that the course provides.
fn provided<'a>(course: &'a Course, name: &str) -> Result<(PathBuf, &'a File), String> {
    let path = course.sources.join(name);
    match course.files.get(Path::new(name)) {
        Some(File { error: Some(error), .. }) => Err(error.clone()),
        Some(file) => Ok((path, file)),
        None => Err(format!("cannot read {}; restore the course's file", path.display())),
    }
}

fn change_labrpc(course: &Course, overlay: &mut Overlay<'_>) -> Result<(), String> {
    let (path, file) = provided(course, "labrpc/labrpc.go")?;
    let call = file.methods.iter().find(|it| it.receiver == "ClientEnd" && it.name == "Call");
    let call = call.ok_or_else(|| restore(&path, "method ClientEnd.Call"))?;
    let mut changed = file.source.clone();
    changed.insert_str(call.name_at, "golabUnused");
    overlay.put(path, &changed)?;
    overlay.put(course.sources.join("labrpc/golab.go"), include_str!("../go/added/labrpc.go"))
}

fn change_persister(course: &Course, overlay: &mut Overlay<'_>) -> Result<(), String> {
    let folder = course.sources.join(course.persister_package());
    let (path, file) = provided(course, &format!("{}/persister.go", course.persister_package()))?;
    // An unexported method that this file calls may do only half of a `Save`.
    let is_whole =
        |it: &Method| it.name.starts_with(char::is_uppercase) || !file.calls.contains(&it.name);
    let changed = file
        .with_first_statement(|it| it.receiver == "Persister" && is_whole(it), "defer golabLook()");
    if changed == file.source {
        return Err(restore(&path, "methods of Persister"));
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
    let mut added = include_str!("../go/added/persister.go").replace("package persister", name);
    for (placeholder, usual, reader) in [
        ("stateField", "raftstate", "ReadRaftState"),
        ("snapshotField", "snapshot", "ReadSnapshot"),
    ] {
        let field = field_read_by(file, reader, usual);
        let field = field.ok_or_else(|| restore(&path, &format!("field `{usual}`")))?;
        added = added.replace(placeholder, field);
    }
    overlay.put(folder.join("golab.go"), &added)?;
    overlay.put(path, &changed)
}

/// Returns the field of the `Persister` that a method reads, which a student may have renamed.
fn field_read_by<'a>(file: &'a File, method: &str, usual: &'a str) -> Option<&'a str> {
    let words: Vec<&str> = file.source.split_whitespace().collect();
    let is_field = |name: &&str| words.windows(2).any(|it| it == [*name, "[]byte"]);
    let method = file.methods.iter().find(|it| it.receiver == "Persister" && it.name == method);
    let body = method.and_then(|it| file.source[it.body_at..].split("\nfunc").next());
    let selected = body.unwrap_or_default().split('.').skip(1);
    let mut names =
        selected.filter_map(|it| it.split(|it: char| !it.is_alphanumeric() && it != '_').next());
    names.find(is_field).or(file.names.contains(usual).then_some(usual))
}

/// Gives each process its own seed for a global generator.
fn change_generators(overlay: &mut Overlay<'_>) -> Result<(), String> {
    let edit = Edit::Append("func NewSource(seed int64) Source {", " seed = golabSeed(seed);");
    let added = ("math/rand/golab.go", include_str!("../go/added/sources.go"));
    overlay.change_library(&[("math/rand/rand.go", &[edit])], &[added])
}

/// Makes up for the one process in which the course runs all servers and clerks.
fn change_solution(course: &Course, lab: Lab, overlay: &mut Overlay<'_>) -> Result<(), String> {
    let controller = course.package(Lab::Controller);
    for (path, file) in course.files.iter().filter(|(_, it)| it.error.is_none()) {
        let folder = path.parent().unwrap_or(path);
        let mut changed = file.source.clone();
        let is_query = |it: &Method| it.receiver == "Clerk" && it.name == "Query";
        if lab == Lab::Shards && folder == Path::new(controller) {
            let added = include_str!("../go/added/controller.go");
            let added = added.replace("package controller", &format!("package {}", file.package));
            overlay.put(course.sources.join(folder).join("golab.go"), &added)?;
            changed =
                file.with_first_statement(is_query, "if golabSkipsQuery() { return Config{} }");
        }
        changed += &early_types(file, &files_in(&course.files, folder));
        if changed != file.source {
            overlay.put(course.sources.join(path), &changed)?;
        }
    }
    Ok(())
}

/// Returns code that registers a file's types with gob when the process starts. In the course, a
/// restarted server or a clerk can decode a type because another server has registered it.
fn early_types(file: &File, package: &[&File]) -> String {
    let mut code = String::new();
    for Type { codec, name, is_pointer } in &file.registered {
        // Go panics if both calls run, so one of them is unused.
        let mut all = package.iter().flat_map(|it| &it.registered);
        let has_both_forms = all.any(|it| it.name == *name && it.is_pointer != *is_pointer);
        if !has_both_forms {
            let value = if *is_pointer { "new" } else { "*new" };
            let _ = write!(code, "\nfunc init() {{ {codec}.Register({value}({name})) }}\n");
        }
    }
    code
}

fn add_driver(course: &Course, lab: Lab, overlay: &mut Overlay<'_>) -> Result<(), String> {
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
