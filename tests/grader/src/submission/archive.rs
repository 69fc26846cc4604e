//! Reads archives into memory.
//!
//! The size limits apply to the unpacked bytes, even if the archive's headers give smaller sizes. Links are refused.

use super::tree::{self, Tree};
use flate2::read::MultiGzDecoder;
use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;
use zip::ZipArchive;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Zip,
    Tar,
    TarGz,
}

const EXTENSIONS: [(&str, Format); 4] = [
    (".zip", Format::Zip),
    (".tar.gz", Format::TarGz),
    (".tgz", Format::TarGz),
    (".tar", Format::Tar),
];

impl Format {
    /// Returns the format for a file name, and the name without the extension.
    pub fn of(name: &str) -> Option<(Self, &str)> {
        EXTENSIONS.iter().find_map(|(extension, format)| {
            let (stem, end) = name.split_at_checked(name.len().checked_sub(extension.len())?)?;
            (end.eq_ignore_ascii_case(extension) && !stem.is_empty()).then_some((*format, stem))
        })
    }
}

pub fn read(path: &Path, format: Format) -> Result<Tree, String> {
    let file = File::open(path).map_err(|error| broken(&error))?;
    match format {
        Format::Zip => read_zip(file),
        Format::Tar => read_tar(file),
        Format::TarGz => read_tar(MultiGzDecoder::new(file)),
    }
}

fn broken(error: &dyn std::error::Error) -> String {
    format!("the archive is damaged or has the wrong extension: {error}")
}

fn read_zip(file: File) -> Result<Tree, String> {
    let mut bytes = Vec::new();
    file.take(tree::BYTES).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if bytes.len() as u64 == tree::BYTES {
        return Err(tree::too_large());
    }
    let mut archive = ZipArchive::new(Cursor::new(bytes)).map_err(|error| broken(&error))?;
    let mut tree = Tree::default();
    for number in 0..archive.len() {
        let file = archive.by_index(number).map_err(|error| broken(&error))?;
        let name = tree::clean(&file.name().map_err(|error| broken(&error))?)?;
        if file.is_symlink() {
            return Err(is_a_link(&name));
        }
        if file.is_file() && tree::is_needed(&name) {
            tree.add(name, file)?;
        }
    }
    Ok(tree)
}

fn read_tar(stream: impl Read) -> Result<Tree, String> {
    let mut archive = tar::Archive::new(stream.take(tree::BYTES));
    let mut tree = Tree::default();
    let result = add_entries(&mut archive, &mut tree);
    // Reaching the limit can look like a damaged archive.
    if archive.into_inner().limit() == 0 {
        return Err(tree::too_large());
    }
    result.map(|()| tree)
}

fn add_entries(archive: &mut tar::Archive<impl Read>, tree: &mut Tree) -> Result<(), String> {
    for entry in archive.entries().map_err(|error| broken(&error))? {
        let entry = entry.map_err(|error| broken(&error))?;
        let name = tree::clean(&String::from_utf8_lossy(&entry.path_bytes()))?;
        let kind = entry.header().entry_type();
        if kind.is_symlink() || kind.is_hard_link() {
            return Err(is_a_link(&name));
        }
        if kind.is_file() && tree::is_needed(&name) {
            let size = entry.size();
            if tree.add(name, entry)? != size {
                return Err(broken(&io::Error::from(io::ErrorKind::UnexpectedEof)));
            }
        }
    }
    Ok(())
}

fn is_a_link(name: &str) -> String {
    format!("`{name}` is a link: replace it with the file itself")
}
