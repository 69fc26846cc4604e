//! The targets of log lines, by which users filter.
//!
//! The users of the library know only the name `replicated`. The users of the program `kvraft` have
//! filters with the names of its packages. So a process says once which of the two it is.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

static IS_LIBRARY: AtomicBool = AtomicBool::new(false);

/// Puts all later log lines of this process below `replicated`.
pub fn log_as_library() {
    IS_LIBRARY.store(true, Relaxed);
}

/// Returns the target for a line that has this one in the program `kvraft`.
pub fn log_target(own: &'static str) -> &'static str {
    if !IS_LIBRARY.load(Relaxed) {
        own
    } else if own.starts_with("runtime") {
        "replicated::runtime"
    } else {
        "replicated::server"
    }
}

macro_rules! log_info {
    ($($line:tt)+) => {
        log::info!(target: $crate::logging::log_target(module_path!()), $($line)+)
    };
}

macro_rules! log_warn {
    (target: $target:expr, $($line:tt)+) => {
        log::warn!(target: $crate::logging::log_target($target), $($line)+)
    };
    ($($line:tt)+) => {
        log::warn!(target: $crate::logging::log_target(module_path!()), $($line)+)
    };
}

pub(crate) use {log_info as info, log_warn as warn};
