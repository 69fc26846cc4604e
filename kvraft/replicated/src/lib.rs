//! Runs a replicated service on real servers.
