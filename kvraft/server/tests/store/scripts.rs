//! Golden scripts for a single server of the engine: those of lab 3, and those in which it differs.

mod any_server {
    crate::scripts_of_any_server!("../tests/scripts/any_server");
}

mod engine {
    use crate::server_runner::ScriptRunner;

    support::scripts! { ScriptRunner, "tests/store/scripts", every_script_is_run:
        a_long_uncommitted_tail_does_not_cause_constant_snapshots
        a_read_in_progress_is_not_started_again
        a_restart_restores_state_and_sessions
        a_single_server_replies_in_one_step
        a_snapshot_that_ends_at_the_entry_means_retry
        a_snapshot_that_covers_the_entry_means_retry
        a_stale_request_found_out_late_gets_no_reply
        an_invalid_command_is_skipped
        an_invalid_snapshot_stops_the_server
        an_operation_logged_twice_is_done_once
        another_entry_at_the_index_means_retry
        replies_if_committed_in_the_step_that_deposes_the_leader
        the_reply_goes_to_the_latest_sender
    }
}
