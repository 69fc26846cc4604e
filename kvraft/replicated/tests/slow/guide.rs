//! Checks the guide in `docs/embed`, which is also in the package's documentation.

const PAGES: [&str; 3] = [
    include_str!("../../guide/start.txt"),
    include_str!("../../guide/tables.txt"),
    include_str!("../../guide/versions.txt"),
];
const QUEUE: [&str; 2] = [
    include_str!("../../examples/queue/src/lib.rs"),
    include_str!("../../examples/queue/src/main.rs"),
];
const OTHERS: [&str; 6] = [
    include_str!("../../examples/counter.rs"),
    include_str!("../../examples/queue/tests/simulated.rs"),
    include_str!("../../examples/ledger/ledger.rs"),
    include_str!("../../examples/ledger/main.rs"),
    include_str!("fees.rs"),
    include_str!("../all/local.rs"),
];

#[test]
fn the_guide_equals_the_manual() {
    let originals = [
        ("LIBRARY", "start", include_str!("../../../../docs/embed/LIBRARY.md")),
        ("TABLES", "tables", include_str!("../../../../docs/embed/TABLES.md")),
        ("VERSIONS", "versions", include_str!("../../../../docs/embed/VERSIONS.md")),
    ];
    for (page, (from, to, original)) in PAGES.into_iter().zip(originals) {
        assert!(
            page == original,
            "the guide differs from the manual. Edit only the manual, and then run: \
             cp docs/embed/{from}.md kvraft/replicated/guide/{to}.txt"
        );
    }
}

#[test]
fn the_guide_quotes_its_examples() {
    let words = |text: &str| text.split_whitespace().collect::<String>();
    let examples = words(&[QUEUE.concat(), OTHERS.concat()].concat());
    for page in PAGES {
        let blocks: Vec<_> =
            page.split("\n```rust\n").skip(1).filter_map(|it| it.split("\n```").next()).collect();
        assert!(!blocks.is_empty());
        for block in blocks {
            assert!(
                examples.contains(&words(block)),
                "an example has changed; update the guide:\n{block}"
            );
        }
    }
    assert!(QUEUE.concat().lines().count() <= 150);
}

#[test]
fn the_page_on_clients_quotes_its_examples() {
    let page = include_str!("../../../../docs/embed/CLIENTS.md");
    assert!(page.contains(include_str!("../../examples/clerk.rs")));
    assert!(page.contains(include_str!("../../examples/resume.rs")));
    assert!(page.contains(include_str!("../../examples/tickets.rs")));
}

/// A link to a file leads nowhere in the package's documentation.
#[test]
fn each_link_to_another_page_has_a_target_in_the_documentation() {
    let targets = include_str!("../../guide/links.txt");
    for page in PAGES {
        let is_inline_link = |it: &str| !it.starts_with('#');
        assert_eq!(page.split("](").skip(1).find(|it| is_inline_link(it)), None);
        for (label, _) in page.lines().filter_map(|line| line.split_once("]: ")) {
            assert!(targets.contains(&format!("{label}]: ")), "guide/links.txt lacks {label}]");
        }
    }
}
