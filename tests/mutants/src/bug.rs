//! Reads the files of planted bugs. Each has a header and a patch; `tests/mutants/README.md`
//! describes the format.

use crate::AnyError;
use crate::run::Subject;
use scenarios::catalogue::nearest;
use scenarios::fuzz;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

const ENGINE: &str = "kvraft/replicated/engine/";
const STORE: &str = "kvraft/server/store/";

/// A known bug that this program plants in a copy of the workspace.
#[derive(Clone, Debug)]
pub(crate) struct Bug {
    /// The name of the bug's folder, which usually is the package that the patch changes.
    pub package: String,
    /// The name of the bug's file, without `.patch`.
    pub id: String,
    /// The path of the bug's file.
    pub path: PathBuf,
    /// What the code does with the bug.
    pub title: String,
    /// The rule that the bug breaks.
    pub breaks: String,
    /// The properties that the bug can violate. At least one of them is expected to fail. If the bug
    /// [needs tests](Bug::needs_tests), these are tests.
    pub expects: Vec<String>,
    /// The scenarios that run before all others, because they are known to catch the bug.
    pub scenarios: Vec<Subject>,
    /// The tests that run if the scenarios in `scenarios` miss the bug.
    pub tests: Vec<DirectedTest>,
    /// Why no test can tell the bug from the original code. `None` if a test can.
    pub equivalent: Option<String>,
    /// Whether the bug affects only reads by `ReadIndex`, which lab 2 doesn't use.
    pub only_reads: bool,
    /// Whether the bug is in code that only a store with groups runs.
    pub only_groups: bool,
    /// The files that the patch changes.
    pub files: Vec<String>,
    /// The only system whose random cases reach the bug, if its file names one.
    pub fuzz: Option<fuzz::Subject>,
}

/// A `#[test]` that is known to catch a bug.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DirectedTest {
    /// The package that contains the test.
    pub package: String,
    /// The test program, such as `all` for `raft/tests/all/main.rs`, or `lib` for unit tests.
    pub target: String,
    /// The function with its modules, such as `scripts::figure_7_a`.
    pub name: String,
}

/// The root of the workspace that this program was built from.
pub(crate) fn workspace() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .expect("the package is in tests/mutants")
}

/// Reads all bugs, ordered by package and name.
pub(crate) fn read_all() -> Result<Vec<Bug>, AnyError> {
    let mut bugs = Vec::new();
    for package in fs::read_dir(workspace().join("tests/mutants/bugs"))? {
        for file in fs::read_dir(package?.path())? {
            let path = file?.path();
            let bug = fs::read_to_string(&path).map_err(AnyError::from);
            let bug = bug.and_then(|text| Ok(Bug::parse(&path, &text)?));
            bugs.push(bug.map_err(|error| format!("{}: {error}", path.display()))?);
        }
    }
    bugs.sort_by_key(|bug| (level(&bug.package), bug.package.clone(), bug.id.clone()));
    Ok(bugs)
}

/// Returns the layer of a package: 1 for `kvraft`, 2 for `shardmaster`, 3 for `shardkv`, 4 for `kvsrv`,
/// and 0 for all other packages, such as `raft`.
pub(crate) fn level(package: &str) -> usize {
    let layers = ["kvraft", "shardmaster", "shardkv", "kvsrv"];
    layers.iter().position(|it| *it == package).map_or(0, |at| at + 1)
}

/// Returns the folder with the tests of a package that the simulator doesn't contain. `None` for all others.
fn package_folder(package: &str) -> Option<&'static str> {
    match package {
        "kvraft-server" | "replicated" => Some("kvraft/server"),
        "kvraft-redis" => Some("kvraft/server/redis"),
        "runtime" => Some("labrpc/runtime"),
        _ => None,
    }
}

