//! Checks that the links and paths in the docs lead somewhere.

use std::fs;
use std::path::{Path, PathBuf};

/// Words that begin with one of these folders and a slash are paths from the root of the repository.
const FOLDERS: [&str; 8] =
    ["docs", "kvraft", "labgob", "labrpc", "raft", "shardkv", "shardmaster", "tests"];

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the Markdown files below a folder, except those in build folders and hidden folders.
pub fn pages(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).expect("the folder exists") {
        let entry = entry.expect("the folder can be read");
        let kind = entry.file_type().expect("the entry has a type");
        let is_hidden = entry.file_name().to_string_lossy().starts_with('.');
        let path = entry.path();
        if kind.is_dir() && !is_hidden && !path.ends_with("target") {
            found.extend(pages(&path));
        } else if kind.is_file() && path.extension().is_some_and(|it| it == "md") {
            found.push(path);
        }
    }
    found
}

/// Returns a page without its blocks of code.
fn text(page: &Path) -> String {
    fs::read_to_string(page).expect("the page can be read").split("\n```").step_by(2).collect()
}

/// Returns the anchor that GitHub gives to a heading.
fn anchor(heading: &str) -> String {
    let heading = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    heading.chars().filter(|it| it.is_alphanumeric() || "-_".contains(*it)).collect()
}

fn leads_somewhere(page: &Path, link: &str) -> bool {
    let (path, heading) = link.split_once('#').unwrap_or((link, ""));
    let target = page.parent().expect("a page is in a folder").join(path);
    let target = if path.is_empty() { page } else { &target };
    let is_heading = |line: &str| line.starts_with('#') && anchor(line) == heading;
    if let Some(lesson) = heading.strip_prefix("lesson=") {
        return fs::read_to_string(target)
            .is_ok_and(|it| it.contains(&format!("data-lesson=\"{lesson}\"")));
    }
    target.exists() && (heading.is_empty() || text(target).lines().any(is_heading))
}

/// Returns the paths in a text that exist neither below the root nor beside the page.
fn dead_paths<'a>(page: &Path, text: &'a str) -> Vec<&'a str> {
    let mut dead = Vec::new();
    for word in text.split(|it: char| it.is_whitespace() || "`[]".contains(it)) {
        let word = word.trim_end_matches(['.', ',', ':', ';']);
        let is_path = word.split_once('/').is_some_and(|(folder, _)| FOLDERS.contains(&folder));
        if is_path && !root().join(word).exists() && !page.with_file_name(word).exists() {
            dead.push(word);
        }
    }
    dead
}

#[test]
fn links_and_paths_lead_somewhere() {
    let mut broken = Vec::new();
    let pages = pages(&root());
    for page in &pages {
        let text = text(page);
        let links = text.split("](").skip(1).filter_map(|it| Some(it.split_once(')')?.0));
        let defined =
            text.lines().filter_map(|it| Some(it.strip_prefix('[')?.split_once("]: ")?.1));
        let links =
            links.chain(defined).filter(|it| !it.contains("://") && !leads_somewhere(page, it));
        // In this page, `raft/figure_8` is the name of a planted bug.
        let paths = if page.ends_with("RESULTS.md") { Vec::new() } else { dead_paths(page, &text) };
        broken.extend(links.chain(paths).map(|it| format!("{}: {it}", page.display())));
    }
    assert!(broken.is_empty(), "these links and paths lead nowhere: {broken:#?}");
}

#[test]
fn the_book_and_the_index_have_every_page() {
    let docs = root().join("docs");
    let (summary, index) = (text(&docs.join("SUMMARY.md")), text(&docs.join("README.md")));
    for page in pages(&docs) {
        let name = page.strip_prefix(&docs).expect("it is below").to_string_lossy();
        let link = format!("]({})", name.replace('\\', "/"));
        if name != "SUMMARY.md" {
            assert!(summary.contains(&link), "{name} is not in docs/SUMMARY.md");
        }
        // The labs have an index of their own.
        if page.parent() != Some(&docs) && !page.starts_with(docs.join("labs")) {
            assert!(index.contains(&link), "{name} is not in docs/README.md");
        }
    }
}
