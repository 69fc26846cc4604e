//! Checks the examples in `docs/embed/LIBRARY.md`.

const GUIDE: &str = include_str!("../../../../docs/embed/LIBRARY.md");
const QUEUE: [&str; 2] = [
    include_str!("../../examples/queue/src/lib.rs"),
    include_str!("../../examples/queue/src/main.rs"),
];
const OTHERS: [&str; 2] = [
    include_str!("../../examples/counter.rs"),
    include_str!("../../examples/queue/tests/simulated.rs"),
];

#[test]
fn the_guide_quotes_its_examples() {
    let words = |text: &str| text.split_whitespace().collect::<String>();
    let examples = words(&[QUEUE, OTHERS].concat().concat());
    let blocks: Vec<_> =
        GUIDE.split("\n```rust\n").skip(1).filter_map(|it| it.split("\n```").next()).collect();
    assert!(!blocks.is_empty());
    for block in blocks {
        assert!(
            examples.contains(&words(block)),
            "an example has changed; update the guide:\n{block}"
        );
    }
    assert!(QUEUE.concat().lines().count() <= 150);
}
