//! Checks that packages keep their inner layers, and that import circles and central types don't
//! grow. `packages.rs` checks the layers between packages.
//!
//! An *import* is a path that begins with `crate`, `super`, `self` or a child module, in a `use` or
//! inline. A `mod` line, a comment and a method call don't count. The sources must be formatted.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The packages whose `lib.rs` has a table of their layers.
const LAYERED: [&str; 2] = ["kvraft/replicated/host", "kvraft/server/redis"];

/// How many files of a package may all reach each other through imports.
const MAX_CIRCLE: usize = 10;

/// The packages with larger circles, each with its limit. Lower these when you can.
const LARGE_CIRCLES: &[(&str, usize)] = &[
    ("labrpc", 22),
    ("labrpc/runtime", 56),
    ("kvraft/replicated/engine", 37),
    ("kvraft/server/store", 37),
    ("kvraft/replicated", 13),
    ("kvraft/server", 13),
    ("tests/linearizability", 14),
    ("tests/harness", 33),
    ("tests/scenarios", 27),
    ("tests/grader", 27),
];

/// The file of each watched type, the start of its definition, and its most items or fields.
const MAX_MEMBERS: &[(&str, &str, usize)] = &[
    ("kvraft/src/rsm/service.rs", "pub trait Service:", 17),
    ("kvraft/replicated/engine/src/hosted.rs", "pub trait Hosted:", 44),
    ("kvraft/replicated/engine/src/server.rs", "pub struct Server<", 27),
    ("kvraft/server/redis/src/connection.rs", "pub struct Connection ", 24),
    ("raft/src/consensus.rs", "pub trait Consensus", 15),
    ("raft/src/beyond/extensions.rs", "pub trait Extensions", 14),
    // The traits between a socket and the gateway.
    ("labrpc/runtime/src/clients/frontend.rs", "pub trait Frontend", 21),
    ("labrpc/runtime/src/clients/extension.rs", "pub trait AdmissionControl", 9),
    ("labrpc/runtime/src/clients/extension.rs", "pub trait Stalls", 8),
    ("labrpc/runtime/src/clients/extension.rs", "pub trait Membership", 2),
    ("kvraft/replicated/host/src/protocol.rs", "pub trait Protocol", 20),
    ("kvraft/replicated/host/src/protocol.rs", "pub struct Hooks", 9),
    ("kvraft/replicated/host/src/dispatch.rs", "pub trait Dispatch", 18),
    ("kvraft/replicated/host/src/metrics.rs", "pub trait Metrics", 4),
    ("kvraft/replicated/host/src/links.rs", "pub trait Links", 6),
];

/// The names in a path, from the root of the package. That of `lib.rs` is empty.
type Module = Vec<String>;

/// The files that each file imports.
type Imports = BTreeMap<Module, BTreeSet<Module>>;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|it| panic!("can't read {}: {it}", path.display()))
}

fn read_sources(folder: &Path, parent: &[String], sources: &mut BTreeMap<Module, String>) {
    for entry in fs::read_dir(folder).expect("the folder exists") {
        let path = entry.expect("the folder can be read").path();
        let name = path.file_stem().expect("it has a name").to_string_lossy().into_owned();
        let is_root = name == "lib"
            || (name == "main" && parent.is_empty() && !folder.join("lib.rs").exists());
        let module = if is_root {
            Vec::new()
        } else if name == "mod" {
            parent.to_vec()
        } else {
            [parent, &[name]].concat()
        };
        if path.is_dir() {
            read_sources(&path, &module, sources);
        } else if path.extension().is_some_and(|it| it == "rs") {
            sources.insert(module, read(&path));
        }
    }
}

fn is_in_name(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

/// Takes a path, or a tree such as `a::{b, c::d}`, off the text. Adds each path in it to `paths`.
fn take_tree(text: &mut &str, prefix: &[String], paths: &mut Vec<Module>) {
    if text.starts_with('{') {
        while let Some(rest) = text.strip_prefix(['{', ',']) {
            *text = rest.trim_start();
            if !text.starts_with('}') {
                take_tree(text, prefix, paths);
            }
            *text = text.trim_start_matches(|it| it != ',' && it != '}');
        }
        *text = text.strip_prefix('}').expect("the braces match");
        return;
    }
    let (name, rest) = text.split_at(text.find(|it| !is_in_name(it)).unwrap_or(text.len()));
    let path = [prefix, &[name.into()]].concat();
    if let Some(rest) = rest.strip_prefix("::") {
        *text = rest;
        take_tree(text, &path, paths);
    } else {
        *text = rest;
        paths.push(path);
    }
}

/// Returns the paths of two or more names in a source, relative to its file.
fn paths_in(source: &str) -> Vec<Module> {
    let mut code = String::new();
    let mut is_in_inner_module = false;
    for line in source.lines().filter(|line| !line.trim_start().starts_with("//")) {
        if line.starts_with("mod ") || line.starts_with("pub mod ") || line == "}" {
            is_in_inner_module = line.ends_with('{');
        }
        if is_in_inner_module {
            code += &line.replacen("super::", "self::", 1);
        } else {
            code += line;
        }
        code.push('\n');
    }
    let (mut text, mut paths) = (code.as_str(), Vec::new());
    while let Some(start) = text.find(is_in_name) {
        text = &text[start..];
        take_tree(&mut text, &[], &mut paths);
    }
    paths.retain(|path| path.len() > 1);
    paths
}

/// Returns the file that a path in `file` leads to. For another package, that is `file` itself.
fn resolve(file: &[String], path: Module, sources: &BTreeMap<Module, String>) -> Module {
    let mut target = file.to_vec();
    for name in path {
        match name.as_str() {
            "crate" => target.clear(),
            "super" => _ = target.pop(),
            "self" => {}
            _ => target.push(name),
        }
    }
    while !sources.contains_key(&target) {
        target.pop().expect("the package has a root");
    }
    target
}

fn imports(package: &str) -> Imports {
    let mut sources = BTreeMap::new();
    read_sources(&root().join(package).join("src"), &[], &mut sources);
    let mut imports = Imports::new();
    for (file, source) in &sources {
        let targets = paths_in(source).into_iter().map(|path| resolve(file, path, &sources));
        imports.insert(file.clone(), targets.collect());
    }
    imports
}

fn reachable<'a>(start: &'a Module, imports: &'a Imports) -> BTreeSet<&'a Module> {
    let (mut found, mut next) = (BTreeSet::new(), vec![start]);
    while let Some(file) = next.pop() {
        if found.insert(file) {
            next.extend(&imports[file]);
        }
    }
    found
}

/// Returns the modules in the table of `lib.rs`, from the top down.
fn layers(package: &str) -> Vec<String> {
    let text = read(&root().join(package).join("src/lib.rs"));
    let table = text.lines().skip_while(|line| !line.starts_with("//! | module |"));
    let cells = table.map_while(|row| row.split('|').nth(1));
    cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).map(String::from).collect()
}

