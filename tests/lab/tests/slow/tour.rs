//! Checks that the code which `docs/internals/RAFT.md` quotes or names is in `raft/src`.

use std::fs;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn tour() -> String {
    fs::read_to_string(root().join("docs/internals/RAFT.md")).expect("the page exists")
}

/// Returns the text of a file, or of all files below a folder.
fn sources(path: &Path) -> String {
    if path.is_file() {
        return fs::read_to_string(path).expect("the file can be read");
    }
    let entries = fs::read_dir(path).expect("the folder exists");
    entries.map(|entry| sources(&entry.expect("the folder can be read").path())).collect()
}

fn unindent(code: &str) -> String {
    code.trim().lines().map(str::trim).collect::<Vec<_>>().join("\n")
}

/// In an excerpt, the line `// ...` stands for omitted lines.
#[test]
fn the_excerpts_are_in_the_sources() {
    let tour = tour();
    let code = unindent(&sources(&root().join("raft/src")));
    let excerpts: Vec<_> = tour.split("\n```").filter_map(|it| it.strip_prefix("rust")).collect();
    assert!(!excerpts.is_empty(), "the tour has no excerpts");
    for excerpt in excerpts {
        let mut rest = code.as_str();
        for part in excerpt.split("// ...") {
            let Some((_, after)) = rest.split_once(&unindent(part)) else {
                panic!("RAFT.md quotes code that isn't in raft/src:{part}");
            };
            rest = after;
        }
    }
}

/// The tour names each function as `Type::function`.
#[test]
fn the_named_functions_are_in_the_sources() {
    let prose: String = tour().split("\n```").step_by(2).collect();
    let code = sources(&root().join("raft/src"));
    let quoted = prose.split('`').skip(1).step_by(2);
    let names: Vec<_> = quoted.filter_map(|it| it.split_once("::")).collect();
    assert!(!names.is_empty(), "the tour names no functions");
    for (owner, function) in names {
        let defines_it = |block: &str| {
            let Some((head, rest)) = block.split_once(" {") else { return false };
            let body = rest.split("\n}").next().unwrap_or_default();
            head.ends_with(&format!(" {owner}"))
                && ['(', '<'].iter().any(|next| body.contains(&format!("fn {function}{next}")))
        };
        assert!(
            code.split("\nimpl").any(defines_it),
            "RAFT.md names `{owner}::{function}`, which isn't in raft/src"
        );
    }
}
