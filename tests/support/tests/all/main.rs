//! Tests of the helpers, and a check of the tests of all packages.

mod ports;
mod resp;
mod silent_tests;
