//! The name under which a server logs.

/// The users of the library know only the name `replicated`.
pub(crate) const LOG: &str = "replicated::server";
