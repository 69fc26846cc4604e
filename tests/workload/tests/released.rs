//! A case that a released version has saved. See `tests/released/README.md`.

#[path = "../../released/programs/register.rs"]
#[allow(warnings, clippy::all, clippy::pedantic, reason = "it is written as users write")]
mod register;

#[test]
fn a_saved_case_of_a_workload_is_replayed() {
    register::a_lost_write_is_found();
}
