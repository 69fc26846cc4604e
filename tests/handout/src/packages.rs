//! Copies the simulator and the scenarios.
//!
//! Solutions are modules behind features. A hand-out gets only the modules that its features turn on, so a new file of a
//! solution stays out without an entry in any list.

use crate::course::{Course, SOLUTIONS};
use crate::modules::add_module;
use crate::{Files, paths_below, read, read_text};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use toml::{Table, Value};

/// The packages that labs compile, with their folders.
const PACKAGES: [(&str, &str); 14] = [
    ("labgob", "labgob"),
    ("labrpc", "labrpc"),
    ("runtime", "labrpc/runtime"),
    ("raft", "raft"),
    ("kvraft", "kvraft"),
    ("shardmaster", "shardmaster"),
    ("shardkv", "shardkv"),
    ("kvsrv", "shardkv/kvsrv"),
    ("linearizability", "tests/linearizability"),
    ("viewer", "tests/viewer"),
    ("harness", "tests/harness"),
    ("scenarios", "tests/scenarios"),
    ("lab", "tests/lab"),
    ("admission", "tests/admission"),
];

/// The comment that opens each of these files explains a solution. A hand-out has it only with the
/// solution's feature.
const EXPLAINED: [(&str, &str); 5] = [
    ("raft/src/lib.rs", "raft/reference"),
    ("kvraft/src/lib.rs", "kvraft/textbook"),
    ("kvraft/src/rsm.rs", "kvraft/rsm"),
    ("shardmaster/src/lib.rs", "shardmaster/reference"),
    ("shardkv/src/lib.rs", "shardkv/reference"),
];

/// Features as `package/feature`, and optional dependencies as `package/dep:name`.
type Features = BTreeSet<String>;

/// The manifests of the workspace and of its packages.
struct Manifests {
    workspace: Value,
    packages: BTreeMap<&'static str, Table>,
}

pub(crate) fn files(root: &Path, course: &Course) -> Result<Files, String> {
    let manifests = Manifests::read(root)?;
    let features = manifests.features(course);
    let mut files = Files::new();
    for (package, folder) in PACKAGES {
        if package == "runtime" && !features.contains("lab/dep:runtime") {
            continue;
        }
        let is_on = |feature: &str| features.contains(&format!("{package}/{feature}"));
        let (source, lib) = (format!("{folder}/src"), format!("{folder}/src/lib.rs"));
        add_module(root, &lib, &source, &is_on, &mut files)?;
        if package == "admission" {
            add_module(root, &format!("{source}/main.rs"), &source, &is_on, &mut files)?;
        }
        // Pages are included in the programs.
        for path in paths_below(root, &source)? {
            if [".css", ".html", ".js"].iter().any(|it| path.ends_with(it)) {
                files.insert(path.clone(), read(root, &path)?);
            }
        }
        let manifest = manifests.standalone(package, folder, &features);
        files.insert(format!("{folder}/Cargo.toml"), manifest.to_string().into());
    }
    for (path, feature) in EXPLAINED {
        if !features.contains(feature) {
            let text = read_text(root, path)?;
            let code: String =
                text.split_inclusive('\n').skip_while(|it| it.starts_with("//!")).collect();
            let text = format!("//! The types that solutions of the labs share.\n{code}");
            files.insert(path.into(), text.into());
        }
    }
    Ok(files)
}

impl Manifests {
    fn read(root: &Path) -> Result<Self, String> {
        let parse = |path: &str| {
            read_text(root, path)?.parse::<Table>().map_err(|error| format!("{path}: {error}"))
        };
        let workspace =
            parse("Cargo.toml")?.remove("workspace").ok_or("Cargo.toml has no workspace")?;
        let packages =
            PACKAGES.map(|(name, folder)| Ok((name, parse(&format!("{folder}/Cargo.toml"))?)));
        Ok(Self { workspace, packages: packages.into_iter().collect::<Result<_, String>>()? })
    }

    /// Returns what a feature turns on directly: as its manifest writes it, and with the package.
    fn edges(&self, feature: &str) -> Vec<(&str, String)> {
        let (package, name) = feature.split_once('/').expect("it has a package");
        let list = self.packages[package].get("features").and_then(|it| it.get(name)?.as_array());
        let edges = list.into_iter().flatten().filter_map(Value::as_str);
        edges
            .map(|it| (it, if it.contains('/') { it.into() } else { format!("{package}/{it}") }))
            .collect()
    }

