//! Checks the examples in `guide/service.txt`, the text of this package's module `guide`.

use clap::Parser;
use kvraft_server::serve::Serve;
use kvraft_server::with_config_file;
use std::ffi::OsStr;

const GUIDE: &str = include_str!("../../guide/service.txt");
const TEST: &str = include_str!("../../../../tests/harness/src/service/tester.rs");
const EXAMPLE: &str = include_str!("../../examples/lock_server.rs");
const EMBEDDED: &str = include_str!("../../examples/embedded.rs");
const LOCK: &str = include_str!("../../../examples/lock.rs");

/// Returns the contents of the guide's blocks in a language.
fn blocks(language: &str) -> Vec<&str> {
    let start = format!("\n```{language}\n");
    let blocks = GUIDE.split(&start).skip(1);
    blocks.map(|block| block.split("\n```").next().expect("a split is never empty")).collect()
}

#[test]
fn the_guide_quotes_its_examples() {
    let [test, code, embedded] = blocks("rust")[..] else { panic!("three blocks in Rust") };
    let documented = test.lines().map(|line| format!("/// {line}").trim_end().to_string() + "\n");
    let is_quoted = TEST.contains(&documented.collect::<String>());
    assert!(is_quoted, "the example of `test_service` has changed; update the guide");
    assert!(EXAMPLE.contains(code), "the example has changed; update the guide");
    assert!(EMBEDDED.contains(embedded), "the example has changed; update the guide");
    let console = blocks("console")[0];
    let commented = format!("//! {}\n", console.replace('\n', "\n//! "));
    assert!(EXAMPLE.contains(&commented), "the example has changed; update the guide");
}

/// Each example can be copied alone, so both have the service.
#[test]
fn the_examples_have_the_same_lock() {
    let lock = |example: &'static str| {
        let (_, rest) = example.split_once("\n#[derive(").expect("the lock is a struct");
        rest.split_once("\n    }\n}\n").expect("the `impl` ends").0
    };
    assert_eq!(lock(EXAMPLE), lock(LOCK));
}

#[test]
fn the_configuration_of_the_debian_package_is_valid() {
    const FILE: &str = include_str!("../../debian/server.toml");
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("server.toml");
    let check = |text: &str| {
        std::fs::write(&file, text).unwrap();
        let arguments = [OsStr::new("kvraft"), OsStr::new("--config"), file.as_os_str()];
        let arguments = with_config_file(arguments.map(Into::into)).unwrap();
        Serve::try_parse_from(arguments).unwrap();
    };
    let with_all_options = FILE.replace("\n#", "\n").replace("\n ", "\n# ");
    assert!(with_all_options.contains("\nmetrics = "));
    check(&with_all_options);
}
