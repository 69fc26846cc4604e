//! Programs that users of released versions have written for `workload`. If one doesn't compile
//! or fails, see `tests/released/README.md`.

#[path = "../../released/programs/register.rs"]
#[allow(warnings, clippy::all, clippy::pedantic, reason = "users wrote it")]
mod register;

#[test]
fn services_under_a_workload() {
    register::a_lost_write_is_found();
}
