//! A student's hand-out, cluster and Redis client.

use handout::Course;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use support::deadline;
use support::ports::{free_ports, is_free};
use support::resp::Reply;
use tempfile::TempDir;

/// A cluster has six ports.
const CLUSTER_PORTS: u16 = 6;

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn are_free(first: u16) -> bool {
    (first..first + CLUSTER_PORTS).all(is_free)
}

/// A hand-out with lab 3, and what its cluster needs.
pub struct Student {
    /// The folder of the crate `lab3`.
    lab: PathBuf,
    /// The build folder, which the tests of the grader also use for hand-outs.
    target: PathBuf,
    /// The working directory of the cluster.
    home: TempDir,
    /// The port of the first server.
    pub port: u16,
    _hand_out_lock: File,
}

impl Student {
    /// Writes the hand-out. Its path is always the same, so the next run compiles only `lab3`.
    pub fn new() -> Self {
        let temporary = Path::new(env!("CARGO_TARGET_TMPDIR"));
        let hand_out_lock = File::create(temporary.join("cluster-hand-out.lock")).unwrap();
        deadline::until(|| hand_out_lock.try_lock().is_ok());
        let folder = temporary.join("cluster-hand-out");
        let lab = folder.join("docs/labs/lab3");
        if lab.exists() {
            fs::remove_dir_all(&lab).unwrap();
        }
        let course = Course::new(&["lab3".into()], &["lab2".into()]).unwrap();
        let written = handout::write(&root(), &course, &folder).unwrap();
        assert!(written.kept_files.is_empty(), "{} was edited: delete it", folder.display());
        Self {
            lab,
            target: temporary.join("course"),
            home: tempfile::tempdir().unwrap(),
            port: free_ports(CLUSTER_PORTS),
            _hand_out_lock: hand_out_lock,
        }
    }

    /// Runs cargo in the crate, which must succeed without warnings. Returns its standard output.
    pub fn cargo(&self, arguments: &[&str]) -> String {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.current_dir(&self.lab).args(arguments).env("CARGO_TARGET_DIR", &self.target);
        // Optimisation would take longer than the test.
        let output = deadline::long_output(cargo.env("CARGO_PROFILE_DEV_OPT_LEVEL", "0"));
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && !said.contains("warning"), "{said}");
        String::from_utf8(output.stdout).unwrap()
    }

    pub fn build(&self) {
        self.cargo(&["build", "--example", "cluster", "--features", "cluster"]);
    }

    pub fn copy_textbook(&self) {
        handout::solve_lab3(&root(), &self.lab).unwrap();
    }

    pub fn edit(&self, file: &str, old: &str, new: &str) {
        let text = fs::read_to_string(self.lab.join(file)).unwrap();
        assert!(text.contains(old), "`{old}` is missing in {file}");
        fs::write(self.lab.join(file), text.replace(old, new)).unwrap();
    }

    /// Returns the command that starts the cluster. Its servers take many snapshots.
    pub fn launcher(&self) -> Command {
        let mut command = Command::new(self.target.join("debug/examples/cluster"));
        command.current_dir(self.home.path());
        command.args(["--max-raft-state", "500", "--port", &self.port.to_string()]);
        command
    }

    pub fn delete_data(&self) {
        fs::remove_dir_all(self.home.path().join(format!("cluster-{}", self.port))).unwrap();
    }
}

/// A running cluster. It stops when this is dropped or the test dies, because its input ends.
pub struct Cluster {
    launcher: Child,
    port: u16,
    /// All that the launcher and the servers have printed.
    said: Arc<Mutex<String>>,
    /// Ends when all four processes have closed their output.
    reader: JoinHandle<()>,
    /// The process ID of each server.
    processes: [String; 3],
    /// How often each server has been started.
    starts: [usize; 3],
}