/// Returns the bugs that match one of the patterns, or all bugs if there are no patterns. A pattern
/// is a package, a bug, or part of a bug's name.
pub(crate) fn select(bugs: Vec<Bug>, patterns: &[String]) -> Result<Vec<Bug>, String> {
    let mut chosen = vec![patterns.is_empty(); bugs.len()];
    for pattern in patterns {
        let is_exact = |bug: &Bug| [&bug.id, &bug.package, &bug.name()].contains(&pattern);
        let any_exact = bugs.iter().any(is_exact);
        let matches = |bug: &Bug| if any_exact { is_exact(bug) } else { bug.id.contains(pattern) };
        if !bugs.iter().any(matches) {
            let packages: BTreeSet<&str> = bugs.iter().map(|bug| bug.package.as_str()).collect();
            let names = bugs.iter().map(|bug| bug.id.as_str()).chain(packages);
            let similar = match nearest(pattern, names).join(", ") {
                names if names.is_empty() => String::new(),
                names => format!("; similar: {names}"),
            };
            return Err(format!("no bug or package matches `{pattern}`{similar}; see --list"));
        }
        chosen.iter_mut().zip(&bugs).for_each(|(chosen, bug)| *chosen |= matches(bug));
    }
    Ok(bugs.into_iter().zip(chosen).filter_map(|(bug, chosen)| chosen.then_some(bug)).collect())
}

impl Bug {
    /// Returns the name in reports, such as `raft/figure_8`.
    pub(crate) fn name(&self) -> String {
        format!("{}/{}", self.package, self.id)
    }

    /// Returns whether only tests can catch the bug, because no scenario reaches this code.
    pub(crate) fn needs_tests(&self) -> bool {
        package_folder(&self.package).is_some() || self.is_for_named_tests()
    }

    /// Returns whether the bug's file expects only tests that it names with their packages. No others run then.
    pub(crate) fn is_for_named_tests(&self) -> bool {
        !self.tests.is_empty() && self.expects.iter().eq(self.tests.iter().map(|test| &test.name))
    }

    /// Returns whether the bug is in the engine of real servers or in the store. The labs'
    /// solutions contain neither, so lab 3's scenarios and random cases must run on the engine.
    pub(crate) fn needs_engine(&self) -> bool {
        self.changes(ENGINE) || self.changes(STORE)
    }

    /// Returns whether the bug is in lab 3's server, which real servers don't contain.
    pub(crate) fn is_in_lab_server(&self) -> bool {
        self.changes("kvraft/src/rsm/server")
    }

    fn changes(&self, prefix: &str) -> bool {
        self.files.iter().any(|file| file.starts_with(prefix))
    }

    /// Returns the packages whose tests look for the bug. Those of `kvraft-server` run the servers
    /// of `replicated`, and include the integration tests of the engine and the store.
    pub(crate) fn tested_packages(&self) -> Vec<&str> {
        let mut packages = vec![match self.package.as_str() {
            "replicated" => "kvraft-server",
            _ if self.needs_engine() => "kvraft-server",
            package => package,
        }];
        if self.changes(ENGINE) {
            packages.push("kvraft-engine");
        }
        if self.changes(STORE) {
            packages.push("kvraft-store");
        }
        packages
    }

