//! Checks that the sources have each message that the manual's page of errors quotes.
//!
//! The first cell of each row quotes a message, in which `…` stands for any text.

use std::fs;
use std::path::Path;

const PAGE: &str = include_str!("../../../../docs/use/ERRORS.md");

/// The folders with the packages of the store and the library.
const PRODUCT: [&str; 2] = ["kvraft", "labrpc"];

/// Returns the code of the Rust files below a folder, without their tests and comments.
fn sources(folder: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).expect("the folder exists") {
        let path = entry.expect("the folder can be read").path();
        if ["target", "tests", "tests.rs"].iter().any(|it| path.ends_with(it)) {
            continue;
        }
        if path.is_dir() {
            found.extend(sources(&path));
        } else if path.extension().is_some_and(|it| it == "rs") {
            found.push(code(&fs::read_to_string(&path).expect("the file can be read")));
        }
    }
    found
}

/// Drops tests and comments, and joins the lines of strings that continue after a backslash.
fn code(source: &str) -> String {
    let mut code = String::new();
    let lines = source.lines().map(str::trim_start).take_while(|line| *line != "mod tests {");
    for line in lines.filter(|line| !line.starts_with("//")) {
        if let Some(continued) = line.strip_suffix('\\') {
            code += continued;
        } else {
            code += line;
            code += "\n";
        }
    }
    code
}

/// Returns whether a line has all pieces of a quoted message, in their order.
fn has_message(line: &str, quoted: &str) -> bool {
    let mut rest = line;
    for piece in quoted.split('…').map(str::trim) {
        let Some((_, after)) = rest.split_once(piece) else { return false };
        rest = after;
    }
    true
}

#[test]
fn the_page_of_errors_quotes_real_messages() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let code = PRODUCT.map(|folder| sources(&root.join(folder)).concat()).concat();
    let rows = PAGE.lines().filter_map(|line| line.strip_prefix("| `"));
    let quoted: Vec<&str> = rows.map(|row| row.split_once("` |").expect(row).0).collect();
    assert!(!quoted.is_empty(), "the page quotes no message");
    let lines: Vec<&str> = code.lines().filter(|line| line.contains('"')).collect();
    let is_missing = |message: &&str| !lines.iter().any(|line| has_message(line, message));
    let missing: Vec<&str> = quoted.into_iter().filter(is_missing).collect();
    assert!(missing.is_empty(), "update docs/use/ERRORS.md, because no source has {missing:#?}");
}

#[test]
fn comments_and_tests_have_no_messages() {
    let source = "// \"a b\"\nfail(\"c {x} \\\n    d\");\nmod tests {\n\"e f\"\n}";
    let has = |quoted| code(source).lines().any(|line| has_message(line, quoted));
    assert!(has("c … d"));
    assert!(!has("d … c") && !has("a b") && !has("e f"));
}
