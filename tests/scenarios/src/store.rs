//! The scenarios, random cases and measurements of the real store. No lab needs them.

pub(crate) mod fuzz;
pub mod scale;
pub mod suites;
