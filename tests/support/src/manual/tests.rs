use crate::manual::{is_mistake, lines, pages};
use clap::{Command, arg, value_parser};
use serde_json::Value;
use std::fs;

/// The programs that use clap, and the file in which each has its test.
const WITH_PARSER: [(&str, &str); 10] = [
    ("designs", "tests/designs/src/main.rs"),
    ("exhaustive", "tests/exhaustive/src/main.rs"),
    ("grader", "tests/grader/src/cli/arguments.rs"),
    ("handout", "tests/handout/src/main.rs"),
    ("kvraft", "kvraft/server/src/cli.rs"),
    ("lab", "tests/lab/src/cli.rs"),
    ("mutants", "tests/mutants/src/main.rs"),
    ("playground", "tests/playground/src/main.rs"),
    ("redis", "kvraft/server/fuzz/src/main.rs"),
    ("torture", "kvraft/server/torture/src/main.rs"),
];

/// Programs in packages outside the workspace.
const OUTSIDE: [(&str, &str); 2] = [
    ("simulators", "tests/benches/simulators/src/main.rs"),
    ("tikv", "tests/workload/examples/tikv/src/main.rs"),
];

fn read(path: &str) -> String {
    fs::read_to_string(pages::root().join(path)).unwrap()
}

/// Returns the name and the main source file of each program and example.
fn programs() -> Vec<(String, String)> {
    let mut cargo = std::process::Command::new(env!("CARGO"));
    let output = cargo.args(["metadata", "--no-deps", "--format-version=1"]).output().unwrap();
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    let mut programs = Vec::from(OUTSIDE.map(|(name, path)| (name.into(), path.into())));
    for package in metadata["packages"].as_array().unwrap() {
        for target in package["targets"].as_array().unwrap() {
            if target["kind"][0] == "bin" || target["kind"][0] == "example" {
                let text = |key: &str| target[key].as_str().unwrap().to_string();
                programs.push((text("name"), text("src_path")));
            }
        }
    }
    programs
}

#[test]
fn each_parser_has_its_test() {
    for (program, path) in WITH_PARSER {
        assert!(read(path).contains("manual::check"), "{program} has no test in {path}");
    }
}

/// Small examples compare their arguments with string literals.
#[test]
fn the_other_programs_exist_and_know_their_arguments() {
    let programs = programs();
    for line in pages::command_lines() {
        let (page, program) = (&line.page, &line.words[0]);
        let has_parser = WITH_PARSER.iter().any(|(name, _)| name == program);
        if !line.is_run_by_cargo || has_parser || program == "NAME" {
            continue;
        }
        let found = programs.iter().find(|(name, _)| name == program);
        let (_, path) = found.unwrap_or_else(|| panic!("{page}: there is no program {program}"));
        for word in &line.words[1..] {
            if word.chars().all(|it| it.is_ascii_lowercase() || it == '-') {
                assert!(read(path).contains(&format!("\"{word}\"")), "{page}: {program} {word}");
            }
        }
    }
}

#[test]
fn the_scripts_have_the_steps_and_benchmarks_that_the_manual_names() {
    for line in pages::command_lines() {
        let script = line.words[0].as_str();
        for name in line.words[1..].iter().take_while(|it| it.starts_with(char::is_lowercase)) {
            let exists = match script {
                ".ci/run" | ".ci/tools" => read(script).contains(&format!("\n{name}() ")),
                "tests/benches/run" => {
                    read("tests/benches/benchmarks.toml").contains(&format!("\n[{name}]"))
                }
                _ => continue,
            };
            assert!(exists, "{}: {script} has no {name}", line.page);
        }
    }
}

#[test]
fn commands_are_found_in_sentences_pipes_loops_and_containers() {
    let page = "Run `kvraft lead\n2`, after adding `kvraft = { git = \"URL\" }`.
```console
$ cargo run --release --bin kvraft -- --groups 2   # a comment
kvraft prints this
```
```sh
cat file | A=1 target/dist/kvraft restore - \\
    'new data' > log
for pod in a b; do kubectl exec $pod -- kvraft status ADDRESS; done
ssh db1 sudo -u kvraft kvraft balance
kubectl exec a -- sh -c 'kvraft check'
sudo install -o kvraft password
```";
    let lines = lines::find("README.md", page);
    let ours = lines.iter().filter(|line| line.words[0] == "kvraft");
    let found: Vec<_> = ours.map(|line| line.words[1..].join(",")).collect();
    assert_eq!(
        found,
        ["lead,2", "--groups,2", "restore,-,new data", "status,127.0.0.1:7001", "balance", "check"]
    );
}

#[test]
fn a_sentence_may_omit_arguments_but_not_invent_them() {
    let wait = arg!(--wait <SECONDS>).value_parser(value_parser!(u8));
    let parser = Command::new("it").subcommand(Command::new("lead").args([arg!(<ID>), wait]));
    let is_refused = |markdown: String| {
        let line = &lines::find("README.md", &markdown)[0];
        parser.clone().try_get_matches_from(&line.words).is_err_and(|it| is_mistake(line, &it))
    };
    for (line, in_sentence, in_block) in [
        ("it lead 2 --wait 5", false, false),
        ("it lead", false, true),
        ("it lead 2 --wait", false, true),
        ("it lead --wait soon", true, true),
        ("it lead --now", true, true),
        ("it local", true, true),
    ] {
        assert_eq!(is_refused(format!("`{line}`")), in_sentence, "{line}");
        assert_eq!(is_refused(format!("```sh\n{line}\n```")), in_block, "{line}");
    }
}
