//! Where the files of a submission are.

use super::archive::{self, Format};
use super::name_of;
use super::tree::{self, Tree};
use crate::platform::Origin;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Cursor, Read};
use std::path::{Path, PathBuf};

/// The maximum size of the archives in a submission, in bytes.
const INNER_BYTES: u64 = 512 << 20;

/// A folder or an archive, or one student's entries in it.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub name: String,
    pub path: PathBuf,
    /// The student's files and folders, each with the name that the student has given it. `None` means all.
    pub entries: Option<BTreeMap<String, String>>,
    /// What a platform's names for these entries say.
    pub origin: Option<Origin>,
}

impl Source {
    pub(crate) fn whole(path: &Path) -> Self {
        Self { name: name_of(path), path: path.into(), entries: None, origin: None }
    }

    /// Reads the files. Archives among them count only if there are no others: they could be copies of earlier versions.
    pub(super) fn files(&self) -> Result<Tree, String> {
        let mut tree = Tree::default();
        self.walk(&tree::is_needed, &mut |name, content| tree.add(name.into(), content).map(Some))?;
        if tree.is_empty() {
            let is_archive = |name: &str| Format::of(name).is_some() && !tree::is_ignored(name);
            let mut left = INNER_BYTES;
            self.walk(&is_archive, &mut |outer, content| {
                let (Some((format, _)), mut bytes) = (Format::of(outer), Vec::new()) else { return Ok(None) };
                let size = content.take(left).read_to_end(&mut bytes).map_err(|error| format!("can't read `{outer}`: {error}"))? as u64;
                left -= size;
                if left == 0 {
                    return Err(format!("its archives have more than {INNER_BYTES} bytes: pack them without `target`"));
                }
                let mut add = |name: &str, content: &mut dyn Read| tree.add(format!("{outer}/{name}"), content).map(Some);
                archive::walk(Cursor::new(bytes), format, &tree::is_needed, &mut add).map_err(|why| format!("`{outer}`: {why}"))?;
                Ok(Some(size))
            })?;
        }
        if tree.is_empty() {
            self.explain_missing_sources()?;
        }
        tree.complete_crates()?;
        Ok(tree)
    }

    /// Returns an error if the submission is a link, or an archive that the grader can't open.
    fn explain_missing_sources(&self) -> Result<(), String> {
        const ADVICE: &str = "hand in the lab's folder as a .zip, .tar or .tar.gz";
        if let Some(Origin::Canvas { has_files: false, .. }) = self.origin {
            return Err(format!("it is only a link or a text, without files: {ADVICE}"));
        }
        let is_wanted = |name: &str| archive::is_unsupported(name) && !tree::is_ignored(name);
        self.walk(&is_wanted, &mut |name, _| {
            Err(format!("the grader can't open `{name}`: {ADVICE}"))
        })
    }

    /// Returns the name that a file has in the submission, or `None` if it is another student's.
    fn own_name(&self, path: &str) -> Option<String> {
        let Some(entries) = &self.entries else { return Some(path.into()) };
        entries.iter().find_map(|(entry, own)| {
            let rest =
                path.strip_prefix(entry).filter(|it| it.is_empty() || it.starts_with('/'))?;
            Some(format!("{own}{rest}"))
        })
    }

    fn walk(
        &self,
        is_wanted: &dyn Fn(&str) -> bool,
        visit: archive::Visit<'_>,
    ) -> Result<(), String> {
        let path = &self.path;
        let unreadable = |error| format!("can't read `{}`: {error}", path.display());
        let metadata = fs::metadata(path).map_err(unreadable)?;
        if metadata.is_dir() {
            let mut visit = |name: &str, content: &mut dyn Read| {
                if is_wanted(name) { visit(name, content) } else { Ok(None) }
            };
            let Some(entries) = &self.entries else {
                return archive::walk_folder(path, "", &mut visit);
            };
            return entries.iter().try_for_each(|(entry, own)| {
                archive::walk_entry(&path.join(entry), own, &mut visit)
            });
        }
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let (format, _) = Format::of(&name)
            .filter(|_| metadata.is_file())
            .ok_or_else(|| format!("`{name}` isn't a folder, .zip, .tar, .tar.gz or .tgz"))?;
        let is_wanted = |name: &str| self.own_name(name).is_some_and(|own| is_wanted(&own));
        let mut visit = |name: &str, content: &mut dyn Read| {
            visit(&self.own_name(name).unwrap_or_default(), content)
        };
        archive::walk(File::open(path).map_err(unreadable)?, format, &is_wanted, &mut visit)
    }
}
