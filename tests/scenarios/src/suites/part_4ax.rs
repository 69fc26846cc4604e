//! Part 4ax, beyond the labs: each rule of the chapter about the shard master.

pub(super) mod requests;
mod rules;

use super::scenarios;
use crate::adversary::{one_run, service::master::MASTER};
use harness::shard_cluster::ShardCluster;
use requests::{deposed_leader_4ax, repeated_requests_4ax, unreliable_4ax};
use rules::{holders_4ax, random_changes_4ax};

scenarios! { "4ax" names_4ax, ShardCluster;
    random_changes_4ax: 3 reliable plain, 1 results []
        "each change makes the right configuration, which all servers then keep unchanged";
    holders_4ax: 3 reliable plain, 1 results []
        "`holders` follows joins and moves, and stays when all groups leave";
    repeated_requests_4ax: 3 reliable plain, 1 results []
        "requests arrive twice at once, or long after their execution at a new leader";
    deposed_leader_4ax: 3 reliable plain, 1 results []
        "a deposed leader answers nothing from its own state, and confirms no replaced entry";
    unreliable_4ax: 3 unreliable plain, 1 results []
        "clients make changes while messages are lost, late or doubled, and servers restart";
    adversary_4ax: 3 reliable plain, 1 results []
        "many short runs, in which the seed chooses the load and the faults"
        => one_run(MASTER);
}
