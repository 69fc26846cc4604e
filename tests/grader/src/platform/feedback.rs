//! Packs the students' reports into the zip that Moodle or Canvas imports as feedback.

use super::Origin;
use crate::report;
use crate::score::Scored;
use crate::submission::{Format, Source};
use flate2::Compression;
use flate2::write::GzEncoder;
use std::fs;
use std::io::{self, Cursor, Write};
use std::path::Path;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

/// The name of the zip in the folder of the results.
pub(crate) const FILE: &str = "feedback.zip";

/// Paths with contents.
type Files = Vec<(String, Vec<u8>)>;

/// Returns the zip, or `None` if the platforms can take no feedback for these submissions. `out` is
/// the folder of the results.
pub(crate) fn archive(
    out: &Path,
    sources: &[Source],
    results: &[Scored],
) -> io::Result<Option<Vec<u8>>> {
    let mut files = Files::new();
    for source in sources {
        let Some(result) = results.iter().find(|it| it.grade.submission == source.name) else {
            continue;
        };
        match &source.origin {
            Some(Origin::Moodle { id }) => {
                let folder = folder_in_moodle(source, id);
                for (path, bytes) in pages(out, result)? {
                    files.push((format!("{folder}/{path}"), bytes));
                }
            }
            Some(Origin::Canvas { has_files: true, .. }) => {
                files.extend(of_canvas(out, source, result)?);
            }
            _ => {}
        }
    }
    if files.is_empty() { Ok(None) } else { zip(&files).map(Some) }
}

/// Returns the folder in which Moodle looks for a student's feedback.
fn folder_in_moodle(source: &Source, id: &str) -> String {
    // Moodle takes the second word between underscores for the participant.
    let name = source.name.rsplit_once('_').map_or("", |it| it.0).replace('_', " ");
    // Before version 4.1, Moodle writes and needs an underscore at the end. Later ones accept it.
    let mut paths = source.entries.iter().flat_map(|it| it.keys());
    let is_old = paths.any(|it| it.ends_with('_') || it.contains("_assignsubmission_file_"));
    format!("{name}_{id}_assignsubmission_file{}", if is_old { "_" } else { "" })
}

/// Returns a student's page and its timelines.
fn pages(out: &Path, result: &Scored) -> io::Result<Files> {
    let folder = out.join(&result.folder);
    let mut files = vec![("feedback.html".to_string(), fs::read(folder.join("index.html"))?)];
    let scenarios = result.grade.labs.iter().flat_map(|lab| &lab.scenarios);
    for facts in scenarios.flat_map(|it| &it.failures).filter_map(|it| it.facts.as_ref()) {
        if let Some(picture) = &facts.picture {
            files.push((picture.clone(), fs::read(folder.join(picture))?));
        }
    }
    Ok(files)
}

/// Returns the feedback under the name of a file that the student has uploaded. Canvas finds the
/// submission by the numbers in that name, and shows the feedback with the name of the upload. So
/// an archive gets an archive of the same format, and any other file gets text.
fn of_canvas(
    out: &Path,
    source: &Source,
    result: &Scored,
) -> io::Result<Option<(String, Vec<u8>)>> {
    let paths = source.entries.iter().flat_map(|it| it.keys());
    let names: Vec<&str> = paths.filter_map(|it| it.rsplit('/').next()).collect();
    let archive = names.iter().find(|it| Format::of(it).is_some());
    let text = names.iter().find(|it| Path::new(it).extension().is_some_and(|it| it == "rs"));
    let Some(name) = archive.or(text).or(names.first()) else { return Ok(None) };
    let bytes = match Format::of(name) {
        Some((Format::Zip, _)) => zip(&pages(out, result)?)?,
        Some((Format::Tar, _)) => tar(&pages(out, result)?)?,
        Some((Format::TarGz, _)) => {
            let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
            gzip.write_all(&tar(&pages(out, result)?)?)?;
            gzip.finish()?
        }
        None => report::as_text(result).into_bytes(),
    };
    Ok(Some(((*name).to_string(), bytes)))
}

fn zip(files: &Files) -> io::Result<Vec<u8>> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in files {
        zip.start_file(name.as_str(), SimpleFileOptions::default())?;
        zip.write_all(bytes)?;
    }
    Ok(zip.finish()?.into_inner())
}

fn tar(files: &Files) -> io::Result<Vec<u8>> {
    let mut tar = tar::Builder::new(Vec::new());
    for (name, bytes) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o644);
        tar.append_data(&mut header, name, &bytes[..])?;
    }
    tar.into_inner()
}
