//! Prints a line for each rule that the lab in the current folder breaks, or a lab that it depends
//! on. It fails only if it can't read them.

use admission::{LABS, Package, global_variables};
use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;
use std::{fs, io};
use toml::{Table, Value};

fn main() -> Result<(), Box<dyn Error>> {
    check(Path::new("."), &mut LABS.to_vec())
}

/// Checks the package in a folder if it is one of the `unchecked` labs, and then its dependencies.
fn check(folder: &Path, unchecked: &mut Vec<&str>) -> Result<(), Box<dyn Error>> {
    let manifest: Table = fs::read_to_string(folder.join("Cargo.toml"))?.parse()?;
    let name = manifest.get("package").and_then(|it| it.get("name")?.as_str());
    let Some(at) = unchecked.iter().position(|it| Some(*it) == name) else { return Ok(()) };
    let name = unchecked.remove(at);

    let mut files = BTreeMap::new();
    for entry in ["build.rs", ".cargo", "src"] {
        read(folder, entry, &mut files)?;
    }
    let files = files.iter().map(|(name, bytes)| (name.as_str(), bytes.as_slice())).collect();
    let package = Package { name, manifest: &manifest, files };
    let mut errors = package.unsupported();
    let dependencies = package.dependencies(&LABS, &mut errors);
    let sources = package.sources(&mut errors);
    for error in errors {
        println!("{name}/Cargo.toml: {error}");
    }
    for line in global_variables(name, &sources) {
        println!("{line}");
    }
    for dependency in dependencies {
        let path = manifest["dependencies"][&dependency].get("path");
        if let Some(path) = path.and_then(Value::as_str) {
            check(&folder.join(path), unchecked)?;
        }
    }
    Ok(())
}

/// Adds the files at or below `name`. Like the grader, it ignores links and hidden files.
fn read(folder: &Path, name: &str, files: &mut BTreeMap<String, Vec<u8>>) -> io::Result<()> {
    let path = folder.join(name);
    if path.is_symlink() || name.contains("/.") {
        return Ok(());
    }
    if path.is_file() {
        files.insert(name.into(), fs::read(path)?);
    } else if path.is_dir() {
        for entry in fs::read_dir(path)? {
            read(folder, &format!("{name}/{}", entry?.file_name().display()), files)?;
        }
    }
    Ok(())
}
