//! A student's hand-out.

use crate::running::Cluster;
use handout::Course;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use support::deadline;
use support::ports::free_ports;
use tempfile::TempDir;

/// The example that runs the cluster of a lab.
#[derive(Clone, Copy)]
pub struct Example {
    lab: &'static str,
    name: &'static str,
    servers: u16,
}

pub const LAB3: Example = Example { lab: "lab3", name: "cluster", servers: 3 };
pub const LAB4B: Example = Example { lab: "lab4b", name: "sharded", servers: 12 };

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// A hand-out with labs 3 and 4, and what the cluster of one lab needs.
pub struct Student {
    example: Example,
    /// The folder of the lab's crate.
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
    /// Writes the hand-out. Its path is always the same, so the next run compiles only the labs.
    pub fn new(example: Example) -> Self {
        let temporary = Path::new(env!("CARGO_TARGET_TMPDIR"));
        let hand_out_lock = File::create(temporary.join("cluster-hand-out.lock")).unwrap();
        // The other holder may compile for a long time, and has its own deadlines.
        hand_out_lock.lock().unwrap();
        let folder = temporary.join("cluster-hand-out");
        let labs = folder.join("docs/labs");
        if labs.exists() {
            fs::remove_dir_all(&labs).unwrap();
        }
        let course =
            Course::new(&["lab3", "lab4a", "lab4b"].map(String::from), &["lab2".into()]).unwrap();
        let written = handout::write(&root(), &course, &folder, None).unwrap();
        assert!(written.kept_files.is_empty(), "{} was edited: delete it", folder.display());
        Self {
            example,
            lab: labs.join(example.lab),
            target: temporary.join("course"),
            home: tempfile::tempdir().unwrap(),
            port: free_ports(2 * example.servers),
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
        self.cargo(&["build", "--example", self.example.name, "--features", "cluster"]);
    }

    pub fn copy_textbook(&self) {
        handout::solve_lab3(&root(), &self.lab).unwrap();
    }

    pub fn write(&self, file: &str, text: &str) {
        fs::write(self.lab.join(file), text).unwrap();
    }

    pub fn edit(&self, file: &str, old: &str, new: &str) {
        let text = fs::read_to_string(self.lab.join(file)).unwrap();
        assert!(text.contains(old), "`{old}` is missing in {file}");
        fs::write(self.lab.join(file), text.replace(old, new)).unwrap();
    }

    /// Returns the command that starts the cluster. Its servers take many snapshots.
    pub fn launcher(&self) -> Command {
        let mut command = Command::new(self.target.join("debug/examples").join(self.example.name));
        command.current_dir(self.home.path());
        command.args(["--max-raft-state", "500", "--port", &self.port.to_string()]);
        command
    }

    pub fn start_cluster(&self) -> Cluster {
        Cluster::start(self.launcher(), self.port, self.example.servers.into())
    }

    pub fn delete_data(&self) {
        fs::remove_dir_all(self.home.path().join(format!("cluster-{}", self.port))).unwrap();
    }
}
