mod server {
    use crate::server_runner::ScriptRunner;

    support::scripts! { ScriptRunner, "../../tests/scripts/server", every_script_is_run:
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
