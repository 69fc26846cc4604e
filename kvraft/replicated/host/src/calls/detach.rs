//! Keeps a call alive that the program doesn't wait for.

use crate::thread::lock;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Wake, Waker};

/// Drops a future only when it has its result. Until then, the future's own waker holds it, so this
/// needs no thread, and calls that aren't detached pay nothing.
pub fn detach<F: Future + Unpin + Send + 'static>(mut future: F) {
    loop {
        let keeper = Arc::new(Keeper(Mutex::new(Kept { future: None, is_woken: false })));
        let waker = Waker::from(Arc::clone(&keeper));
        if Pin::new(&mut future).poll(&mut Context::from_waker(&waker)).is_ready() {
            return;
        }
        let mut kept = lock(&keeper.0);
        if !kept.is_woken {
            kept.future = Some(future);
            return;
        }
    }
}

struct Keeper<F>(Mutex<Kept<F>>);

struct Kept<F> {
    future: Option<F>,
    /// Another thread can send the result before the future is stored.
    is_woken: bool,
}

impl<F: Future + Unpin + Send + 'static> Wake for Keeper<F> {
    fn wake(self: Arc<Self>) {
        let mut kept = lock(&self.0);
        kept.is_woken = true;
        let future = kept.future.take();
        drop(kept);
        if let Some(future) = future {
            detach(future);
        }
    }
}
