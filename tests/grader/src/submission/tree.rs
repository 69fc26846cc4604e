//! Files in memory, within limits.
//!
//! Only manifests, Rust sources and cargo's settings are kept. Hidden files and `target` folders
//! are ignored, so that people can hand in their folder as it is.

use admission::is_source;
use std::collections::BTreeMap;
use std::io::Read;

/// The maximum size of the sources of a submission, in bytes.
pub(crate) const BYTES: u64 = 16 << 20;
/// The maximum number of files in a submission.
pub(crate) const FILES: usize = 4000;
/// The maximum size of a file in bytes.
pub(crate) const FILE_BYTES: u64 = 1 << 20;
/// A crate may be at most this many folders deep.
pub(crate) const DEPTH: usize = 8;
/// Files that are more than this many folders deep are ignored.
pub(crate) const FILE_DEPTH: usize = 16;
/// The maximum length of a path in bytes.
const NAME_BYTES: usize = 400;

/// Files by path, with `/` between folders.
#[derive(Debug, Default)]
pub(crate) struct Tree {
    files: BTreeMap<String, Vec<u8>>,
    bytes: u64,
}

impl Tree {
    /// Adds a file that [is needed](is_needed). Returns its size in bytes.
    pub(crate) fn add(&mut self, name: String, content: impl Read) -> Result<u64, String> {
        if name.len() > NAME_BYTES || name.chars().any(char::is_control) {
            return Err(format!(
                "`{}…`: a path can have at most {NAME_BYTES} bytes and no control characters",
                name.chars().take(40).filter(|it| !it.is_control()).collect::<String>()
            ));
        }
        if self.files.len() == FILES {
            return Err(format!("more than {FILES} source files: hand in only the labs' crates"));
        }
        let mut bytes = Vec::new();
        let read = content.take(FILE_BYTES + 1).read_to_end(&mut bytes);
        let size = read.map_err(|error| format!("can't read `{name}`: {error}"))? as u64;
        if size > FILE_BYTES {
            return Err(format!(
                "`{name}` is larger than {FILE_BYTES} bytes, the limit for a source file"
            ));
        }
        self.bytes += size;
        if self.bytes > BYTES {
            return Err(too_large());
        }
        if self.files.contains_key(&name) {
            return Err(format!("`{name}` occurs twice: pack the submission again"));
        }
        self.files.insert(name, bytes);
        Ok(size)
    }

    /// Returns the paths and contents of all manifests that are at most [`DEPTH`] folders deep.
    pub(crate) fn manifests(&self) -> impl Iterator<Item = (&str, &[u8])> {
        let is_one = |name: &str| {
            let folders = name.matches('/').count();
            folders <= DEPTH && name.rsplit('/').next() == Some("Cargo.toml")
        };
        let files = self.files.iter().filter(move |(name, _)| is_one(name));
        files.map(|(name, bytes)| (name.as_str(), bytes.as_slice()))
    }

    /// Returns the files whose paths start with `prefix`: the rest of the path, and the content.
    pub(crate) fn below<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a [u8])> {
        let files = self.files.range(prefix.to_string()..);
        files.map_while(move |(name, bytes)| Some((name.strip_prefix(prefix)?, bytes.as_slice())))
    }

    /// Adds the sources that are handed in without their crate, as crates.
    pub(crate) fn complete_crates(&mut self) -> Result<(), String> {
        let folders = self.files.keys().filter_map(|name| name.strip_suffix("lib.rs"));
        let folders: Vec<String> =
            folders.filter(|it| it.is_empty() || it.ends_with('/')).map(String::from).collect();
        let is_only_crate = folders.len() == 1 && self.manifests().next().is_none();
        for folder in folders {
            let has = |end: usize, name: &str| self.has(&format!("{}{name}", &folder[..end]));
            let mut ends = folder.match_indices('/').map(|(at, _)| at + 1).chain([0]);
            if ends.any(|end| has(end, "Cargo.toml") && has(end, "src/lib.rs")) {
                continue;
            }
            let parent =
                folder.strip_suffix("src/").filter(|it| it.is_empty() || it.ends_with('/'));
            let files: Vec<_> =
                self.below(&folder).map(|(name, it)| (name.to_string(), it.to_vec())).collect();
            let Some(manifest) = super::manifest::for_sources(&files, is_only_crate) else {
                continue;
            };
            let path = format!("{}Cargo.toml", parent.unwrap_or(&folder));
            if !self.has(&path) {
                self.add(path, manifest.as_bytes())?;
            }
            for (name, bytes) in
                files.iter().filter(|(name, _)| parent.is_none() && is_source(name))
            {
                self.add(format!("{folder}src/{name}"), &bytes[..])?;
            }
        }
        Ok(())
    }

    /// Whether there is no file.
    pub(crate) fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// Whether there is a file with this path.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.files.contains_key(name)
    }
}

