//! Lists the scenarios of all labs, for programs that compile no solution.

use super::kvsrv::{
    controllers, controllersx, lock, moves, once, recovery, replicas, replicasx, rsm, snapshots,
    versions,
};
use super::{Scenario, ScenarioScript, lab2, lab2x, lab3, lab3x, lab4a, lab4ax, lab4b, lab4x};
use harness::run::Testbed;

/// Returns the scenarios of all labs, in the order of the reference catalogue.
pub fn scenarios_of_labs() -> Vec<Scenario> {
    let since_2024 = [
        once::scenarios(),
        versions::scenarios(),
        lock::scenarios(),
        rsm::scenarios(),
        replicas::scenarios(),
        replicasx::scenarios(),
        snapshots::scenarios(),
        moves::scenarios(),
        recovery::scenarios(),
        controllers::scenarios(),
        controllersx::scenarios(),
    ];
    let mut all = without_scripts(&[lab2(), lab2x()]);
    all.extend(without_scripts(&[lab3(), lab3x()]));
    all.extend(without_scripts(&[lab4a(), lab4ax(), lab4b(), lab4x()]));
    all.extend(without_scripts(&since_2024));
    all
}

fn without_scripts<C: Testbed>(parts: &[Vec<ScenarioScript<C>>]) -> Vec<Scenario> {
    parts.iter().flatten().map(|it| it.scenario).collect()
}
