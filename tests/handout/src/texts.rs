//! What students read and edit: chapters, skeletons, their README and their workflow.

use crate::course::{Course, LABS};
use crate::{Files, paths_below, read, read_text};
use std::fmt::Write;
use std::path::Path;

/// Every hand-out has these files as they are.
const COMMON: [&str; 12] = [
    ".gitattributes",
    "LICENSE-APACHE",
    "LICENSE-MIT",
    "rustfmt.toml",
    "docs/learn/TRACES.md",
    "docs/playground.html",
    "docs/pictures/failure.png",
    "docs/pictures/figure-8.png",
    "docs/labs/.cargo/config.toml",
    "docs/labs/TESTS.md",
    "docs/labs/lab0.md",
    "tests/handout/templates/master.rs",
];

/// What changes in a skeleton without the solution of an earlier lab: that lab, a text, and its replacement.
const OWN: [(&str, &str, &str); 7] = [
    (
        "lab2",
        "the reference solution, until you replace it with your own.\npub type Raft = lab::raft::Raft;",
        "your own.\npub type Raft = lab2::Raft;",
    ),
    (
        "rsm",
        "The reference solution of the lab `rsm`, until you replace it with your own.",
        "Your solution of the lab `rsm`.",
    ),
    ("rsm", "lab::ReferenceRsm<Group>", "rsm::Rsm<Group>"),
    ("lab4a", "use lab::kvraft::rsm::ClientMessage;\n", ""),
    (
        "lab4a",
        "Master(ClientMessage<lab::shardmaster::Op, lab::shardmaster::Reply>)",
        "Master(<lab4a::Lab as lab::Lab4A>::Message)",
    ),
    (
        "lab4a",
        "Self::Master(ClientMessage::Request(_)) | ",
        "Self::Master(message) => message.kind(),\n            ",
    ),
    ("lab4a", "Self::Master(ClientMessage::Reply(_)) | ", ""),
];

/// Returns the files of a lab's skeleton, by their paths in its folder. It builds on the student's own earlier labs, except
/// where `is_given` is true.
pub fn skeleton(root: &Path, lab: &str, is_given: impl Fn(&str) -> bool) -> Result<Files, String> {
    let bases = LABS.iter().filter(|it| it.0 == lab).flat_map(|it| it.1);
    let own: Vec<&str> = bases.copied().filter(|it| !is_given(it)).collect();
    let (folder, mut files) = (format!("docs/labs/{lab}"), Files::new());
    for path in paths_below(root, &folder)? {
        let (name, mut text) = (&path[folder.len() + 1..], read_text(root, &path)?);
        if name == "src/master.rs" && own.contains(&"lab4a") {
            text = include_str!("../templates/master.rs").into();
        }
        for (_, old, new) in OWN.iter().filter(|it| own.contains(&it.0)) {
            text = text.replace(old, new);
        }
        for base in own.iter().filter(|_| name == "Cargo.toml") {
            text = text.replace(
                "[dependencies]\n",
                &format!("[dependencies]\n{base} = {{ path = \"../{base}\" }}\n"),
            );
        }
        files.insert(name.to_string(), text.into());
    }
    Ok(files)
}

pub(crate) fn files(root: &Path, course: &Course) -> Result<Files, String> {
    let (mut files, mut table) = (Files::new(), String::new());
    // Later chapters refer to earlier ones, and all chapters are without solutions.
    let chapters = LABS.map(|(lab, _)| format!("docs/labs/{lab}.md"));
    for path in chapters.iter().map(String::as_str).chain(COMMON).chain(["docs/labs/SUMMARY.md"]) {
        files.insert(path.to_string(), read(root, path)?);
    }
    let mut sizes = Vec::new();
    for lab in &course.labs {
        let own = skeleton(root, lab, |it| course.gives(it))?;
        let sources =
            own.iter().filter(|(name, _)| name.starts_with("src/") && *name != "src/main.rs");
        let bytes = sources.flat_map(|(_, text)| text).filter(|it| **it != b'\r').count();
        sizes.push(format!("{lab}={bytes}"));
        files.extend(own.into_iter().map(|(name, text)| (format!("docs/labs/{lab}/{name}"), text)));
        let chapter = read_text(root, &format!("docs/labs/{lab}.md"))?;
        let title = chapter.lines().next().unwrap_or_default().trim_start_matches("# ");
        let _ = writeln!(table, "| [{title}](docs/labs/{lab}.md) | `docs/labs/{lab}` |");
    }
    let graded: Vec<_> =
        course.labs.iter().filter(|it| *it != "lab0").map(String::as_str).collect();
    let given = if course.given.is_empty() { "none".into() } else { course.given.join(", ") };
    let fill = |text: &str| {
        let text = text.replace("@TABLE@\n", &table).replace("@GIVEN@", &given);
        let text = text.replace("@SKELETONS@", &sizes.join(" | "));
        text.replace("@FIRST@", &course.labs[0]).replace("@LABS@", &graded.join(", ")).into_bytes()
    };
    files.insert("README.md".into(), fill(include_str!("../templates/README.txt")));
    files.insert(".gitignore".into(), b"target/\nfuzz-*.json\ncluster-[0-9]*/\n".into());
    if !graded.is_empty() {
        files.insert(
            ".github/workflows/labs.yml".into(),
            fill(include_str!("../templates/labs.yml")),
        );
    }
    Ok(files)
}

/// Turns links to files that the hand-out lacks into plain text.
pub(crate) fn remove_dead_links(files: &mut Files) {
    let pages: Vec<String> = files
        .keys()
        .filter(|it| Path::new(it).extension().is_some_and(|it| it == "md"))
        .cloned()
        .collect();
    for page in pages {
        let text = String::from_utf8_lossy(&files[&page]).into_owned();
        let (mut kept, mut rest) = (String::new(), text.as_str());
        while let Some((before, after)) = rest.split_once("](")
            && let Some((target, after)) = after.split_once(')')
        {
            kept += before;
            let is_local = !target.contains("://") && !target.starts_with('#');
            match kept
                .rfind('[')
                .filter(|_| is_local && !files.contains_key(&resolve(&page, target)))
            {
                Some(start) => _ = kept.remove(start),
                None => _ = write!(kept, "]({target})"),
            }
            rest = after;
        }
        files.insert(page, (kept + rest).into());
    }
}

/// Returns the path of the file that a link in a page names.
fn resolve(page: &str, target: &str) -> String {
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in target.split('#').take(1).flat_map(|it| it.split('/')) {
        if part == ".." { _ = parts.pop() } else { parts.push(part) }
    }
    parts.join("/")
}
