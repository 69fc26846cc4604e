//! Runs the program `kvraft` on this machine, and speaks with its servers.

#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "the servers are real")]

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::Duration;
use support::deadline;
use support::ports::free_port;
use support::resp::Reply;
use tempfile::TempDir;

pub use support::servers::{KillOnDrop, connect, stop};

/// For tests that write many megabytes. With a [`short_log`], a server would refuse some of their
/// writes, because its log may only grow to 6 to 8 times the limit.
pub const DEFAULT_LOG_LIMIT: &str = "--log-limit=64MiB";

/// For tests that need the same leader throughout. On a busy machine, a server can stall for longer
/// than the default timeout.
pub const LONG_ELECTION_TIMEOUT: &str = "--election-timeout=3s";

/// Folders and ports for up to five servers, whose numbers count from 1.
pub struct Machine(pub TempDir, pub u16);

impl Machine {
    pub fn new() -> Self {
        Self(TempDir::new().unwrap(), free_port())
    }

    pub fn port(&self, number: u16) -> u16 {
        self.1 + number - 1
    }

    pub fn address(&self, number: u16) -> String {
        format!("127.0.0.1:{}", self.port(number))
    }

    /// Returns the addresses of the first three servers.
    pub fn peers(&self) -> String {
        [1, 2, 3].map(|number| self.address(number)).join(",")
    }

    /// Returns the path of a file. The folder of a server has its number as a name.
    pub fn path(&self, name: impl Display + Copy) -> String {
        self.0.path().join(name.to_string()).display().to_string()
    }

    pub fn log(&self, number: u16) -> String {
        fs::read_to_string(self.path(number) + "/log").unwrap()
    }

    pub fn client(&self, number: u16) -> Client {
        Client::new(self.port(number))
    }

    /// Starts one of three servers.
    pub fn start(&self, id: u16, more: &[&str]) -> Child {
        self.start_after(":", id, &self.peers(), more)
    }

    /// Starts three servers, and waits until each can write.
    pub fn start_three(&self, more: &[&str]) -> Vec<KillOnDrop> {
        let servers = [1, 2, 3].map(|id| KillOnDrop(self.start(id, more)));
        for number in 1..=3 {
            assert!(wait_for(60, || self.client(number).ask("DEL nothing") == "0"));
        }
        servers.into()
    }

    /// Starts one of these servers after a shell command.
    pub fn start_after(&self, before: &str, id: u16, peers: &str, more: &[&str]) -> Child {
        start(self.path(id).as_ref(), before, id, peers, more)
    }

    /// Starts a server that is a cluster of its own.
    pub fn start_alone(&self, number: u16, more: &[&str]) -> Child {
        start(self.path(number).as_ref(), ":", 1, &self.address(number), more)
    }

    /// Checks that a server ends by itself, with this error.
    pub fn expect_failure(&self, number: u16, mut server: Child, why: &str) {
        let _input = server.stdin.take(); // Its end would stop the server.
        let (status, log) = (deadline::wait(&mut server), self.log(number));
        assert!(!status.success() && log.contains(why), "{log}");
    }
}

/// Starts a cluster of one server on a new machine, and waits until it leads. Also returns its
/// port.
pub fn start_new(more: &[&str]) -> (Machine, u16, Child) {
    let machine = Machine::new();
    let (port, server) = (machine.port(1), machine.start_alone(1, more));
    // Otherwise the election would use up half of the time that the first command has.
    assert!(wait_for(60, || machine.log(1).contains("server 1 leads")), "{}", machine.log(1));
    (machine, port, server)
}

/// Starts a server after a shell command. Its log is the file `log` in its folder.
pub fn start(folder: &Path, before: &str, id: u16, peers: &str, more: &[&str]) -> Child {
    fs::create_dir_all(folder).unwrap();
    let mut command = program_after(before);
    spawn_server(command.args(["serve", "--id", &id.to_string(), "--peers", peers]), folder, more)
}

/// Starts a server with the id and the addresses that its data directory has.
pub fn start_from(folder: &Path, more: &[&str]) -> Child {
    spawn_server(program().arg("serve"), folder, more)
}

fn spawn_server(command: &mut Command, folder: &Path, more: &[&str]) -> Child {
    command.args(["--stop-with-input", "--data"]).arg(folder).args(more).args(short_log(more));
    command.stdin(Stdio::piped()).stderr(File::create(folder.join("log")).unwrap()).spawn().unwrap()
}

