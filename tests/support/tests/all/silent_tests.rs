//! Searches the repository for tests that never run, or that can pass without checking anything.
//!
//! It reads tokens, so it also sees tests in macros. It doesn't evaluate `cfg`, or follow calls.

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use support::deadline;

/// All files, except hidden ones, build output, and the grader's input.
static FILES: LazyLock<Vec<PathBuf>> = LazyLock::new(|| {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap();
    let mut files = Vec::new();
    let mut folders = vec![root];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
            let path = entry.path();
            let is_hidden = entry.file_name().to_string_lossy().starts_with('.');
            let is_output = path.ends_with("target") || path.join("CACHEDIR.TAG").exists();
            if is_hidden || is_output || path.ends_with("tests/submissions") {
                continue;
            }
            if path.is_dir() { folders.push(path) } else { files.push(path) }
        }
    }
    files
});

static SOURCES: LazyLock<BTreeMap<PathBuf, Source>> = LazyLock::new(|| {
    let paths = FILES.iter().filter(|path| path.extension().is_some_and(|it| it == "rs"));
    paths.map(|path| (path.clone(), Source::parse(&fs::read_to_string(path).unwrap()))).collect()
});

/// A declaration of a module that has a file of its own.
enum Module {
    /// The name, after the names of the inline modules around it.
    Named(PathBuf),
    /// The value of the attribute `path`.
    At(PathBuf),
}

#[derive(Default)]
struct Source {
    modules: Vec<Module>,
    has_tests: bool,
    has_doc_tests: bool,
    /// The lines of the tests that can leave out their checks without saying so.
    silent_tests: Vec<usize>,
}

impl Source {
    fn parse(text: &str) -> Self {
        let mut source = Self { has_doc_tests: has_doc_tests(text), ..Self::default() };
        source.visit(&Vec::from_iter(text.parse::<TokenStream>().unwrap()), Path::new(""));
        source
    }

    fn visit(&mut self, tokens: &[TokenTree], inline: &Path) {
        let mut is_test = false;
        let mut path = None;
        for (index, token) in tokens.iter().enumerate() {
            let inner = inside(token);
            match &tokens[..index] {
                [.., hash] if is(hash, "#") => match &inner[..] {
                    [.., name] if is(name, "test") => is_test = true,
                    [name, _, value] if is(name, "path") => {
                        path = Some(inline.join(value.to_string().trim_matches('"')));
                    }
                    _ => {}
                },
                [.., keyword, name] if is(keyword, "mod") => {
                    let name = inline.join(name.to_string());
                    if is(token, ";") {
                        self.modules.push(path.take().map_or(Module::Named(name), Module::At));
                    } else {
                        self.visit(&inner, &name);
                    }
                }
                // It is the entry point of another test's processes, and has no checks.
                [.., keyword, name] if is(keyword, "fn") && is(name, "child") => is_test = false,
                _ if is_test && is_block(token) => {
                    is_test = false;
                    self.has_tests = true;
                    if returns_silently(&inner) || is_one_if(&inner) {
                        self.silent_tests.push(token.span().start().line);
                    }
                }
                _ => self.visit(&inner, inline),
            }
        }
    }
}

fn is(token: &TokenTree, text: &str) -> bool {
    match token {
        TokenTree::Ident(name) => name == text,
        TokenTree::Punct(sign) => text.starts_with(sign.as_char()),
        _ => false,
    }
}

fn is_block(token: &TokenTree) -> bool {
    matches!(token, TokenTree::Group(group) if group.delimiter() == Delimiter::Brace)
}

fn inside(token: &TokenTree) -> Vec<TokenTree> {
    match token {
        TokenTree::Group(group) => Vec::from_iter(group.stream()),
        _ => Vec::new(),
    }
}

/// Returns whether code has a `return` that neither skips nor fails. Ignores closures and inner
/// functions.
fn returns_silently(tokens: &[TokenTree]) -> bool {
    let mut is_in_closure = false;
    let mut is_in_signature = false;
    for (index, token) in tokens.iter().enumerate() {
        let starts_value =
            index == 0 || ["=", ",", "move"].iter().any(|it| is(&tokens[index - 1], it));
        is_in_closure |= starts_value && is(token, "|");
        is_in_signature |= is(token, "fn");
        if is(token, ";") {
            is_in_closure = false;
            is_in_signature = false;
        } else if is_in_signature {
            is_in_signature = !is_block(token);
        } else if !is_in_closure {
            let is_silent = is(token, "return") && !skips_or_fails(&tokens[index + 1..]);
            if is_silent || returns_silently(&inside(token)) {
                return true;
            }
        }
    }
    false
}

fn skips_or_fails(value: &[TokenTree]) -> bool {
    let name = value.iter().find(|it| !is(it, "support") && !is(it, ":"));
    name.is_some_and(|it| is(it, "skip") || is(it, "Err"))
}

