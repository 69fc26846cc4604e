//! Finds global variables, through which simulated servers could share state without messages.

use proc_macro2::{LexError, TokenStream, TokenTree};
use std::collections::BTreeMap;

/// The words that create state outside of a server.
const FORBIDDEN: [&str; 3] = ["static", "thread_local", "set_hook"];

/// Returns a line such as ``lab2/src/lib.rs:12: `static`: …`` for each global variable.
pub fn global_variables(
    package: &str,
    sources: &BTreeMap<String, String>,
) -> impl Iterator<Item = String> {
    sources.iter().flat_map(move |(file, text)| {
        let found = find_in(text).unwrap_or_else(|error| {
            vec![(error.span().start().line, format!("not valid Rust: {error}"))]
        });
        found.into_iter().map(move |(line, what)| format!("{package}/{file}:{line}: {what}"))
    })
}

fn find_in(text: &str) -> Result<Vec<(usize, String)>, LexError> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    // The compiler skips a `#!` line, but `proc_macro2` reads it. A quote in this line would hide the code after it.
    if text.strip_prefix("#!").is_some_and(|rest| !rest.starts_with('[')) {
        return Ok(vec![(1, "remove the `#!` line: a library isn't a script".to_string())]);
    }
    let mut found = Vec::new();
    // This is a list and not a recursion, because a hostile file can be nested very deeply.
    let mut streams = vec![without_tests(text.parse()?)];
    while let Some(stream) = streams.pop() {
        let mut is_lifetime = false;
        for token in stream {
            match &token {
                TokenTree::Group(group) => streams.push(group.stream()),
                TokenTree::Ident(word) if !is_lifetime => {
                    let name = word.to_string();
                    let name = name.trim_start_matches("r#");
                    if FORBIDDEN.contains(&name) {
                        let line = word.span().start().line;
                        found.push((line, format!(
                            "`{name}`: servers may share state only through messages; move the state into the \
                             server, or use a `const`"
                        )));
                    }
                }
                _ => {}
            }
            is_lifetime = matches!(&token, TokenTree::Punct(it) if it.as_char() == '\'');
        }
    }
    // `proc_macro2` keeps a copy of each parsed text, to find line numbers. This frees the copies.
    proc_macro2::extra::invalidate_current_thread_spans();
    found.sort();
    Ok(found)
}

/// Drops the contents of `#[cfg(test)] mod …`, which isn't compiled.
fn without_tests(stream: TokenStream) -> TokenStream {
    let tokens: Vec<TokenTree> = stream.into_iter().collect();
    let is_test_module = |at: usize| {
        matches!(&tokens[at], TokenTree::Group(_))
            && at >= 3
            && is_cfg_test(&tokens[at - 3])
            && is_word(&tokens[at - 2], "mod")
    };
    (0..tokens.len()).filter(|at| !is_test_module(*at)).map(|at| tokens[at].clone()).collect()
}

fn is_cfg_test(token: &TokenTree) -> bool {
    let TokenTree::Group(attribute) = token else { return false };
    let mut inner = attribute.stream().into_iter();
    let (Some(cfg), Some(TokenTree::Group(test)), None) =
        (inner.next(), inner.next(), inner.next())
    else {
        return false;
    };
    is_word(&cfg, "cfg") && test.stream().into_iter().map(|it| is_word(&it, "test")).eq([true])
}

fn is_word(token: &TokenTree, word: &str) -> bool {
    matches!(token, TokenTree::Ident(it) if it == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(text: &str) -> Vec<usize> {
        find_in(text).unwrap().into_iter().map(|(line, _)| line).collect()
    }

    #[test]
    fn finds_global_variables() {
        assert_eq!(lines("fn a() {}\nstatic X: u8 = 0;"), [2]);
        assert_eq!(lines("fn a() {\n  static mut X: u8 = 0; }\nthread_local! {}"), [2, 3]);
        assert_eq!(lines("macro_rules! m { () => { static X: u8 = 0; } }"), [1]);
        assert_eq!(lines("m!(static); use std::thread_local as t; std::r#thread_local!{}"), [1; 3]);
        assert_eq!(lines("std::panic::set_hook(x);"), [1]);
        for hidden in ["#!/bin/sh", "\u{feff}#!/bin/sh", "#!\u{a0}["] {
            assert_eq!(lines(&format!("{hidden} \" \nstatic X: u8 = 0; //\"")), [1], "{hidden}");
        }
    }

    #[test]
    fn ignores_lifetimes_texts_and_tests() {
        let text = "// static\nconst X: &'static str = \"static\"; fn f<T: 'static>() {}\n\
                    #[cfg(test)] mod tests { static X: u8 = 0; }";
        assert_eq!(lines(text), [0; 0]);
        assert_eq!(lines("m! { #[cfg(test)] mod tests { static X: u8 = 0; } }"), [1]);
        assert_eq!(lines("#[cfg(not(test))] mod tests { static X: u8 = 0; }"), [1]);
    }

    #[test]
    fn hostile_files_are_no_problem() {
        assert_eq!(find_in("fn a() {}\nfn b() {").unwrap_err().span().start().line, 2);
        let deep = format!("{}static{}", "(".repeat(200_000), ")".repeat(200_000));
        assert_eq!(lines(&deep), [1]);
        assert_eq!(lines(&"static ".repeat(60_000)).len(), 60_000);
    }
}
