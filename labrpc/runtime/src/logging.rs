//! The targets of log lines, by which users filter.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

static IS_LIBRARY: AtomicBool = AtomicBool::new(false);

/// Puts all later log lines of this process below `replicated`, the only name that the users of
/// that library know.
pub fn log_as_library() {
    IS_LIBRARY.store(true, Relaxed);
}

pub(crate) fn log_target(module: &'static str) -> &'static str {
    if IS_LIBRARY.load(Relaxed) { "replicated::runtime" } else { module }
}

macro_rules! log_info {
    ($($line:tt)+) => {
        log::info!(target: $crate::logging::log_target(module_path!()), $($line)+)
    };
}

macro_rules! log_warn {
    ($($line:tt)+) => {
        log::warn!(target: $crate::logging::log_target(module_path!()), $($line)+)
    };
}

pub(crate) use {log_info as info, log_warn as warn};
