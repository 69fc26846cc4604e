//! Compiles the tests of a package, with the edits that their tester needs in simulated time. No
//! edit adds a line.

use super::arguments::Arguments;
use crate::course::{Course, Lab, files_in, is_tester};
use crate::edits::Edit::{self, Replace, ReplaceAll};
use crate::edits::apply;
use crate::overlay::Overlay;
use crate::syntax::{File, Method};
use crate::toolchain::run_until;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// A call that the tester must make first in a method. `go/added/tests.go` explains each.
struct Hook {
    /// What the file's path ends with.
    files: &'static [&'static str],
    receivers: &'static [&'static str],
    names: &'static [&'static str],
    call: &'static str,
}

const NETWORK: &[&str] = &["labrpc/labrpc.go"];

const HOOKS: [Hook; 5] = [
    Hook { files: NETWORK, receivers: &["Network"], names: &["processReq"], call: "GolabRequest" },
    Hook { files: NETWORK, receivers: &["Network"], names: &["DeleteServer"], call: "GolabCrash" },
    Hook { files: NETWORK, receivers: &["Network"], names: &["MakeEnd"], call: "GolabRestart" },
    Hook {
        files: &["kvraft/config.go", "kvsrv/config.go", "tester1/config.go"],
        receivers: &["config", "Config"],
        names: &["op", "Op", "OpInc"],
        call: "GolabOperation",
    },
    Hook {
        files: &["models/kv.go", "models1/kv.go"],
        receivers: &[""],
        names: &["Step"],
        call: "GolabCheck",
    },
];

/// The edits with which the daemons of 2026 run in the tester's process.
const DAEMONS: [(&str, &[Edit]); 5] = [
    (
        "tester1/daemonclnt.go",
        &[
            Replace("\"os/exec\"", ""),
            Replace("*exec.Cmd", "*golabCmd"),
            Replace("exec.Command(", "golabCommand("),
        ],
    ),
    (
        "tester1/daemonsrv.go",
        &[
            Replace("\"flag\"", ""),
            Replace("\tflag.Parse()", "\tgolabParseFlags()"),
            ReplaceAll("os.Args", "GolabArgs()"),
            Replace("\trpcc = ", "\tgolabOwn().rpcc = "),
            Replace("mep.Kill()", "_, _ = mep, golabOwn().Process.Kill()"),
        ],
    ),
    ("tester1/annotator.go", &[ReplaceAll(" rpcc.RPCMarshall(", " golabOwn().rpcc.RPCMarshall(")]),
    ("tester1/sockrpc/rpcclnt.go", &[Replace("net.Dial(", "golabDial(")]),
    ("tester1/sockrpc/rpcsrv.go", &[Replace("net.Listen(", "golabListen(")]),
];

/// The changed and the added files, by their paths in the sources.
type Changes = BTreeMap<PathBuf, String>;

/// Returns the program with a package's tests.
pub(super) fn compile(
    course: &Course,
    package: &str,
    arguments: &Arguments,
    scratch: &Path,
    is_ended: &dyn Fn() -> bool,
) -> Result<PathBuf, String> {
    let mut overlay = Overlay::new(course, scratch)?;
    let mut changes = Changes::new();
    let used = used_files(course, package);
    // Go reports a syntax error better than a missing edit does.
    if used.values().all(|it| it.error.is_none()) {
        add_hooks(&used, &mut changes)?;
        mend_race_of_tester(&used, &mut changes);
        // The tests of memory would remove two million files that have never existed.
        if let Some(source) = changes.get_mut(Path::new("kvsrv/config.go")) {
            *source = source.replace("os.Remove(v)", "_ = os.Remove");
        }
        if used.contains_key(Path::new(DAEMONS[0].0)) {
            link_daemons(course, package, &used, &mut changes)?;
        }
        // The hints have no locks, because those would hide data races.
        if package == course.package(Lab::Raft) && !arguments.race {
            add_hints(package, &used, &mut changes);
        }
    }
    for (path, source) in changes {
        overlay.put(course.sources.join(path), &source)?;
    }
    let race = if arguments.race { "-race" } else { "-race=false" };
    let words = ["test", "-c", "-vet=off", race];
    let built = overlay.build(package, &words, package, |go| run_until(go, is_ended))?;
    built.map_err(|message| {
        if message.starts_with("# runtime/cgo") {
            return format!("-race needs a C compiler; install gcc, or set CC:\n{message}");
        }
        format!("{package} doesn't compile:\n{message}")
    })
}

/// Returns the files of a package with its tests, and of all packages that they import.
fn used_files<'a>(course: &'a Course, package: &str) -> BTreeMap<&'a Path, &'a File> {
    let is_in = |path: &Path, package: &str| path.parent() == Some(Path::new(package));
    let mut unread: Vec<_> = course.tests.iter().filter(|it| is_in(it.0, package)).collect();
    unread.extend(course.files.iter().filter(|it| is_in(it.0, package)));
    let (mut used, mut imported) = (BTreeMap::new(), BTreeSet::new());
    while let Some((path, file)) = unread.pop() {
        used.insert(path.as_path(), file);
        for import in file.imports.iter().filter_map(|it| it.strip_prefix(&course.import_prefix)) {
            if imported.insert(import) {
                unread.extend(course.files.iter().filter(|it| is_in(it.0, import)));
            }
        }
    }
    used
}

