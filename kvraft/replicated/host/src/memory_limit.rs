//! Finds out how much memory this process can get from Linux.

use std::path::Path;
use std::sync::OnceLock;

/// Returns the machine's memory in bytes, or the limit of the container or systemd unit if that is
/// lower. Reads them only once, and returns `None` on other systems.
pub(super) fn get() -> Option<u64> {
    static LIMIT: OnceLock<u64> = OnceLock::new();
    // A failure isn't kept, because the process may only lack a descriptor.
    LIMIT.get().copied().or_else(|| {
        let limit = find(|path| std::fs::read_to_string(path).ok())?;
        Some(*LIMIT.get_or_init(|| limit))
    })
}

fn find(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let machine = read("/proc/meminfo".as_ref())?;
    let total = machine.lines().find_map(|it| it.strip_prefix("MemTotal:"))?;
    let mut lowest = total.trim().strip_suffix(" kB")?.parse::<u64>().ok()? * 1024;
    for line in read("/proc/self/cgroup".as_ref()).unwrap_or_default().lines() {
        let (root, group, file) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("/sys/fs/cgroup", group, "memory.max"),
            [_, "memory", group] => ("/sys/fs/cgroup/memory", group, "memory.limit_in_bytes"),
            _ => continue,
        };
        // The limits of the parents apply too, and a container may see its own group as the root.
        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            let text = read(&Path::new(root).join(group).join(file)).unwrap_or_default();
            lowest = lowest.min(text.trim().parse().unwrap_or(u64::MAX));
        }
    }
    Some(lowest)
}

#[test]
fn the_lowest_limit_counts() {
    for (groups, path, limit, expected) in [
        ("0::/", "/sys/fs/cgroup/memory.max", "max\n", 8192),
        ("0::/", "/sys/fs/cgroup/memory.max", "5000\n", 5000),
        ("0::/slice/unit", "/sys/fs/cgroup/slice/memory.max", "5000\n", 5000),
        ("0::/slice/unit", "/sys/fs/cgroup/slice/unit/memory.max", "9000\n", 8192),
        ("4:memory:/docker/a\n0::/", "/sys/fs/cgroup/memory/memory.limit_in_bytes", "5000", 5000),
    ] {
        let files =
            [("/proc/meminfo", "MemTotal:   8 kB"), ("/proc/self/cgroup", groups), (path, limit)];
        let read = |path: &Path| Some(files.iter().find(|it| Path::new(it.0) == path)?.1.into());
        assert_eq!(find(read), Some(expected), "{path}");
    }
}
