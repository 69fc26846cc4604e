//! Generates the cargo workspace in which a submission is compiled.

use super::SandboxedBuild;
use crate::lab::Lab;
use crate::rules::Allow;
use crate::submission::Crate;
use admission::PACKAGES;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

/// The source of a replacement for the package `lab`, without the reference solutions.
const PROVIDED: &str = include_str!("provided.rs");

/// A generated package.
pub(super) struct Package {
    name: String,
    manifest: String,
    files: BTreeMap<String, String>,
}

impl SandboxedBuild {
    /// Returns a submission's crate, and the packages that hide the reference solution from it.
    pub(super) fn packages(&self, it: &Crate) -> Vec<Package> {
        let name = it.lab.package();
        let is_hidden = !self.allowed.contains(&Allow::Reference);
        let provided = |package: &str| format!("provided-{name}-{package}");
        let mut packages = Vec::new();
        let mut dependencies = BTreeMap::new();
        for package in it.dependencies.iter().map(String::as_str) {
            let dependency = if package == "serde" {
                serde()
            } else if !PACKAGES.contains(&package) {
                json!({ "path": format!("../{package}") }) // An earlier lab of the same submission.
            } else if is_hidden {
                if package != "lab" {
                    // The other packages are modules of `lab`.
                    let name = provided("lab");
                    let lab = json!({ "path": format!("../{name}"), "package": name });
                    let source = format!("pub use lab::{package}::*;\n");
                    let manifest = self.manifest(&provided(package), &json!({ "lab": lab }));
                    packages.push(library(provided(package), manifest, source));
                }
                json!({ "path": format!("../{}", provided(package)), "package": provided(package) })
            } else {
                self.real(package)
            };
            dependencies.insert(package, dependency);
        }
        if is_hidden {
            let withheld = self.withheld.iter().map(|it| format!("without-{it}"));
            let on: Vec<String> = withheld.chain([name.to_string()]).collect();
            let mut features: BTreeMap<_, _> =
                on.iter().map(|it| (it.as_str(), json!([]))).collect();
            features.insert("default", json!(on));
            let manifest = self.manifest(&provided("lab"), &json!({ "lab": self.real("lab") }))
                + &toml_of(&json!({ "features": features }));
            packages.push(library(provided("lab"), manifest, PROVIDED.to_string()));
        }
        let manifest = self.manifest(name, &json!(dependencies));
        packages.push(Package { name: name.to_string(), manifest, files: it.files.clone() });
        packages
    }

    /// Returns the package of the program that runs a solution. `catalogue` is the Rust expression that creates the
    /// solution's catalogue.
    pub(super) fn judge(&self, name: &str, mut dependencies: Value, catalogue: &str) -> Package {
        // The features of `lab` select the scenarios, and a submission need not depend on `lab`.
        dependencies["lab"] = self.real("lab");
        dependencies["judge"] =
            json!({ "path": self.root.join("tests/grader/judge"), "default-features": false });
        let main = format!(
            "use judge::Catalogue;\nfn main() -> std::process::ExitCode {{\n    judge::main(&{catalogue})\n}}\n"
        );
        Package {
            name: name.to_string(),
            manifest: self.manifest(name, &dependencies),
            files: BTreeMap::from([("src/main.rs".to_string(), main)]),
        }
    }

    /// Returns a dependency on a package of this workspace.
    fn real(&self, package: &str) -> Value {
        let folder = if package == "lab" { "tests/lab" } else { package };
        let mut features = Vec::new();
        if package == "lab" {
            // One build serves all labs, so it has all their scenarios and earlier solutions.
            features.extend(Lab::all().map(Lab::package));
        }
        let has_all_solutions = self.allowed.contains(&Allow::Reference);
        json!({ "path": self.root.join(folder), "default-features": has_all_solutions, "features": features })
    }

    fn manifest(&self, name: &str, dependencies: &Value) -> String {
        let is_safe = !self.allowed.contains(&Allow::Unsafe);
        toml_of(&json!({
            "package": { "name": name, "version": "0.0.0", "edition": "2024" },
            "lints": { "rust": { "unsafe_code": if is_safe { "forbid" } else { "allow" } } },
            "dependencies": dependencies,
        }))
    }

    /// Writes a workspace.
    pub(super) fn write(&self, folder: &Path, packages: &[Package]) -> io::Result<()> {
        fs::create_dir_all(folder)?;
        fs::copy(self.root.join("Cargo.lock"), folder.join("Cargo.lock"))?;
        let members: Vec<&str> = packages.iter().map(|package| package.name.as_str()).collect();
        let workspace = toml_of(&json!({
            "workspace": { "resolver": "3", "members": &members },
            "profile": { "release": profile(&members) },
        }));
        fs::write(folder.join("Cargo.toml"), workspace)?;
        for package in packages {
            let folder = folder.join(&package.name);
            fs::create_dir_all(&folder)?;
            fs::write(folder.join("Cargo.toml"), &package.manifest)?;
            for (file, text) in &package.files {
                let path = folder.join(file);
                fs::create_dir_all(path.parent().unwrap_or(&folder))?;
                // A new modification time would make cargo compile the shared program again.
                if !fs::read(&path).is_ok_and(|old| old == text.as_bytes()) {
                    fs::write(path, text)?;
                }
            }
        }
        Ok(())
    }
}

/// Returns cargo's release profile for the programs that run submissions. It optimizes little, because each program
/// only makes a few thousand runs of some milliseconds each. The packages in `own` get line numbers for backtraces.
fn profile(own: &[&str]) -> Value {
    const UNOPTIMIZED: [&str; 7] =
        ["clap_builder", "console", "indicatif", "lab", "libc", "scenarios", "viewer"];
    let lines = own.iter().map(|name| (*name, json!({ "debug": "line-tables-only" })));
    let unoptimized = UNOPTIMIZED.map(|name| (name, json!({ "opt-level": 0 })));
    let packages: BTreeMap<&str, Value> = lines.chain(unoptimized).collect();
    json!({ "opt-level": 1, "debug": false, "codegen-units": 1, "package": packages })
}

fn toml_of(value: &Value) -> String {
    toml::to_string(value).expect("a manifest has only values that TOML supports")
}

pub(super) fn serde() -> Value {
    json!({ "version": "1", "features": ["derive"] })
}

fn library(name: String, manifest: String, source: String) -> Package {
    Package { name, manifest, files: BTreeMap::from([("src/lib.rs".to_string(), source)]) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_judge_has_the_scenarios_if_a_submission_does_not_depend_on_lab() {
        let (root, shared) = (Path::new(env!("CARGO_MANIFEST_DIR")), tempfile::tempdir().unwrap());
        for allowed in [[].into(), [Allow::Reference].into()] {
            let build = SandboxedBuild::new(&root.join("../.."), shared.path(), 1, &allowed);
            let dependencies = json!({ "lab2": { "path": "../lab2" } });
            let judge = build.unwrap().judge("judge-lab2", dependencies, Lab::Lab2.catalogue());
            let manifest: Value = toml::from_str(&judge.manifest).unwrap();
            let lab = &manifest["dependencies"]["lab"];
            assert_eq!(lab["default-features"], allowed.contains(&Allow::Reference), "{manifest}");
            assert!(lab["features"].as_array().unwrap().contains(&json!("lab2")), "{manifest}");
        }
    }
}
