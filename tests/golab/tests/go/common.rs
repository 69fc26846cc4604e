//! Copies and edits the Go solution, and runs the program.

use std::env;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

pub(crate) fn package() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the folder of the Go solution, or why it can't be compiled.
pub(crate) fn course() -> Result<PathBuf, String> {
    let go = Command::new("go").arg("version").output();
    go.map(|_| package().join("tests/course")).map_err(|_| "`go` is not on the PATH".to_string())
}

/// Returns a copy of the Go solution.
pub(crate) fn copy_of_course() -> Result<TempDir, String> {
    let copy = tempfile::tempdir().unwrap();
    let sources = course()?.join("src");
    assert!(Command::new("cp").arg("-R").arg(sources).arg(copy.path()).status().unwrap().success());
    Ok(copy)
}

pub(crate) fn edit(folder: &TempDir, file: &str, old: &str, new: &str) {
    let file = folder.path().join("src").join(file);
    let source = fs::read_to_string(&file).unwrap();
    assert!(source.contains(old), "{} has no {old}", file.display());
    fs::write(file, source.replace(old, new)).unwrap();
}

/// Changes the text of each file of a package.
pub(crate) fn edit_package(folder: &TempDir, package: &str, change: impl Fn(String) -> String) {
    for entry in fs::read_dir(folder.path().join("src").join(package)).unwrap() {
        let file = entry.unwrap().path();
        fs::write(&file, change(fs::read_to_string(&file).unwrap())).unwrap();
    }
}

pub(crate) fn add(folder: &TempDir, file: &str, source: &str) {
    let file = folder.path().join("src").join(file);
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, source).unwrap();
}

pub(crate) fn rename(folder: &TempDir, old: &str, new: &str) {
    let sources = folder.path().join("src");
    fs::rename(sources.join(old), sources.join(new)).unwrap();
}

/// Runs the program, checks its exit status, and returns its errors and its output.
pub(crate) fn golab(
    folder: &Path,
    variables: &[(&str, &str)],
    arguments: &str,
    status: i32,
) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_golab"));
    command.current_dir(folder).envs(variables.iter().copied());
    let output = command.args(shlex::split(arguments).unwrap()).output().unwrap();
    let text = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
    assert_eq!(output.status.code(), Some(status), "golab {arguments} with {variables:?}:\n{text}");
    text
}

#[track_caller]
pub(crate) fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing in:\n{text}");
    }
}

#[track_caller]
pub(crate) fn assert_lacks(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(!text.contains(part), "{part:?} is in:\n{text}");
    }
}

/// Runs scenarios, none of which may fail or be skipped.
#[track_caller]
pub(crate) fn assert_passes(folder: &TempDir, arguments: &str) {
    assert_has(&golab(folder.path(), &[], &format!("run {arguments}"), 0), &["all passed"]);
}

/// Returns the `PATH` with a folder in front.
pub(crate) fn path_with(folder: &Path) -> String {
    format!("{}:{}", folder.display(), env::var("PATH").unwrap())
}

pub(crate) fn path_with_oldest_go() -> Result<String, String> {
    let folder = env::var("OLDEST_GO").map_err(|_| "OLDEST_GO is not set".to_string())?;
    Ok(path_with(Path::new(&folder)))
}

pub(crate) fn write_script(file: &Path, script: &str) {
    fs::write(file, format!("#!/bin/sh\n{script}\n")).unwrap();
    fs::set_permissions(file, fs::Permissions::from_mode(0o755)).unwrap();
}

/// Writes a script with the name `go`, and returns a `PATH` on which it comes first.
pub(crate) fn fake_go(folder: &TempDir, script: &str) -> String {
    write_script(&folder.path().join("go"), &format!("PATH=${{PATH#*:}}\n{script}"));
    path_with(folder.path())
}
