//! Catches the panics of the code under test without printing them, since shrinking repeats them.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

thread_local! {
    static IS_QUIET: Cell<bool> = const { Cell::new(false) };
    static PLACE: Cell<String> = const { Cell::new(String::new()) };
}

pub(super) struct Panic {
    /// The file and the line, unless another hook has replaced ours.
    pub place: String,
    pub message: String,
}

/// Runs `work`. Other threads print their panics as before, and so does this one unless `is_quiet`.
pub(super) fn catch(is_quiet: bool, work: &mut dyn FnMut()) -> Result<(), Panic> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            let place = info.location().map_or_default(ToString::to_string);
            // A thread that is ending has no variables.
            let _ = PLACE.try_with(|it| it.set(place));
            if !IS_QUIET.get() || cfg!(panic = "abort") {
                usual(info);
            }
        }));
    });
    let was_quiet = IS_QUIET.replace(is_quiet);
    let result = panic::catch_unwind(AssertUnwindSafe(work));
    IS_QUIET.set(was_quiet);
    result.map_err(|payload| {
        let text = payload.downcast_ref::<String>().map(String::as_str);
        let text = text.or(payload.downcast_ref::<&str>().copied());
        Panic { place: PLACE.take(), message: text.unwrap_or_default().into() }
    })
}