fn does_not_fit(path: &Path, what: &str) -> String {
    format!(
        "golab must change {what} in {}, and doesn't find that. If you have edited this file, \
         restore the course's version. golab knows the testers of 2020 to 2026",
        path.display()
    )
}

fn add_hooks(used: &BTreeMap<&Path, &File>, changes: &mut Changes) -> Result<(), String> {
    for (path, file) in used {
        let mut calls = Vec::new();
        for hook in HOOKS.iter().filter(|it| it.files.iter().any(|file| path.ends_with(file))) {
            let fits = |it: &&Method| {
                hook.receivers.contains(&it.receiver.as_str()) && hook.names.contains(&&*it.name)
            };
            let Some(method) = file.methods.iter().find(fits) else {
                return Err(does_not_fit(path, &format!("`{}`", hook.names.join("` or `"))));
            };
            calls.push((method.body_at, hook.call));
        }
        if !calls.is_empty() {
            let mut changed = File::clone(file);
            changed.call_runtime(calls.into_iter());
            changes.insert(path.into(), changed.source);
        }
    }
    Ok(())
}

/// The counter that the tests of `rsm` replicate has a lock, which its `Restore` forgets.
fn mend_race_of_tester(used: &BTreeMap<&Path, &File>, changes: &mut Changes) {
    let path = Path::new("kvraft1/rsm/server.go");
    let Some(file) = used.get(path) else { return };
    let is_unlocked = |it: &Method| {
        let body = file.source[it.body_at..].split("\n}").next().unwrap_or_default();
        it.name == "Restore" && body.contains("rs.counter") && !body.contains("Lock()")
    };
    let source = file.with_first_statement(is_unlocked, "rs.mu.Lock(); defer rs.mu.Unlock()");
    changes.insert(path.into(), source);
}

/// Adds a copy of each daemon that the tests name, as an external test file.
fn link_daemons(
    course: &Course,
    package: &str,
    used: &BTreeMap<&Path, &File>,
    changes: &mut Changes,
) -> Result<(), String> {
    for (path, edits) in DAEMONS {
        let source = used.get(Path::new(path)).map_or("", |it| &it.source);
        changes.insert(path.into(), edited(Path::new(path), source, edits)?);
    }
    for (path, source) in [
        ("tester1/golab.go", include_str!("../../go/tester/daemons.go")),
        ("tester1/sockrpc/golab.go", include_str!("../../go/tester/sockets.go")),
    ] {
        changes.insert(path.into(), source.replace("6.5840/", &course.import_prefix));
    }
    let own = files_in(&course.files, package).first().map_or("", |it| &it.package);
    for (number, (path, file)) in course.files.iter().enumerate() {
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        let is_daemon = path.starts_with("main") && file.calls.contains("InitDaemon");
        if !is_daemon || !used.values().any(|it| it.strings.contains(&*name)) {
            continue;
        }
        let edits = [
            ReplaceAll("os.Args", "tester.GolabArgs()"),
            Replace("package main", "package golabPackage"),
            Replace("func main()", "func golabMain()"),
        ];
        let main = format!("golabMain{number}");
        let source = edited(path, &file.source, &edits)?.replace("golabMain", &main);
        let source = source.replace("golabPackage", &format!("{own}_test"));
        // Go refuses an import that isn't used.
        let source = format!(
            "{source}\nfunc init() {{ _, tester.GolabDaemons[{name:?}] = os.Args, {main} }}\n"
        );
        changes.insert(Path::new(package).join(format!("golab_{name}_test.go")), source);
    }
    Ok(())
}

fn edited(path: &Path, source: &str, edits: &[Edit]) -> Result<String, String> {
    apply(edits, source).map_err(|it| does_not_fit(path, &format!("`{}`", it.trim())))
}

/// Shows `go/tester/hints.go` the results of `Start`, and what the tester reads from `applyCh`. A
/// package in which that isn't possible gets no hints.
fn add_hints(package: &str, used: &BTreeMap<&Path, &File>, changes: &mut Changes) {
    const READ: &str = "for m := range applyCh {";
    // Build tags may leave several files with a `Start`.
    let (mut readers, mut starts, mut name) = (Changes::new(), Changes::new(), "");
    for (path, file) in used.iter().filter(|it| it.0.parent() == Some(Path::new(package))) {
        let is_start = |it: &&Method| it.receiver == "Raft" && it.name == "Start";
        if is_tester(path) && file.source.contains(READ) {
            let source = file.source.replace(READ, &format!("{READ} golabApply(m);"));
            readers.insert(path.into(), source);
            name = &file.package;
        } else if let Some(method) = file.methods.iter().find(is_start) {
            let mut source = file.source.clone();
            source.insert_str(method.name_at, "golab");
            starts.insert(path.into(), source);
        }
    }
    if !readers.is_empty() && !starts.is_empty() && !name.ends_with("_test") {
        let hints = include_str!("../../go/tester/hints.go");
        let hints = hints.replace("package solution", &format!("package {name}"));
        changes.insert(Path::new(package).join("golab.go"), hints);
        changes.extend(readers.into_iter().chain(starts));
    }
}
