//! Golden scripts for a single clerk and for a single server. They show step by step how each must
//! react.
//!
//! A script in `tests/scripts/` is a list of commands and, after `---`, their output. The commands
//! are documented at `clerk_runner::Command` and `server_runner::Command`.
//! `UPDATE_GOLDENFILES=1 cargo test -p kvraft` writes the present output into the files; check it
//! before you commit it.

mod clerk {
    use crate::clerk_runner::ScriptRunner;

    support::scripts! { ScriptRunner, "tests/scripts/clerk", every_script_is_run:
        follows_a_leader_hint_at_once
        a_timeout_moves_on_to_the_next_server
        a_broken_connection_moves_on_to_the_next_server
        each_request_restarts_the_timer
        pauses_when_no_server_leads
        accepts_a_result_during_a_pause
        retries_a_single_server_after_a_pause
        ignores_not_leader_from_an_earlier_server
        accepts_a_result_from_any_server
        ignores_replies_that_do_not_match
        accepts_a_duplicate_result_once
        ignores_useless_hints
        pauses_when_two_servers_name_each_other
        tries_all_servers_despite_hints_to_a_silent_one
        a_retry_keeps_its_number
        never_gives_up
        a_refusal_by_the_service_ends_the_operation
        retries_a_refused_operation_under_the_same_number
        tries_another_server_after_four_refusals
        new_servers_get_the_same_number
    }
}

mod server {
    use crate::server_runner::ScriptRunner;

    support::scripts! { ScriptRunner, "tests/scripts/server", every_script_is_run:
        replies_when_the_command_is_applied
        another_entry_at_the_index_means_retry
        a_snapshot_that_ends_at_the_entry_means_retry
        a_snapshot_that_covers_the_entry_means_retry
        a_deposed_leader_tells_its_clients_to_retry
        a_new_term_of_the_same_leader_means_retry
        replies_if_committed_in_the_step_that_deposes_the_leader
        a_follower_names_the_leader
        an_operation_in_progress_is_not_proposed_again
        a_retry_after_completion_gets_the_stored_result
        an_operation_logged_twice_is_done_once
        a_stale_request_is_dropped
        a_stale_request_found_out_late_gets_no_reply
        a_later_request_replaces_an_earlier_one
        the_reply_goes_to_the_latest_sender
        a_leader_proposes_one_no_op_per_term
        a_refusal_is_not_recorded
        an_early_refusal_costs_no_log_entry
        a_late_copy_can_execute_a_refused_operation
        internal_operations_have_no_session
        an_operation_without_a_session_is_done_each_time
        an_invalid_command_is_skipped
        an_invalid_snapshot_stops_the_server
        a_snapshot_is_taken_when_the_log_is_too_large
        without_a_limit_there_are_no_snapshots
        a_limit_of_one_byte_means_a_snapshot_whenever_entries_are_applied
        a_long_uncommitted_tail_does_not_cause_constant_snapshots
        a_restart_restores_state_and_sessions
        a_restart_without_a_snapshot_applies_the_log_again
        a_snapshot_from_the_leader_replaces_the_state
        a_logged_read_leaves_no_session
        a_confirmed_read_waits_for_the_read_index
        a_read_waits_for_confirmation
        confirmed_reads_are_served_in_order
        losing_leadership_cancels_reads
        a_deposed_leader_still_serves_confirmed_reads
        a_read_in_progress_is_not_started_again
        reads_use_the_log_if_raft_does_not_support_them
        a_single_server_replies_in_one_step
        a_server_refuses_replies
    }
}
