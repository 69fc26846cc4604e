//! Extracts command lines from Markdown.

pub(crate) struct CommandLine {
    /// The file's path from the root of the repository.
    pub page: String,
    /// The program's name, and its arguments.
    pub words: Vec<String>,
    /// Whether the line stands in a sentence, rather than in a block of code.
    pub is_in_sentence: bool,
    #[cfg_attr(not(test), expect(dead_code, reason = "only this package's tests read it"))]
    pub is_run_by_cargo: bool,
}

pub(crate) fn find(page: &str, markdown: &str) -> Vec<CommandLine> {
    let mut found = Vec::new();
    for (position, part) in markdown.split("```").enumerate() {
        let is_in_sentence = position % 2 == 0;
        let lines = if is_in_sentence { code_spans(part) } else { typed_lines(part) };
        for command in lines.iter().flat_map(|line| commands(line)) {
            let is_run_by_cargo = command.len() > 1 && command[..2] == ["cargo", "run"];
            let words =
                if is_run_by_cargo { without_cargo(page, part, &command[2..]) } else { command };
            let words = words.iter().map(|word| filled_in(word).to_string()).collect();
            found.push(CommandLine { page: page.into(), words, is_in_sentence, is_run_by_cargo });
        }
    }
    found
}

fn code_spans(prose: &str) -> Vec<String> {
    prose.split('`').skip(1).step_by(2).map(|span| span.replace(['\r', '\n'], " ")).collect()
}

/// Returns the input in a shell block. If the block has prompts, its other lines are output.
fn typed_lines(block: &str) -> Vec<String> {
    let block = block.replace('\r', "").replace("\\\n", " ");
    let mut lines = block.lines().map(str::trim);
    if !matches!(lines.next(), Some("console" | "sh" | "bash" | "text" | "")) {
        return Vec::new();
    }
    let prompt = if lines.clone().any(|line| line.starts_with("$ ")) { "$ " } else { "" };
    lines.filter_map(|line| line.strip_prefix(prompt)).map(String::from).collect()
}

/// Splits a line of the shell into its commands. Each begins with the name of a program.
fn commands(line: &str) -> Vec<Vec<String>> {
    let words: Vec<String> = shlex::Shlex::new(&line.replace("; ", " ; ")).collect();
    let is_operator =
        |word: &String| word.starts_with(['|', '&', ';', '<', '>', '…']) || word.starts_with("2>");
    let mut found = Vec::new();
    for command in words.split(is_operator) {
        if let [.., shell, option, script] = command
            && shell == "sh"
            && option == "-c"
        {
            found.extend(commands(script));
            continue;
        }
        let Some(start) = position_of_program(command) else { continue };
        let mut command = command[start..].to_vec();
        if command[0].contains("target/") || command[0].contains("/bin/") {
            command[0] = command[0].rsplit('/').next().unwrap_or_default().to_string();
        }
        // `lab = { git = "URL" }` is a line of a manifest.
        if command.get(1).is_none_or(|word| word != "=") {
            found.push(command);
        }
    }
    found
}

/// Skips keywords, assignments, and programs that start another program.
fn position_of_program(command: &[String]) -> Option<usize> {
    let mut position = 0;
    loop {
        position += match command.get(position)?.as_str() {
            "do" | "if" | "then" | "until" | "while" | "!" | "sudo" => 1,
            "ssh" | "-u" => 2,
            assignment if assignment.contains('=') => 1,
            "docker" | "kubectl" if command.iter().any(|word| word == "exec") => {
                return command.iter().rposition(|word| word == "kvraft");
            }
            _ => return Some(position),
        };
    }
}

/// Returns the program that a plain `cargo run` starts, in this part of a page.
fn default_program(page: &str, part: &str) -> &'static str {
    match page {
        _ if part.contains("cd tests/workload/examples/tikv") => "tikv",
        "tests/benches/simulators/README.md" => "simulators",
        "docs/learn/PROTOCOLS.md" => "token_ring",
        _ => "lab",
    }
}

/// Turns the arguments of `cargo run` into the command line that cargo starts.
fn without_cargo(page: &str, part: &str, mut arguments: &[String]) -> Vec<String> {
    let mut package = default_program(page, part);
    let mut target = None;
    while let [option, rest @ ..] = arguments
        && option.starts_with('-')
    {
        arguments = rest;
        let value = rest.first().map_or("", String::as_str);
        match option.as_str() {
            "--" => break,
            "--release" | "--quiet" | "--locked" => continue,
            "-p" | "--package" => package = value,
            "--bin" | "--example" => target = Some(value),
            "--profile" | "--features" => {}
            _ => panic!("{page}: `cargo run` gets {option}. Is a `--` missing before it?"),
        }
        arguments = rest.get(1..).unwrap_or_default();
    }
    let program = match target.unwrap_or(package) {
        // These programs are `lab` with other solutions.
        "textbook" | "labs" => "lab",
        other => other,
    };
    [&[program.to_string()], arguments].concat()
}

/// Returns a sample value for a placeholder or a variable whose value a parser would check.
fn filled_in(word: &str) -> &str {
    match word {
        "ADDRESS" | "ADDRESSES" | "$KVRAFT_PEERS" => "127.0.0.1:7001",
        "N" => "1",
        other => other,
    }
}
