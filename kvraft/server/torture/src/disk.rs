//! Disks that lose power, die, hang and fill up.
//!
//! Each server has a disk of its own. That is an ext4 file system in a file. It can be shut down in the middle of
//! its work, like the disk of a machine that loses power: what wasn't synced is lost, or some of it. This needs
//! Linux, root and a few tools.

use crate::servers::in_a_group;
use labrpc::Rng;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// The size of a disk. A group must have room for the slots of all groups.
pub(crate) const BYTES: u64 = 144 << 20;

/// Shuts file systems down without writing anything more, with `EXT4_IOC_SHUTDOWN`. Rust could only do
/// that with unsafe code.
const CUT_POWER: &str = "my ($folder, $no_flush) = (undef, pack('L', 2)); for (@ARGV) { \
                         open($folder, '<', $_) && ioctl($folder, 0x8004587d, $no_flush) \
                         or die qq($_: $!\n) }";

/// The size of a page in the system's memory.
const PAGE_BYTES: u64 = 4096;

/// The file that fills a disk.
const FILLER: &str = "filler";

/// Marks a process that has its own mounts.
const MARK: &str = "TORTURE_HAS_OWN_MOUNTS";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Healthy,
    /// It answers everything with errors until it is mounted again.
    Dead,
    Full,
    Hanging,
}

/// The disk of a server.
pub(crate) struct Disk {
    image: PathBuf,
    folder: PathBuf,
    state: State,
    /// The process that ends a hang at its limit.
    thaw_timer: Option<Child>,
}

impl Disk {
    /// Creates an empty disk in the file `image`, and mounts it at `folder`.
    pub(crate) fn new(image: PathBuf, bytes: u64, folder: &Path) -> Result<Self, String> {
        let create = || {
            fs::create_dir_all(folder)?;
            File::create(&image)?.set_len(bytes)
        };
        create().map_err(|error| format!("can't create {}: {error}", image.display()))?;
        run(Command::new("mkfs.ext4").args(["-q", "-F", "-b", "4096", "-m", "0"]).arg(&image))?;
        let disk =
            Self { image, folder: folder.to_path_buf(), state: State::Healthy, thaw_timer: None };
        disk.mount()?;
        Ok(disk)
    }

    fn mount(&self) -> Result<(), String> {
        run(Command::new("mount").args(["-o", "loop"]).args([&self.image, &self.folder]))
    }

    /// Writes some of what isn't synced, as the system may do at any time. Only the rest is lost in a power cut.
    pub(crate) fn write_some(&self, rng: &mut Rng) -> Result<(), String> {
        let chance = rng.between(1..4) as u32;
        let mut write = || -> io::Result<()> {
            for entry in fs::read_dir(&self.folder)? {
                // The server may delete files meanwhile.
                let Ok(file) = File::open(entry?.path()) else { continue };
                let about = file.metadata()?;
                if !about.is_file() || !rng.chance(chance, 4) {
                    continue;
                }
                let is_whole = rng.chance(1, 2);
                for page in 0..about.len().div_ceil(PAGE_BYTES) {
                    if is_whole || rng.chance(1, 2) {
                        write_page(&file, page)?;
                    }
                }
            }
            // This makes all names and lengths durable.
            if rng.chance(1, 4) { File::open(&self.folder)?.sync_all() } else { Ok(()) }
        };
        write().map_err(|error| format!("can't write to {}: {error}", self.folder.display()))
    }

