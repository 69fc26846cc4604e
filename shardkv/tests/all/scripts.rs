//! Golden scripts: exact sequences of messages for one server of a group, and for one clerk.
//!
//! A script in `tests/scripts/` has commands and, after `---`, their output. The commands are
//! documented in `script_runner::group::Command` and `script_runner::clerk::Command`. To update the
//! output, run `UPDATE_GOLDENFILES=1 cargo test -p shardkv`, and review the changes.

mod group {
    use crate::script_runner::group::ScriptRunner;

    support::scripts! { ScriptRunner, "tests/scripts/group", every_script_is_run:
        a_new_leader_asks_for_the_next_configuration
        the_master_is_asked_every_80_ms
        a_group_that_is_behind_applies_configurations_without_a_pause
        the_master_is_not_asked_while_a_shard_is_moving
        a_silent_master_is_asked_again
        answers_to_earlier_queries_are_ignored
        a_shard_is_sent_until_it_is_installed_and_then_dropped
        shards_are_sent_independently
        a_group_that_is_behind_is_asked_again_after_20_ms
        a_silent_group_is_asked_server_by_server
        a_new_leader_restarts_the_transfers
        a_leaving_shard_survives_a_restart
        a_shard_sent_by_two_leaders_is_installed_once
        two_groups_can_exchange_shards
        an_install_from_a_later_configuration_triggers_a_query
        operations_logged_after_a_configuration_are_refused
        a_configuration_logged_twice_is_applied_once
        a_leader_proposes_each_configuration_once
        a_deposed_leader_stops_migrating_shards
        a_group_that_has_left_sends_its_parked_shards
        clients_cannot_propose_operations_of_the_group
        invalid_answers_are_refused
    }
}

mod clerk {
    use crate::script_runner::clerk::ScriptRunner;

    support::scripts! { ScriptRunner, "tests/scripts/clerk", every_script_is_run:
        it_asks_the_master_and_then_the_group
        an_operation_keeps_its_number_at_the_next_group
        a_group_behind_the_master_is_asked_again_after_20_ms
        a_group_that_awaits_the_shard_is_asked_again_after_20_ms
        a_silent_group_makes_it_ask_the_master
        it_asks_the_master_again_while_no_group_serves_the_key
        a_silent_master_is_asked_again
        answers_of_the_previous_group_are_ignored
        repeated_answers_are_ignored
        an_older_configuration_is_ignored
        invalid_answers_are_refused
    }
}
