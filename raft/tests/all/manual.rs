//! The page about own loops quotes code that runs as a test.

fn unindent(code: &str) -> String {
    code.trim().lines().map(str::trim).collect::<Vec<_>>().join("\n")
}

#[test]
fn the_page_quotes_tested_code() {
    let page = include_str!("../../../docs/embed/RAFT.md");
    let tested = [include_str!("../../examples/tally.rs"), include_str!("persisters.rs")];
    let excerpts: Vec<_> = page.split("\n```").filter_map(|it| it.strip_prefix("rust")).collect();
    assert!(!excerpts.is_empty(), "the page has no excerpts");
    for excerpt in excerpts {
        let is_tested = tested.iter().any(|code| unindent(code).contains(&unindent(excerpt)));
        assert!(is_tested, "RAFT.md quotes code that no test has:{excerpt}");
    }
}

#[test]
fn the_example_names_no_other_crate() {
    let example = include_str!("../../examples/tally.rs");
    let code = example.replace("raft::labrpc::", "").replace("raft::labgob::", "");
    for other in ["labrpc::", "labgob::", "serde", "runtime::", "tempfile::"] {
        assert!(!code.contains(other), "tally.rs needs {other}");
    }
}