    /// Parses the text of the bug's file at `path`.
    pub(crate) fn parse(path: &Path, text: &str) -> Result<Self, String> {
        let (header, patch) =
            text.split_once("\n--- ").ok_or("there is no patch after the header")?;
        let header = header.replace("\n  ", " ");
        let mut values: BTreeMap<&str, String> = BTreeMap::new();
        for line in header.lines() {
            let (key, value) =
                line.split_once(": ").ok_or(format!("expected `key: value`, found `{line}`"))?;
            if values.insert(key, value.to_string()).is_some() {
                return Err(format!("`{key}` appears twice"));
            }
        }
        let mut required = |key| values.remove(key).ok_or(format!("`{key}` is missing"));
        let (title, breaks, _source) =
            (required("title")?, required("breaks")?, required("source")?);
        let system = |name| {
            fuzz::Subject::all()
                .find(|it| it.name() == name)
                .ok_or(format!("no system is called `{name}`"))
        };
        let fuzz = values.remove("fuzz").map(system).transpose()?;
        let list = |text: Option<String>| -> Vec<String> {
            text.iter().flat_map(|text| text.split(',')).map(|it| it.trim().to_string()).collect()
        };
        let (expects, equivalent) = (list(values.remove("expects")), values.remove("equivalent"));
        if expects.is_empty() && equivalent.is_none() {
            return Err("`expects` is missing".to_string());
        }
        let (mut scenarios, mut tests) = (Vec::new(), Vec::new());
        for name in list(values.remove("caught by")) {
            match name.split_whitespace().collect::<Vec<_>>()[..] {
                ["test:", package, target, name] => {
                    let [package, target, name] = [package, target, name].map(str::to_string);
                    tests.push(DirectedTest { package, target, name });
                }
                [name] => scenarios.push(Subject::Scenario(name.to_string(), false)),
                [name, "(reads", "index)"] => {
                    scenarios.push(Subject::Scenario(name.to_string(), true));
                }
                _ => {
                    return Err(format!(
                        "`{name}`: expected SCENARIO or test: PACKAGE TARGET NAME"
                    ));
                }
            }
        }
        values.remove("no scenario");
        if let Some(key) = values.keys().next() {
            return Err(format!("unknown key `{key}`"));
        }
        let files: Vec<&str> =
            patch.lines().filter_map(|line| line.strip_prefix("+++ b/")).collect();
        let name = |path: Option<&Path>| Some(path?.file_stem()?.to_str()?.to_string());
        Ok(Self {
            package: name(path.parent()).ok_or("the file is not in a package's folder")?,
            id: name(Some(path)).ok_or("the file has no name")?,
            path: path.to_path_buf(),
            title,
            breaks,
            expects,
            scenarios,
            tests,
            equivalent,
            fuzz,
            only_reads: files == ["raft/src/read.rs"],
            only_groups: !files.is_empty() && files.iter().all(|file| is_for_groups(file)),
            files: files.into_iter().map(str::to_string).collect(),
        })
    }
}

