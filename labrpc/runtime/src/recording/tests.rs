use super::*;
use labrpc::Disk;
use labrpc::recording::{Input, Recording as Contents, Slice};
use tempfile::TempDir;

const LIMIT: u64 = 100_000;

/// A node that records steps of 1000 bytes.
struct Node {
    folder: TempDir,
    recording: Recording,
    disk: Disk,
    steps: u64,
}

impl Node {
    fn start(disk: Disk) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let recording = begin(&folder, &disk);
        Self { folder, recording, disk, steps: 0 }
    }

    fn restart(&mut self) {
        self.recording = Recording::default();
        self.recording = begin(&self.folder, &self.disk);
    }

    fn take_step(&mut self) {
        self.steps += 1;
        let now = Instant::from_nanos(self.steps);
        if let Some(recorder) = self.recording.recorder() {
            recorder.begin_step(now, true, &Input::Calls(Slice(&[7; 1000])));
        }
        self.recording.flush();
        if self.recording.is_next_ready(&self.disk) {
            self.recording.begin_next(&Start::default(), now, b"memory", &self.disk);
        }
    }

    fn take_steps(&mut self, count: u64) {
        for _ in 0..count {
            self.take_step();
            let files = fs::read_dir(self.folder.path()).unwrap();
            let sizes = files.map(|file| file.unwrap().metadata().unwrap().len());
            assert!(sizes.sum::<u64>() <= LIMIT);
        }
    }

    /// Returns the number of steps in each file, the oldest first.
    fn recorded(&self) -> Vec<usize> {
        let steps = |(_, path, _)| {
            let bytes = fs::read(path).unwrap();
            Contents::read(&bytes).unwrap().steps().0
        };
        find(self.folder.path()).unwrap().into_iter().map(steps).collect()
    }
}

fn begin(folder: &TempDir, disk: &Disk) -> Recording {
    Recording::begin(folder.path(), LIMIT, &Start::default(), disk).unwrap()
}

fn disk(log: usize) -> Disk {
    let mut disk = Disk::default();
    disk.append(1, &vec![1; log]);
    disk
}

#[test]
fn the_latest_steps_are_kept() {
    let mut node = Node::start(disk(1000));
    node.take_steps(1000);
    let recorded = node.recorded();
    assert!(recorded.len() > 2 && recorded.iter().sum::<usize>() > 35, "{recorded:?}");
    node.restart();
    let kept = node.recorded();
    assert!(kept.len() > 2 && recorded.ends_with(&kept[..kept.len() - 1]), "{kept:?}");
    assert!(!node.folder.path().join(NEXT).exists());
}

#[test]
fn a_recording_goes_on_if_the_next_one_has_no_room() {
    let mut node = Node::start(disk(1000));
    node.take_steps(10);
    node.disk = disk(60_000);
    node.take_steps(30);
    assert_eq!(node.recorded(), [40]);
    node.disk = disk(1000);
    node.take_steps(20);
    assert!(node.recorded().len() > 1, "{:?}", node.recorded());
}

#[test]
fn a_log_that_grows_while_parts_are_copied_is_not_copied() {
    let mut node = Node::start(disk(1000));
    let mut recorded = node.recording.recorder().unwrap().disk(&mut node.disk);
    recorded.save_part(7, 0, b"part");
    recorded.keep_parts(&[7]);
    let next = node.folder.path().join(NEXT);
    while !next.exists() {
        node.take_steps(1);
    }
    assert!(!node.recording.is_next_ready(&disk(LONG_LOG + 1)) && !next.exists());
}

#[test]
fn a_state_that_is_too_large_displaces_nothing() {
    let mut node = Node::start(disk(1000));
    node.take_steps(10);
    node.disk = disk(60_000);
    (0..3).for_each(|_| node.restart());
    assert_eq!(node.recorded(), [10]);
}

#[test]
fn a_full_disk_gets_the_space_of_old_recordings() {
    let mut node = Node::start(disk(1000));
    node.take_steps(50);
    node.recording.make_room();
    assert_eq!(node.recorded().len(), 1);
    node.take_steps(50);
    assert_eq!(node.recorded().len(), 1);
}

#[cfg(unix)]
#[test]
fn a_recording_outlasts_a_lack_of_descriptors() {
    let mut child = std::process::Command::new(std::env::current_exe().unwrap());
    child.args(["--exact", "recording::tests::child", "--ignored"]).env("LACK_DESCRIPTORS", "1");
    let output = String::from_utf8(child.output().unwrap().stdout).unwrap();
    assert!(output.contains("1 passed"), "{output}");
}

#[cfg(unix)]
#[test]
#[ignore = "the test above runs it, because the limit holds for a whole process"]
fn child() {
    use rustix::process::{Resource, Rlimit, setrlimit};
    if std::env::var_os("LACK_DESCRIPTORS").is_some() {
        setrlimit(Resource::Nofile, Rlimit { current: Some(64), maximum: Some(64) }).unwrap();
        for left in 0..2 {
            let (mut node, other) = (Node::start(disk(1000)), tempfile::tempdir().unwrap());
            let mut files: Vec<_> = std::iter::from_fn(|| File::open("/dev/null").ok()).collect();
            files.truncate(files.len() - left);
            let begun = Recording::begin(other.path(), LIMIT, &Start::default(), &node.disk);
            assert!(begun.is_err_and(|error| crate::shortage::is_shortage(&error)));
            (0..55).for_each(|_| node.take_step());
            drop(files);
            node.take_steps(200);
            assert!(node.recording.recorder().is_some(), "{left} are left");
        }
    }
}
