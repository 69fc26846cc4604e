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

mod any_server {
    crate::scripts_of_any_server!("tests/scripts/any_server");
}

mod server {
    use crate::server_runner::ScriptRunner;

    support::scripts! { ScriptRunner, "tests/scripts/server", every_script_is_run:
        a_restart_restores_state_and_sessions
        a_single_server_replies_in_one_step
        a_snapshot_that_covers_the_entry_means_retry
        a_superseded_read_stops_waiting
        an_invalid_command_is_skipped
        an_invalid_snapshot_stops_the_server
        an_operation_logged_twice_is_done_once
        another_entry_at_the_index_means_retry
    }
}