/// Returns the option for a short log, unless `options` have a limit or the long tests run.
///
/// A new server fills two files of that size, which would be most of the work in a short test.
pub fn short_log(options: &[&str]) -> Option<&'static str> {
    let has_limit = options.iter().any(|it| it.starts_with("--log-limit"));
    (!has_limit && !support::long::is_on()).then_some("--log-limit=1MiB")
}

pub fn program() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kvraft"));
    command.env_remove("KVRAFT_PASSWORD");
    command
}

/// Returns the program in a shell that runs another command first.
pub fn program_after(before: &str) -> Command {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", &format!("{before}; exec \"$0\" \"$@\""), env!("CARGO_BIN_EXE_kvraft")]);
    command.env_remove("KVRAFT_PASSWORD");
    command
}

/// Runs the program to its end, and returns whether it succeeded, and what it said. Spaces separate the arguments, except
/// in the path of the temporary folder.
pub fn run(arguments: &str) -> (bool, String) {
    let folder = std::env::temp_dir().display().to_string();
    let line = arguments.replace(&folder, "\0");
    let output =
        deadline::output(program().args(line.split(' ').map(|it| it.replace('\0', &folder))));
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// Runs the program, which must succeed and print `part`.
pub fn succeeds(arguments: &str, part: &str) {
    let (is_success, output) = run(arguments);
    assert!(is_success && output.contains(part), "{arguments}: {output}");
}

/// Runs the program, which must fail and print `part`.
pub fn fails(arguments: &str, part: &str) {
    let (is_success, output) = run(arguments);
    assert!(!is_success && output.contains(part), "{arguments}: {output}");
}

/// Waits for a condition. Returns false if that takes more than `seconds`.
pub fn wait_for(seconds: u32, mut is_done: impl FnMut() -> bool) -> bool {
    for _ in 0..10 * seconds {
        if is_done() {
            return true;
        }
        sleep(Duration::from_millis(100));
    }
    false
}

/// Sends commands, and returns the first `length` bytes of the answers.
pub fn exchange(
    mut server: impl Read + Write,
    commands: &str,
    length: usize,
) -> io::Result<Vec<u8>> {
    server.write_all(commands.as_bytes())?;
    let mut answers = vec![0; length];
    server.read_exact(&mut answers).map(|()| answers)
}

/// Sends commands, and checks that the answers are these.
pub fn converse(server: impl Read + Write, commands: &str, expected: &str) {
    let answers = exchange(server, commands, expected.len()).unwrap();
    assert!(answers == expected.as_bytes(), "{:.100}", String::from_utf8_lossy(&answers));
}

pub struct Client(pub BufReader<TcpStream>);

impl Client {
    pub fn new(port: u16) -> Self {
        Self(BufReader::new(connect(port)))
    }

    pub fn send(&mut self, command: &str) {
        self.0.get_mut().write_all(format!("{command}\r\n").as_bytes()).unwrap();
    }

    /// Sends a command, and returns the words of its answer.
    pub fn ask(&mut self, command: &str) -> String {
        self.send(command);
        self.answer()
    }

    /// Sends a command, and returns its answer, which must be a bulk string.
    #[track_caller]
    pub fn text(&mut self, command: &str) -> String {
        self.send(command);
        String::from_utf8(self.value().unwrap()).unwrap()
    }

    /// Checks the beginning of the answer to each of some commands.
    #[track_caller]
    pub fn expect(&mut self, steps: &[(&str, &str)]) {
        for (command, expected) in steps {
            let answer = self.ask(command);
            assert!(answer.starts_with(expected), "{command} is answered with {answer}");
        }
    }

    /// Waits until the server closes the connection, which must have no more answers.
    #[track_caller]
    pub fn expect_end(&mut self) {
        let mut rest = String::new();
        self.0.read_to_string(&mut rest).unwrap();
        assert_eq!(rest, "");
    }

    pub fn answer(&mut self) -> String {
        Reply::read(&mut self.0).unwrap().words()
    }

    /// Reads a value. Any other answer is the error, shown with its type.
    pub fn value(&mut self) -> Result<Vec<u8>, String> {
        match Reply::read(&mut self.0).unwrap() {
            Reply::Text(b'$', value) => Ok(value),
            other => Err(other.to_string()),
        }
    }
}