    /// Cuts the power of several disks at the same moment. They are dead until they are repaired.
    pub(crate) fn cut_power<'a>(
        disks: impl IntoIterator<Item = &'a mut Self>,
    ) -> Result<(), String> {
        let mut command = Command::new("perl");
        command.args(["-e", CUT_POWER]);
        for disk in disks {
            disk.state = State::Dead;
            command.arg(&disk.folder);
        }
        run(&mut command)
    }

    /// Fills the disk, and leaves `free` bytes.
    pub(crate) fn fill(&mut self, free: u64) -> Result<(), String> {
        self.state = State::Full;
        let file = self.folder.join(FILLER);
        let fill = || {
            let mut filler = File::create(&file)?;
            let mut length = 0;
            while let Ok(bytes) = filler.write(&[1; 1 << 14]) {
                length += bytes as u64;
            }
            filler.set_len(length.saturating_sub(free))
        };
        fill().map_err(|error| format!("can't fill {}: {error}", file.display()))
    }

    /// Lets the disk hang: writes wait until it is repaired, or at the latest for `limit`, even if
    /// this program is killed.
    pub(crate) fn hang(&mut self, limit: Duration) -> Result<(), String> {
        self.state = State::Hanging;
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", "sleep $1; fsfreeze -u $0"]);
        shell.arg(&self.folder).arg(limit.as_secs().to_string());
        shell.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let timer = in_a_group(&mut shell).spawn();
        self.thaw_timer = Some(timer.map_err(|error| format!("can't run /bin/sh: {error}"))?);
        run(Command::new("fsfreeze").arg("-f").arg(&self.folder))
    }

    fn remove_filler(&self) -> Result<(), String> {
        let file = self.folder.join(FILLER);
        fs::remove_file(&file).map_err(|error| format!("can't remove {}: {error}", file.display()))
    }

    pub(crate) fn is_dead(&self) -> bool {
        self.state == State::Dead
    }

    /// Makes the disk work again, with what was synced. No server may use a dead disk any more.
    pub(crate) fn repair(&mut self) -> Result<(), String> {
        match self.state {
            State::Healthy => {}
            State::Dead => {
                run(Command::new("umount").arg(&self.folder))?;
                self.mount()?;
                // If the disk was full before, the file may be there again.
                if self.folder.join(FILLER).exists() {
                    self.remove_filler()?;
                }
            }
            State::Full => self.remove_filler()?,
            // It may have ended by itself.
            State::Hanging => drop(run(Command::new("fsfreeze").arg("-u").arg(&self.folder))),
        }
        // Otherwise, it could end the next hang early.
        if let Some(mut timer) = self.thaw_timer.take() {
            let _ = timer.kill();
            let _ = timer.wait();
        }
        self.state = State::Healthy;
        Ok(())
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = self.repair();
        let _ = run(Command::new("umount").arg(&self.folder));
    }
}

/// Checks that this many disks are possible. Starts this program again with mounts of its own, which
/// end with it, even if it is killed.
/// Returns why that isn't possible. Returns `Ok` in the program that was started again.
pub(crate) fn prepare(count: usize) -> Result<(), String> {
    if std::env::var_os(MARK).is_none() {
        run(Command::new("unshare").args(["--mount", "true"]))?;
        let program = std::env::current_exe().map_err(|error| error.to_string())?;
        let mut again = Command::new("unshare");
        again.arg("--mount").arg(program).args(std::env::args_os().skip(1)).env(MARK, "1");
        #[cfg(unix)]
        return Err(std::os::unix::process::CommandExt::exec(&mut again).to_string());
    }
    // Not every system that allows mounts has the tools, loop devices and ext4.
    let folder = tempfile::tempdir().map_err(|error| error.to_string())?;
    let path = |name: String| folder.path().join(name);
    let disk = |it| Disk::new(path(format!("{it}.image")), BYTES, &path(format!("{it}")));
    let mut disks = (0..count).map(disk).collect::<Result<Vec<_>, _>>()?;
    let disk = &mut disks[0];
    Disk::cut_power([&mut *disk])?;
    disk.repair()?;
    disk.hang(Duration::from_secs(1))?;
    disk.repair()
}

/// Writes a page of a file if it has changed. Unlike a sync, this doesn't make names and lengths durable.
fn write_page(file: &File, page: u64) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::fs::fadvise(
        file,
        page * PAGE_BYTES,
        std::num::NonZeroU64::new(PAGE_BYTES),
        rustix::fs::Advice::DontNeed,
    )?;
    let _ = (file, page);
    Ok(())
}

fn run(command: &mut Command) -> Result<(), String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("can't run {name}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("{name}: {}", String::from_utf8_lossy(&output.stderr).trim_end()))
}