/// Returns the error for a submission that is too large.
pub(crate) fn too_large() -> String {
    format!("the sources have more than {BYTES} bytes: hand in only the labs' crates")
}

/// Normalizes the path of a file in an archive.
///
/// # Errors
/// If the path leads out of the archive.
pub(crate) fn clean(name: &str) -> Result<String, String> {
    let name = name.replace('\\', "/");
    let parts: Vec<_> = name.split('/').filter(|part| !["", "."].contains(part)).collect();
    if name.starts_with('/') || name.chars().nth(1) == Some(':') || parts.contains(&"..") {
        return Err(format!(
            "`{name}` is outside of the archive: pack the submission's folder as it is"
        ));
    }
    Ok(parts.join("/"))
}

/// Whether a file can be part of a crate, or change how it is built.
pub(crate) fn is_needed(name: &str) -> bool {
    let file = name.rsplit('/').next().unwrap_or_default();
    let is_settings = name.split('/').any(|part| part == ".cargo");
    (is_source(name) || is_settings || file == "Cargo.toml")
        && name.matches('/').count() <= FILE_DEPTH
        && !is_ignored(name)
}

/// Whether a file or folder is hidden, generated, or a sample in a clone of this repository. Below `src`, a folder named `target` is a module and isn't ignored.
pub(crate) fn is_ignored(name: &str) -> bool {
    let mut is_in_src = false;
    format!("/{name}/").contains("/tests/submissions/")
        || name.split('/').any(|part| {
            let is_hidden = part.starts_with('.') && part != ".cargo";
            is_in_src |= part == "src";
            is_hidden || part == "__MACOSX" || (part == "target" && !is_in_src)
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    #[test]
    fn sources_manifests_and_settings_are_needed() {
        for name in ["Cargo.toml", "a/Cargo.toml", "src/target/mod.rs", ".cargo/config.toml"] {
            assert!(is_needed(name), "{name}");
        }
        for name in [
            "notes.md",
            "target/a.rs",
            "a/target/b/c.rs",
            ".git/a.rs",
            "src/._lib.rs",
            "Cargo.lock",
        ] {
            assert!(!is_needed(name), "{name}");
        }
    }

    #[test]
    fn paths_are_normalized() {
        assert_eq!(clean("./lab2//src\\lib.rs").as_deref(), Ok("lab2/src/lib.rs"));
        for name in ["../x.rs", "a/../../x.rs", "/etc/x.rs", "\\x.rs", "C:\\x.rs", "a\\..\\x.rs"] {
            assert!(clean(name).unwrap_err().contains("outside of the archive"), "{name}");
        }
    }

    #[test]
    fn limits_are_enforced() {
        let mut tree = Tree::default();
        tree.add("a.rs".into(), &b"fn a() {}"[..]).unwrap();
        let twice = tree.add("a.rs".into(), &b""[..]).unwrap_err();
        assert!(twice.contains("twice"), "{twice}");
        let large = tree.add("b.rs".into(), io::repeat(b' ')).unwrap_err();
        assert!(large.contains("`b.rs` is larger"), "{large}");
        let long = tree.add("x".repeat(500), &b""[..]).unwrap_err();
        assert!(long.contains("at most 400 bytes"), "{long}");
        let control = tree.add("\u{1b}[2J.rs".into(), &b""[..]).unwrap_err();
        assert!(control.contains("no control characters"), "{control}");
        for number in 1..FILES {
            tree.add(format!("{number}.rs"), &b""[..]).unwrap();
        }
        let many = tree.add("one-more.rs".into(), &b""[..]).unwrap_err();
        assert!(many.contains("more than 4000"), "{many}");

        let mut tree = Tree::default();
        let megabyte = || io::repeat(b' ').take(FILE_BYTES);
        for number in 0..16 {
            tree.add(format!("{number}.rs"), megabyte()).unwrap();
        }
        assert_eq!(tree.add("17.rs".into(), megabyte()).unwrap_err(), too_large());
    }
}