/// Returns whether a function's body is one `if` without `else`.
fn is_one_if(body: &[TokenTree]) -> bool {
    matches!(body, [first, condition @ .., _] if is(first, "if") && !condition.iter().any(is_block))
}

fn has_doc_tests(text: &str) -> bool {
    let lines = text.lines().map(str::trim);
    let docs = lines.filter_map(|line| line.strip_prefix("///").or(line.strip_prefix("//!")));
    let mut openings = docs.filter_map(|line| line.trim().strip_prefix("```")).step_by(2);
    let rust = ["", "rust", "no_run", "should_panic", "compile_fail"];
    openings.any(|tags| tags.split(',').any(|tag| rust.contains(&tag)))
}

/// Returns the targets of all workspaces, as Cargo describes them.
fn targets() -> Vec<Value> {
    let mut targets = Vec::new();
    for lock in FILES.iter().filter(|path| path.ends_with("Cargo.lock")) {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args(["metadata", "--no-deps", "--offline", "--format-version=1"]);
        let output = deadline::output(cargo.current_dir(lock.parent().unwrap()));
        assert!(output.status.success(), "{output:?}");
        let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
        for package in metadata["packages"].as_array().unwrap() {
            targets.extend_from_slice(package["targets"].as_array().unwrap());
        }
    }
    targets
}

/// Returns the files in the module trees of the targets that have this setting turned on.
fn files_with(setting: &str, targets: &[Value]) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    // `.ci/run` asks for these by their name.
    let is_slow =
        |target: &Value| setting == "test" && (target["name"] == "slow" || target["name"] == "go");
    for target in targets.iter().filter(|target| target[setting] == true || is_slow(target)) {
        let root = Path::new(target["src_path"].as_str().unwrap());
        add_tree(root, root.parent().unwrap(), &mut files);
    }
    files
}

/// Adds a file if it exists, and its modules, whose files are in `folder`.
fn add_tree(file: &Path, folder: &Path, files: &mut BTreeSet<PathBuf>) {
    let Ok(canonical) = file.canonicalize() else { return };
    let Some(source) = SOURCES.get(&canonical) else { return };
    files.insert(canonical);
    for module in &source.modules {
        match module {
            Module::Named(name) => {
                let folder = folder.join(name);
                add_tree(&folder.with_extension("rs"), &folder, files);
                add_tree(&folder.join("mod.rs"), &folder, files);
            }
            Module::At(path) => {
                let file = file.with_file_name(path);
                add_tree(&file, file.parent().unwrap(), files);
            }
        }
    }
}

#[test]
fn each_test_is_in_a_target_that_runs_it() {
    let targets = targets();
    let tested = files_with("test", &targets);
    let doc_tested = files_with("doctest", &targets);
    assert!(tested.iter().any(|path| path.ends_with(file!()) && SOURCES[path].has_tests));
    let mut hidden = Vec::new();
    for (path, source) in &*SOURCES {
        if source.has_tests && !tested.contains(path) {
            hidden.push(format!("the tests in {}", path.display()));
        }
        if source.has_doc_tests && !doc_tested.contains(path) {
            hidden.push(format!("the doc tests in {}", path.display()));
        }
    }
    assert!(
        hidden.is_empty(),
        "these never run. Declare the module, or turn on `test` or `doctest` for its target:\n{}",
        hidden.join("\n")
    );
}

#[test]
fn no_test_ends_early_in_silence() {
    let mut places = Vec::new();
    for (path, source) in &*SOURCES {
        places.extend(source.silent_tests.iter().map(|line| format!("{}:{line}", path.display())));
    }
    assert!(
        places.is_empty(),
        "these tests can pass without their checks. Use `return skip(why)` or `or_skip!`:\n{}",
        places.join("\n")
    );
}

#[test]
fn silent_ends_are_recognised() {
    for (body, is_silent) in [
        ("let Some(a) = b() else { return }; check(a);", true),
        ("if a || b { return other(); } check();", true),
        ("let f = |a| a; fn g() {} if a { return Ok(()); } check()", true),
        ("if let Some(a) = b() { check(a); }", true),
        ("if a { return support::skip(why); } check();", false),
        ("if a { check(); } else { skip(why); }", false),
        ("run(1, |a, b| { return a; }); fn g() { return; } check(\"return\");", false),
    ] {
        let source = Source::parse(&format!("mod tests {{ #[test] fn it() {{ {body} }} }}"));
        assert_eq!(!source.silent_tests.is_empty(), is_silent, "{body}");
    }
}

#[test]
fn doc_tests_are_recognised() {
    assert!(has_doc_tests("/// ```\n/// a();\n/// ```"));
    assert!(!has_doc_tests("//! ```text\n//! a\n//! ```"));
}
