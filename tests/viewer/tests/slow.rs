//! Checks that `docs/learn/PROTOCOLS.md` quotes the example `token_ring` and its output.

#[path = "../examples/token_ring.rs"]
#[allow(dead_code, reason = "the test doesn't call `main`")]
mod token_ring;

const GUIDE: &str = include_str!("../../../docs/learn/PROTOCOLS.md");

/// Returns the contents of the guide's blocks in a language.
fn blocks(language: &str) -> impl Iterator<Item = &str> {
    let start = format!("\n```{language}\n");
    let blocks: Vec<&str> = GUIDE.split(&start).skip(1).collect();
    blocks.into_iter().map(|block| block.split("\n```").next().expect("a split is never empty"))
}

#[test]
fn the_guide_quotes_the_example() {
    let is_code = |line: &&str| !line.is_empty() && !line.starts_with("//!");
    let quoted: Vec<&str> = blocks("rust").flat_map(str::lines).filter(is_code).collect();
    let example = include_str!("../examples/token_ring.rs").lines().filter(is_code);
    for (line, quoted) in example.clone().zip(&quoted) {
        assert_eq!(line, *quoted, "the guide should have the whole example");
    }
    assert_eq!(example.count(), quoted.len());
}

#[test]
fn the_guide_quotes_the_output() {
    token_ring::simulation(false).seeds(0..100).check();
    let output = token_ring::simulation(true).run().unwrap_err().to_string();
    let (_command, quoted) = blocks("console").next().unwrap().split_once('\n').unwrap();
    for part in quoted.split('…') {
        assert!(output.contains(part), "the guide should quote:\n{output}");
    }
}