/// Counts the items of a trait, or the fields of a struct.
fn count_members(source: &str, start: &str) -> usize {
    let definition = source.lines().skip_while(|line| !line.starts_with(start));
    let body = definition.skip_while(|line| !line.ends_with('{')).take_while(|line| *line != "}");
    let lines = body.filter_map(|line| line.strip_prefix("    "));
    lines.filter(|line| line.starts_with(is_in_name) && *line != "where").count()
}

#[test]
fn modules_import_only_lower_layers() {
    for package in LAYERED {
        check_layers(package);
    }
}

fn check_layers(package: &str) {
    let layers = layers(package);
    // `lib.rs` has `None`, which is above all layers. So its re-exports can't hide an import.
    let depth = |file: &Module| layers.iter().position(|name| Some(name) == file.first());
    let mut problems = Vec::new();
    for (file, targets) in &imports(package) {
        let name = file.join("::");
        if file.len() == 1 && depth(file).is_none() {
            problems.push(format!("{name} is missing in the table"));
        }
        for target in targets.iter().filter(|target| depth(target) < depth(file)) {
            problems.push(format!("{name} imports crate::{}", target.join("::")));
        }
    }
    assert!(
        problems.is_empty(),
        "the layers in {package}/src/lib.rs are broken: {problems:#?}\n\
         Move the imported item down, or let the higher module pass it in."
    );
}

fn largest_circle(package: &str) -> Vec<String> {
    let imports = imports(package);
    let reach: BTreeMap<_, _> = imports.keys().map(|it| (it, reachable(it, &imports))).collect();
    let circles = reach.iter().map(|(file, targets)| {
        let circle = targets.iter().filter(|target| reach[*target].contains(file));
        circle.map(|it| it.join("::")).collect::<Vec<_>>()
    });
    circles.max_by_key(Vec::len).expect("the package has files")
}

/// Returns the folders of the workspace's packages that have sources.
fn packages() -> Vec<String> {
    let manifest = read(&root().join("Cargo.toml"));
    let members = manifest.lines().skip_while(|line| *line != "members = [").skip(1);
    let folders = members.map_while(|line| line.split('"').nth(1));
    folders.filter(|it| root().join(it).join("src").exists()).map(String::from).collect()
}

#[test]
fn import_circles_do_not_grow() {
    let (packages, mut problems) = (packages(), Vec::new());
    assert!(LARGE_CIRCLES.iter().all(|(name, _)| packages.iter().any(|it| it == name)));
    for package in packages {
        let exception = LARGE_CIRCLES.iter().find(|(name, _)| *name == package);
        let limit = exception.map_or(MAX_CIRCLE, |(_, limit)| *limit);
        let circle = largest_circle(&package);
        if circle.len() > limit {
            let (count, files) = (circle.len(), circle.join(" "));
            problems.push(format!("{package}: {count} files, and the limit is {limit}: {files}"));
        }
    }
    assert!(
        problems.is_empty(),
        "too many files import each other: {problems:#?}\n\
         Move what they share into a file that imports none of them."
    );
}

#[test]
fn central_types_do_not_grow() {
    let mut problems = Vec::new();
    for &(file, start, limit) in MAX_MEMBERS {
        let count = count_members(&read(&root().join(file)), start);
        assert!(count > 0, "{file} lacks `{start}`: update MAX_MEMBERS");
        if count > limit {
            problems.push(format!("`{start}` has {count} members, and the limit is {limit}"));
        }
    }
    assert!(
        problems.is_empty(),
        "{problems:#?}\nGive the new state or hook to the part that owns its feature."
    );
}

#[test]
fn finds_paths_in_trees_and_in_code() {
    let source = "mod a;\n// crate::b\nuse crate::{\n    c::{self, D as E},\n    f,\n};\n\
                  mod tests {\n    use super::G;\n}\nfn h() { super::i::j(); }";
    let paths: Vec<_> = paths_in(source).iter().map(|path| path.join("::")).collect();
    assert_eq!(paths, ["crate::c::self", "crate::c::D", "crate::f", "self::G", "super::i::j"]);
}
