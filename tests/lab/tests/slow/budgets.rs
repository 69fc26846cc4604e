//! Keeps the manual short: each page has a budget of words, in `budgets.txt`.

use crate::links::{pages, root};
use std::collections::BTreeMap;
use std::fs;

/// The limit for the sum of all budgets.
const MAX_WORDS: usize = 72_000;

#[test]
fn each_page_is_within_its_budget() {
    let docs = root().join("docs");
    let mut budgets = BTreeMap::new();
    for line in include_str!("budgets.txt").lines() {
        let (words, page) = line.trim().split_once(' ').expect("a line has two words");
        budgets.insert(docs.join(page), words.parse::<usize>().expect("a budget is a number"));
    }
    let total: usize = budgets.values().sum();
    assert!(total <= MAX_WORDS, "the budgets add up to {total} words, above {MAX_WORDS}");

    let mut too_long = Vec::new();
    for page in pages(&docs) {
        let text = fs::read_to_string(&page).expect("the page can be read");
        let words = text.split_whitespace().count();
        let budget = budgets.remove(&page).unwrap_or(0);
        if words > budget {
            too_long.push(format!("{}: {words} words, with a budget of {budget}", page.display()));
        }
    }
    assert!(
        too_long.is_empty(),
        "cut a topic, or move words from another page's budget in budgets.txt: {too_long:#?}"
    );
    assert!(budgets.is_empty(), "these pages of budgets.txt don't exist: {budgets:#?}");
}