    fn reaches(&self, feature: &str, others: &[&str]) -> bool {
        others.contains(&feature)
            || self.edges(feature).iter().any(|(_, it)| self.reaches(it, others))
    }

    /// Returns the features of a course's labs, without those that lead to a solution which it doesn't give.
    fn features(&self, course: &Course) -> Features {
        let solutions = |is_given| {
            SOLUTIONS
                .iter()
                .filter(move |it| course.gives(it.0) == is_given)
                .flat_map(|it| it.2)
                .copied()
        };
        let withheld: Vec<_> = solutions(false).collect();
        let mut open: Vec<_> = course.labs.iter().map(|lab| format!("lab/{lab}")).collect();
        open.extend(solutions(true).map(String::from));
        if course.has("lab0") || course.has("lab2") {
            open.push("lab/play".into());
        }
        if course.has("lab3") || course.has("lab4b") {
            open.push("lab/cluster".into());
        }
        let mut features = Features::new();
        while let Some(feature) = open.pop() {
            let edges = self.edges(&feature).into_iter().map(|(_, it)| it);
            open.extend(edges.filter(|it| !self.reaches(it, &withheld)));
            features.insert(feature);
        }
        features
    }

    /// Returns the manifest of a package's library, with only these features, and without anything from the workspace.
    fn standalone(&self, package: &str, folder: &str, features: &Features) -> Table {
        let own = &self.packages[package];
        let table = |name: &str| own.get(name).and_then(Value::as_table).into_iter().flatten();
        let inherited = |(key, value): (&String, &Value)| {
            let shared = value.get("workspace").map(|_| &self.workspace["package"][key]);
            (key.clone(), shared.unwrap_or(value).clone())
        };
        let mut about: Table = table("package").map(inherited).collect();
        // These name files that a hand-out lacks.
        about.remove("default-run");
        about.remove("readme");
        let dependencies = self.dependencies(package, folder, features, own.get("dependencies"));
        let mut targets = Table::new();
        for (target, settings) in table("target") {
            let needed = self.dependencies(package, folder, features, settings.get("dependencies"));
            if !needed.is_empty() {
                let settings = Table::from_iter([("dependencies".to_string(), needed.into())]);
                targets.insert(target.clone(), settings.into());
            }
        }
        let mut kept = Table::new();
        for (name, _) in table("features") {
            let feature = format!("{package}/{name}");
            if features.contains(&feature) {
                let edges =
                    self.edges(&feature).into_iter().filter(|(_, it)| features.contains(it));
                kept.insert(name.clone(), edges.map(|(it, _)| it).collect::<Vec<_>>().into());
            }
        }
        // The sources still name the other features.
        let mut manifest: Table =
            "lints.rust.unexpected_cfgs = 'allow'".parse().expect("it is valid");
        let tables = [("package", about), ("dependencies", dependencies), ("features", kept)];
        manifest.extend(tables.map(|(name, table)| (name.to_string(), table.into())));
        if !targets.is_empty() {
            manifest.insert("target".into(), targets.into());
        }
        manifest
    }

    /// Returns a table of a package's dependencies, without those that its features leave off.
    fn dependencies(
        &self,
        package: &str,
        folder: &str,
        features: &Features,
        declared: Option<&Value>,
    ) -> Table {
        let mut dependencies = Table::new();
        for (name, how) in declared.and_then(Value::as_table).into_iter().flatten() {
            let is_optional = how.get("optional").is_some();
            if is_optional && !features.contains(&format!("{package}/dep:{name}")) {
                continue;
            }
            let is_own = how.get("version").is_some() && how.get("path").is_none();
            let source = if is_own { how } else { &self.workspace["dependencies"][name] };
            let mut dependency = match source {
                Value::Table(table) => table.clone(),
                version => Table::from_iter([("version".to_string(), version.clone())]),
            };
            if let Some(Value::String(path)) = dependency.get_mut("path") {
                path.insert_str(0, &"../".repeat(folder.split('/').count()));
            }
            dependency.extend(is_optional.then(|| ("optional".to_string(), true.into())));
            dependencies.insert(name.clone(), dependency.into());
        }
        dependencies
    }
}
