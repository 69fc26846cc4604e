//! What a server gives to monitoring.

use crate::health::Health;
use crate::password::PasswordCheck;
use runtime::Certificates;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The latest figures as a text, empty until the server takes part in its cluster. `None` when the
/// server has ended.
#[derive(Clone, Debug)]
pub struct Published(Arc<Mutex<Option<String>>>);

impl Default for Published {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Some(String::new()))))
    }
}

impl Published {
    pub(crate) fn set(&self, text: String) {
        *self.lock() = Some(text);
    }

    /// Returns whether anything reads the figures.
    pub(crate) fn is_shared(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Option<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the text that a server has published last, or `None` if the server has ended.
pub fn latest_metrics(published: &Published) -> Option<String> {
    published.lock().clone()
}

/// Notes that the server has ended, so that its last metrics aren't shown.
pub fn end_metrics(published: &Published) {
    *published.lock() = None;
}

/// What monitoring can ask, and who may do that.
#[derive(Clone)]
pub(crate) struct Pages {
    pub figures: Published,
    /// Waits until the server has done a read.
    pub health: Arc<dyn Fn() -> Health + Send + Sync>,
    /// With certificates, clients can use HTTPS.
    pub certificates: Option<Certificates>,
    /// If there is a password, clients need it for the figures, and HTTPS.
    pub password: Option<PasswordCheck>,
}
