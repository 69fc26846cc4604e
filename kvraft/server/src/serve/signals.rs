//! The signals that end a server, or the cluster on this machine.

use std::io;

/// Calls `stop` each time the user or a service manager asks this process to stop.
///
/// On Unix, these are SIGINT and SIGTERM. A hangup keeps the effect that it had when the process
/// started: it ends the process, except under `nohup`.
///
/// # Errors
/// If the system refuses.
pub fn on_stop(stop: impl FnMut() + Send + 'static) -> io::Result<()> {
    #[cfg(unix)]
    {
        use signal_hook::consts::{SIGINT, SIGTERM};
        use signal_hook::iterator::Signals;
        let (mut signals, mut stop) = (Signals::new([SIGINT, SIGTERM])?, stop);
        let thread = std::thread::Builder::new().name("signals".into());
        thread.spawn(move || signals.forever().for_each(|_| stop())).map(drop)
    }
    #[cfg(not(unix))]
    ctrlc::set_handler(stop).map_err(io::Error::other)
}

/// Lets this process go on when its terminal is closed, and when a service manager asks it to read
/// its configuration again.
#[cfg(unix)]
pub(super) fn ignore_hangups() -> io::Result<()> {
    signal_hook::flag::register(signal_hook::consts::SIGHUP, std::sync::Arc::default()).map(drop)
}
