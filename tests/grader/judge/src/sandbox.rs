//! Permanently restricts the calling thread, and all threads and processes that it starts.
//!
//! On Linux, Landlock blocks access to files and TCP, and seccomp leaves only the system calls that
//! a computation needs. Both functions return the parts of the sandbox that the system doesn't
//! support. Where a part is missing, only the limits of the surrounding container apply.

use std::path::Path;

/// Prepares for running a submission: no files, no network, no processes and, unless `threads` is
/// set, no threads. A forbidden system call kills the process. Returns the parts of the sandbox
/// that are missing.
pub fn for_run(threads: bool) -> Vec<String> {
    system::for_run(threads)
}

/// Prepares for compiling a submission: the thread can read only the files and folders in `read`
/// and `write`, and write only those in `write`. Returns the parts of the sandbox that are missing.
pub fn for_build(read: &[&Path], write: &[&Path]) -> Vec<String> {
    system::for_build(read, write)
}

/// Returns the version of Landlock that this kernel has, up to the latest that the sandbox uses. 0 means none.
pub fn landlock_version() -> u8 {
    system::landlock_version()
}

#[cfg(target_os = "linux")]
mod system {
    use landlock::{
        ABI, Access, AccessFs, AccessNet, CompatLevel, Compatible, Ruleset, RulesetAttr,
        RulesetCreatedAttr, RulesetError, RulesetStatus, path_beneath_rules,
    };
    use seccompiler::{
        BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
        SeccompRule, apply_filter,
    };
    use std::error::Error;
    use std::path::Path;

    /// The versions of Landlock that add something for a sandbox. Each of them hides files.
    const VERSIONS: [ABI; 5] = [ABI::V1, ABI::V2, ABI::V3, ABI::V4, ABI::V5];

    pub(crate) fn landlock_version() -> u8 {
        let is_known = |version: &&ABI| {
            let rules = Ruleset::default().set_compatibility(CompatLevel::HardRequirement);
            let rules = rules.handle_access(AccessFs::from_all(**version));
            let net = AccessNet::from_all(**version);
            rules.and_then(|it| if net.is_empty() { Ok(it) } else { it.handle_access(net) }).is_ok()
        };
        // This shows what an older kernel does.
        let most = std::env::var("GRADER_LANDLOCK").ok().and_then(|it| it.parse().ok());
        VERSIONS.iter().take(most.unwrap_or(usize::MAX)).take_while(is_known).count() as u8
    }

    pub(crate) fn for_run(threads: bool) -> Vec<String> {
        let files = landlock(&[], &[]);
        let calls = seccomp(threads).map_err(|why| format!("seccomp: {why}"));
        [files, calls].into_iter().filter_map(Result::err).collect()
    }

    pub(crate) fn for_build(read: &[&Path], write: &[&Path]) -> Vec<String> {
        landlock(read, write).err().into_iter().collect()
    }

    fn landlock(read: &[&Path], write: &[&Path]) -> Result<(), String> {
        let version = usize::from(landlock_version()).checked_sub(1).map(|it| VERSIONS[it]);
        match version.map(|version| restrict(version, read, write)) {
            Some(Ok(RulesetStatus::FullyEnforced | RulesetStatus::PartiallyEnforced)) => Ok(()),
            Some(Ok(RulesetStatus::NotEnforced)) | None => {
                Err("Landlock: this kernel doesn't support it".to_string())
            }
            Some(Err(why)) => Err(format!("Landlock: {why}")),
        }
    }

    fn restrict(
        version: ABI,
        read: &[&Path],
        write: &[&Path],
    ) -> Result<RulesetStatus, RulesetError> {
        let (mut rules, net) = (Ruleset::default(), AccessNet::from_all(version));
        if !net.is_empty() {
            rules = rules.handle_access(net)?;
        }
        let status = rules
            .handle_access(AccessFs::from_all(version))?
            .create()?
            .add_rules(path_beneath_rules(read, AccessFs::from_read(version)))?
            .add_rules(path_beneath_rules(write, AccessFs::from_all(version)))?
            .restrict_self()?;
        Ok(status.ruleset)
    }

    /// The system calls of a single-threaded computation: memory, time, randomness (for `HashMap`),
    /// open pipes, `getcwd` (which the standard library uses to shorten paths in backtraces), and
    /// exit.
    const CALLS: &[i64] = &[
        libc::SYS_brk,
        libc::SYS_mmap,
        libc::SYS_mremap,
        libc::SYS_munmap,
        libc::SYS_mprotect,
        libc::SYS_madvise,
        libc::SYS_read,
        libc::SYS_write,
        libc::SYS_writev,
        libc::SYS_close,
        libc::SYS_fstat,
        libc::SYS_futex,
        libc::SYS_getrandom,
        libc::SYS_clock_gettime,
        libc::SYS_clock_nanosleep,
        libc::SYS_nanosleep,
        libc::SYS_sched_yield,
        libc::SYS_sigaltstack,
        libc::SYS_rt_sigaction,
        libc::SYS_rt_sigprocmask,
        libc::SYS_rt_sigreturn,
        libc::SYS_getcwd,
        libc::SYS_getpid,
        libc::SYS_gettid,
        libc::SYS_restart_syscall,
        libc::SYS_exit,
        libc::SYS_exit_group,
    ];

    /// Additional system calls for threads. With these calls, a submission could also start a
    /// process, which would be in the same sandbox.
    const THREADS: &[i64] = &[
        libc::SYS_clone,
        libc::SYS_clone3,
        libc::SYS_set_robust_list,
        libc::SYS_rseq,
        libc::SYS_prctl,
        libc::SYS_sched_getaffinity,
    ];

    fn seccomp(threads: bool) -> Result<(), Box<dyn Error>> {
        let more = if threads { THREADS } else { &[] };
        let calls = CALLS.iter().chain(more).map(|call| (*call, Vec::new()));
        // `abort` sends a signal to its own process, so that must be allowed.
        let own = u64::from(std::process::id());
        let to_itself = SeccompCondition::new(0, SeccompCmpArgLen::Dword, SeccompCmpOp::Eq, own)?;
        let abort = (libc::SYS_tgkill, vec![SeccompRule::new(vec![to_itself])?]);
        let (others, these) = (SeccompAction::KillProcess, SeccompAction::Allow);
        let here = std::env::consts::ARCH.try_into()?;
        let filter = SeccompFilter::new(calls.chain([abort]).collect(), others, these, here)?;
        let program: BpfProgram = filter.try_into()?;
        Ok(apply_filter(&program)?)
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use std::path::Path;

    pub fn landlock_version() -> u8 {
        0
    }

    pub fn for_run(_: bool) -> Vec<String> {
        vec!["Landlock and seccomp exist only on Linux".to_string()]
    }

    pub fn for_build(_: &[&Path], _: &[&Path]) -> Vec<String> {
        vec!["Landlock exists only on Linux".to_string()]
    }
}