impl Cluster {
    pub fn start(student: &Student) -> Self {
        let (output, writer) = std::io::pipe().unwrap();
        let mut command = student.launcher();
        command.stdin(Stdio::piped()).stdout(writer.try_clone().unwrap()).stderr(writer);
        let said = Arc::new(Mutex::new(String::new()));
        let shared = Arc::clone(&said);
        let reader = thread::spawn(move || {
            for line in BufReader::new(output).lines() {
                let line = line.unwrap() + "\n";
                print!("{line}");
                shared.lock().unwrap().push_str(&line);
            }
        });
        let mut cluster = Self {
            launcher: command.spawn().unwrap(),
            port: student.port,
            said,
            reader,
            processes: Default::default(),
            starts: [0; 3],
        };
        cluster.note_starts(&[0, 1, 2]);
        cluster
    }

    /// Waits for a line that begins with `start`, after `skipped` such lines. Returns its rest.
    fn wait_for_line(&mut self, start: &str, skipped: usize) -> String {
        let mut found = None;
        deadline::until(|| {
            assert!(!self.has_ended(), "the launcher has ended without the line `{start}`");
            let said = self.said.lock().unwrap();
            let mut matches = said.lines().filter_map(|line| line.strip_prefix(start));
            found = matches.nth(skipped).map(String::from);
            found.is_some()
        });
        found.unwrap()
    }

    fn note_starts(&mut self, servers: &[usize]) {
        for &server in servers {
            let start = format!("n{server}: port {}, process ", self.port + server as u16);
            self.processes[server] = self.wait_for_line(&start, self.starts[server]);
            self.starts[server] += 1;
        }
    }

    /// Kills a server, and waits until the launcher has noticed.
    pub fn kill(&mut self, server: usize) {
        signal("-KILL", &self.processes[server]);
        self.wait_for_line(&format!("n{server} is down"), self.starts[server] - 1);
    }

    /// Presses Enter, and waits until the launcher has started these servers.
    pub fn restart(&mut self, servers: &[usize]) {
        self.launcher.stdin.as_mut().unwrap().write_all(b"\n").unwrap();
        self.note_starts(servers);
    }

    /// Sends a signal to the launcher alone, and waits until it has died of that.
    pub fn signal_launcher(&mut self, name: &str) {
        signal(name, &self.launcher.id().to_string());
        deadline::until(|| self.has_ended());
    }

    pub fn close_input(&mut self) {
        self.launcher.stdin = None;
    }

    pub fn has_ended(&mut self) -> bool {
        self.launcher.try_wait().unwrap().is_some()
    }

    /// Waits until all four processes have ended. Returns the launcher's status, and all output.
    pub fn wait(mut self) -> (ExitStatus, String) {
        let status = deadline::wait(&mut self.launcher);
        deadline::until(|| self.reader.is_finished() && are_free(self.port));
        (status, self.said.lock().unwrap().clone())
    }
}

fn signal(name: &str, process: &str) {
    // Not every system has the program `kill`, but every shell has the command.
    let output =
        deadline::output(Command::new("sh").args(["-c", &format!("kill {name} {process}")]));
    assert!(output.status.success(), "{output:?}");
}

pub fn connect(port: u16) -> Option<TcpStream> {
    TcpStream::connect((Ipv4Addr::LOCALHOST, port)).ok().map(deadline::socket)
}

/// Sends a command. Returns the value or the line of the reply, or `None` if the server is down.
pub fn ask(port: u16, words: &[&str]) -> Option<String> {
    let mut request = Vec::new();
    write!(request, "*{}\r\n", words.len()).unwrap();
    for word in words {
        write!(request, "${}\r\n{word}\r\n", word.len()).unwrap();
    }
    let mut socket = connect(port)?;
    socket.write_all(&request).ok()?;
    match Reply::read(&mut BufReader::new(socket)).ok()? {
        value @ Reply::Text(b'$', _) => Some(value.words()),
        other => Some(other.to_string()),
    }
}

/// Repeats a command that changes nothing until it gets a reply other than a timeout.
pub fn ask_until_answered(port: u16, words: &[&str]) -> String {
    let mut reply = None;
    deadline::until(|| {
        reply = ask(port, words);
        reply.as_ref().is_some_and(|it| !it.starts_with("-TIMEOUT"))
    });
    reply.unwrap()
}