fn is_for_groups(file: &str) -> bool {
    let Some(file) = file.strip_prefix(STORE) else { return false };
    file.starts_with("src/group") || file.starts_with("src/sharding")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::catalogue;
    use crate::tree::apply;

    /// Returns the text of a file, or of all files in a folder.
    fn sources(path: &Path) -> String {
        if path.is_dir() {
            fs::read_dir(path).unwrap().map(|entry| sources(&entry.unwrap().path())).collect()
        } else {
            fs::read_to_string(path).unwrap_or_default()
        }
    }

    /// Returns the text of the test program that should contain a test.
    fn test_sources(test: &DirectedTest) -> String {
        let folder = workspace().join(match test.package.as_str() {
            "kvraft-engine" => ENGINE,
            "kvraft-store" => STORE,
            "kvraft-redis" => "kvraft/server/redis",
            "kvraft-server" => "kvraft/server",
            "redis" => "kvraft/server/fuzz",
            "replicated" => "kvraft/replicated",
            "scenarios" => "tests/scenarios",
            package => package,
        });
        let program = match test.target.as_str() {
            // Lab 3 and the engine share these scripts.
            _ if test.name.starts_with("scripts::any_server::") => {
                workspace().join("kvraft/tests/all/server_runner")
            }
            "lib" => folder.join("src"),
            target => folder.join("tests").join(target),
        };
        sources(&program.with_extension("rs")) + &sources(&program)
    }

    #[test]
    fn every_patch_applies_and_its_header_names_what_exists() {
        let (reference, engine) = (catalogue(false), catalogue(true));
        let properties = sources(&workspace().join("tests/harness/src"))
            + &sources(&workspace().join("tests/scenarios/src"));
        let mut wrong = Vec::new();
        for bug in read_all().unwrap() {
            let mut check = |is_right: bool, what: String| {
                if !is_right {
                    wrong.push(format!("{}/{}: {what}", bug.package, bug.id));
                }
            };
            let applied = apply(workspace(), &bug.path, &["--check"]).map_err(|it| it.to_string());
            check(applied.is_ok(), format!("{applied:?}"));
            let is_in_lab4 = level(&bug.package) > 1;
            check(!(is_in_lab4 && bug.needs_engine()), "lab 4 doesn't contain this code".into());
            for expected in &bug.expects {
                let is_there = if let Some(folder) = package_folder(&bug.package) {
                    // A macro makes some of the tests from a list of names.
                    let name = expected.rsplit("::").next().unwrap();
                    let text = sources(&workspace().join(folder));
                    text.contains(&format!("fn {name}()"))
                        || text.contains(&format!("\n    {name}\n"))
                        || bug.tests.iter().any(|test| test.name == *expected)
                } else {
                    properties.contains(&format!("\"{expected}\"")) || bug.is_for_named_tests()
                };
                check(is_there, format!("no property or test is called `{expected}`"));
            }
            for subject in &bug.scenarios {
                let Subject::Scenario(name, _) = subject else { continue };
                let case = if bug.needs_engine() { &engine } else { &reference }.find(name);
                check(case.is_some(), format!("no scenario `{name}` runs the changed code"));
            }
            for test in &bug.tests {
                let text = test_sources(test);
                let function = test.name.rsplit("::").next().unwrap();
                check(text.contains(function), format!("there is no test `{}`", test.name));
            }
        }
        assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
    }

    #[test]
    fn patterns_choose_bugs() {
        let chosen = |pattern: &str| select(read_all().unwrap(), &[pattern.to_string()]);
        let ids =
            |pattern| chosen(pattern).unwrap().into_iter().map(|bug| bug.id).collect::<Vec<_>>();
        assert!(ids("raft").len() > 40);
        assert_eq!(ids("stale_vote"), ["stale_vote"], "an exact name stands for one bug");
        assert_eq!(ids("raft/stale_vote"), ["stale_vote"]);
        assert_eq!(ids("stale_vot"), ["stale_vote", "stale_vote_kept"]);
        assert!(chosen("figure_9").unwrap_err().contains("figure_8"));
    }

    #[test]
    fn the_changed_files_decide_what_runs() {
        let changing = |file: &str| {
            let text = format!("title: t\nbreaks: b\nsource: s\nexpects: p\n--- a\n+++ b/{file}\n");
            Bug::parse(Path::new("bugs/kvraft/m.patch"), &text).unwrap()
        };
        let bug = changing("kvraft/replicated/engine/src/lib.rs");
        assert_eq!(bug.tested_packages(), ["kvraft-server", "kvraft-engine"]);
        assert!(bug.needs_engine() && !bug.only_groups);
        for file in ["group/plan.rs", "sharding/router.rs"] {
            let bug = changing(&format!("kvraft/server/store/src/{file}"));
            assert_eq!(bug.tested_packages(), ["kvraft-server", "kvraft-store"]);
            assert!(bug.needs_engine() && bug.only_groups);
        }
        let bug = changing("kvraft/src/rsm/server/reads.rs");
        assert_eq!(bug.tested_packages(), ["kvraft"]);
        assert!(bug.is_in_lab_server() && !bug.needs_engine());
        assert!(!changing("kvraft/src/rsm/session.rs").is_in_lab_server());
    }

    #[test]
    fn errors_name_the_mistake() {
        let good = "title: t\nbreaks: b\nsource: s\nexpects: a, b\n  c\ncaught by: x_2a (reads index)\n--- a/raft/src/read.rs\n+++ b/raft/src/read.rs\n";
        let parse = |text: &str| Bug::parse(Path::new("bugs/raft/m.patch"), text);
        let bug = parse(good).unwrap();
        assert_eq!((&*bug.package, &*bug.id, bug.only_reads), ("raft", "m", true));
        assert_eq!(bug.expects, ["a", "b c"]);
        assert_eq!(bug.scenarios, [Subject::Scenario("x_2a".to_string(), true)]);
        for (old, new, what) in [
            ("source: s\n", "", "`source` is missing"),
            ("expects: a, b\n  c\n", "", "`expects` is missing"),
            ("title", "titel", "`title` is missing"),
            ("source: s", "source: s\nsource: s", "`source` appears twice"),
            ("source: s", "source: s\ngone: s", "unknown key `gone`"),
            ("source: s", "source", "expected `key: value`, found `source`"),
            ("x_2a (reads", "x_2a (writes", "expected SCENARIO"),
            ("--- a", "-- a", "there is no patch"),
        ] {
            let error = parse(&good.replacen(old, new, 1)).unwrap_err();
            assert!(error.contains(what), "{error}");
        }
    }
}
