//! Turns panics of the code under test into failures, without printing them.

mod backtrace;

pub use backtrace::load_symbols;

use crate::{Failure, NOT_WRITTEN, NotWritten, Outcome};
use std::any::Any;
use std::backtrace::Backtrace;
use std::cell::{Cell, RefCell};
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

/// The [property](Failure::property) of a failure that is caused by a panic.
pub const PANIC: &str = "panic";

thread_local! {
    static CATCHING: Cell<bool> = const { Cell::new(false) };
    static TRACING: Cell<bool> = const { Cell::new(false) };
    static PLACE: RefCell<Option<String>> = const { RefCell::new(None) };
    static TRACE: RefCell<Option<Backtrace>> = const { RefCell::new(None) };
}

/// The payload of the panic that [`throw`] causes. Only this module can create it.
struct Thrown(Failure);

/// Ends the run with this failure: unwinds the stack up to [`catch_panic`].
pub fn throw(failure: Failure) -> ! {
    panic::panic_any(Thrown(failure))
}

/// Runs code under test, and returns a failure if it panics. Nothing is printed.
pub fn catch_panic<T>(run: impl FnOnce() -> Outcome<T>) -> Outcome<T> {
    install_hook();
    PLACE.take();
    let was_catching = CATCHING.replace(true);
    let result = panic::catch_unwind(AssertUnwindSafe(run));
    CATCHING.set(was_catching);
    result.unwrap_or_else(|payload| Err(failure(&*payload)))
}

fn install_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let usual = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if CATCHING.get() {
                PLACE.set(info.location().map(ToString::to_string));
                TRACE.set(TRACING.get().then(Backtrace::force_capture));
            } else {
                usual(info);
            }
        }));
    });
}

/// Does the same as [`catch_panic`], and also returns the function calls that led to the panic,
/// innermost first. Finding these calls takes some milliseconds.
pub fn catch_panic_with_calls<T>(run: impl FnOnce() -> Outcome<T>) -> (Outcome<T>, Vec<String>) {
    TRACING.set(true);
    let outcome = catch_panic(run);
    TRACING.set(false);
    let trace = TRACE.take();
    let is_panic = outcome.as_ref().is_err_and(|it| it.property == PANIC);
    let calls = trace.filter(|_| is_panic).map(|it| backtrace::calls_of(&it));
    (outcome, calls.unwrap_or_default())
}

/// Converts the payload of a panic to a failure.
fn failure(payload: &(dyn Any + Send)) -> Failure {
    let place = PLACE.take();
    if let Some(NotWritten(what)) = payload.downcast_ref() {
        return Failure::new(NOT_WRITTEN, *what);
    }
    if let Some(Thrown(failure)) = payload.downcast_ref() {
        return failure.clone();
    }
    let text = payload.downcast_ref::<&str>().map(ToString::to_string);
    let text = text.or_else(|| payload.downcast_ref::<String>().cloned());
    let place = place.map(|it| format!("at {it}"));
    let facts: Vec<String> = place.into_iter().chain(text).collect();
    Failure::new(PANIC, facts.join(": "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use labrpc::{ManualDriver, NodeId};
    use raft::{Config, Consensus, Raft};

    /// Panics, because the server is not one of its own peers.
    fn boot_alone() -> Raft {
        Raft::boot(&mut ManualDriver::new(NodeId::new(0)).cx(), &[], Config::default())
    }

    #[test]
    fn only_calls_in_the_implementation_are_returned() {
        let (outcome, calls) = catch_panic_with_calls(|| Ok(boot_alone()));
        assert_eq!(outcome.unwrap_err().property, PANIC);
        let [call] = &calls[..] else { panic!("{calls:?}") };
        assert!(
            call.starts_with("raft/src/raft/interface.rs:") && call.ends_with(": boot"),
            "{call}"
        );
        assert_eq!(catch_panic_with_calls(|| Ok(boot_alone())).1, calls);
    }

    #[test]
    fn a_failure_names_the_place_and_the_message_of_the_panic() {
        let message = |run: fn() -> Outcome| catch_panic(run).unwrap_err().to_string();
        let text = message(|| panic!("no leader"));
        assert!(text.starts_with("panic: at ") && text.contains("panics.rs:"), "{text}");
        assert!(text.ends_with(": no leader"), "{text}");
        let text = message(|| panic!("no leader in {}", 7));
        assert!(text.ends_with(": no leader in 7"), "{text}");
        let text = message(|| panic::resume_unwind(Box::new("again")));
        assert_eq!(text, "panic: again");
    }

    #[test]
    fn only_a_panic_that_ends_the_run_has_calls() {
        let inside = || {
            assert!(panic::catch_unwind(boot_alone).is_err());
            Ok(())
        };
        assert_eq!(catch_panic_with_calls(inside), (Ok(()), Vec::new()));
        let (outcome, calls) = catch_panic_with_calls::<()>(|| crate::not_written!("all of it"));
        assert_eq!(outcome.unwrap_err().property, NOT_WRITTEN);
        assert_eq!(calls, [""; 0]);
        assert!(catch_panic(|| Ok(boot_alone())).is_err() && TRACE.take().is_none());
    }
}
