//! Runs a script as a test of its own, with the checks that a scenario gets.

// All functions are generic or inline, so only a crate that calls them compiles them.

use crate::Outcome;
use crate::kv_cluster::{self, KvCluster, KvImpl, KvLab};
use crate::kvsrv_cluster::{KvsrvCluster, KvsrvImpl, KvsrvLab};
use crate::raft_cluster::{self, RaftCluster, RaftImpl, RaftLab};
use crate::run::{Options, Report, Testbed, rerun_with_full_checks, run_script};
use crate::scenario::{Scenario, ScriptFuture};
use crate::script::{Script, ServerId};
use crate::shard_cluster::{self, ShardCluster, ShardImpl, ShardLab};
use labrpc::{NodeId, Trace, World};
use std::ops::Range;
use std::{env, fs, thread};

/// Gives the page of a run its title. The cluster comes from the caller's setup.
const SCRIPT: Scenario = Scenario {
    name: "script",
    part: "",
    about: "",
    go: &[],
    servers: 0,
    unreliable: false,
    snapshots: false,
    max_raft_state: None,
    pipelined: false,
    real: false,
};

impl RaftLab {
    /// Runs a script on a new cluster for each seed.
    ///
    /// Monitors check Raft's safety properties after every step.
    ///
    /// # Panics
    /// If there are no seeds, or if a run fails or panics. The message gives the seed, the reason,
    /// and the path of a page in the temporary directory that shows the run.
    #[track_caller]
    pub fn test<F>(
        raft: RaftImpl,
        setup: &raft_cluster::Setup,
        seeds: Range<u64>,
        script: impl Fn(Self) -> F,
    ) where
        F: Future<Output = Outcome> + 'static,
    {
        let cluster = |seed, trace| RaftCluster::new(raft, setup.clone(), seed, trace);
        test_seeds(seeds, &cluster, &|lab| Box::pin(script(lab)));
    }

    /// Splits the servers into groups that can't reach each other. They still count as
    /// [connected](Self::is_connected), so a leader in a minority may get commands.
    #[inline]
    pub fn partition(&self, groups: &[Vec<usize>]) {
        let ids: Vec<Vec<NodeId>> =
            groups.iter().map(|group| group.iter().map(|it| it.node()).collect()).collect();
        self.world(|world| world.partition(&ids));
    }

    /// Ends a partition.
    #[inline]
    pub fn heal(&self) {
        self.world(World::heal);
    }
}

impl KvLab {
    /// Runs a script on a new cluster for each seed.
    ///
    /// Monitors check Raft's safety properties after every step. At the end, the operations of all
    /// clients must be linearizable.
    ///
    /// # Panics
    /// If there are no seeds, or if a run fails or panics. The message gives the seed, the reason,
    /// and the path of a page in the temporary directory that shows the run.
    #[track_caller]
    pub fn test<F>(
        kv: KvImpl,
        setup: &kv_cluster::Setup,
        seeds: Range<u64>,
        script: impl Fn(Self) -> F,
    ) where
        F: Future<Output = Outcome> + 'static,
    {
        let cluster = |seed, trace| KvCluster::new(kv, setup.clone(), seed, trace);
        test_seeds(seeds, &cluster, &|lab| Box::pin(script(lab)));
    }
}

impl ShardLab {
    /// Runs a script on a new cluster for each seed.
    ///
    /// Monitors check Raft's safety properties after every step. At the end, the operations of all
    /// clients must be linearizable.
    ///
    /// # Panics
    /// If there are no seeds, or if a run fails or panics. The message gives the seed, the reason,
    /// and the path of a page in the temporary directory that shows the run.
    #[track_caller]
    pub fn test<F>(
        nodes: ShardImpl,
        setup: &shard_cluster::Setup,
        seeds: Range<u64>,
        script: impl Fn(Self) -> F,
    ) where
        F: Future<Output = Outcome> + 'static,
    {
        let cluster = |seed, trace| ShardCluster::new(nodes, setup.clone(), seed, trace);
        test_seeds(seeds, &cluster, &|lab| Box::pin(script(lab)));
    }

    /// Splits nodes into sets that can't reach each other. All other nodes stay connected.
    #[inline]
    pub fn partition(&self, sets: &[Vec<NodeId>]) {
        self.world(|world| world.partition(sets));
    }

    /// Ends a partition.
    #[inline]
    pub fn heal(&self) {
        self.world(World::heal);
    }
}

impl KvsrvLab {
    /// Runs a script on a new cluster for each seed.
    ///
    /// A solution with replicas starts with one group. The checks are those of [`KvLab::test`].
    ///
    /// ```
    /// use harness::kv_cluster::Setup;
    /// use harness::kvsrv_cluster::{KvsrvImpl, KvsrvLab};
    /// # type MyLab = harness::kvsrv_cluster::ReferenceKvsrv<raft::Raft>;
    ///
    /// KvsrvLab::test(KvsrvImpl::of_rsm::<MyLab>(), &Setup::new(3), 0..3, |lab| async move {
    ///     lab.submitter().increment().await?;
    ///     lab.check_counters(&lab.servers()).await.map(drop)
    /// });
    /// ```
    ///
    /// # Panics
    /// If there are no seeds, or if a run fails or panics. The message gives the seed, the reason,
    /// and the path of a page in the temporary directory that shows the run.
    #[track_caller]
    pub fn test<F>(
        solution: KvsrvImpl,
        setup: &kv_cluster::Setup,
        seeds: Range<u64>,
        script: impl Fn(Self) -> F,
    ) where
        F: Future<Output = Outcome> + 'static,
    {
        let cluster = |seed, trace| KvsrvCluster::new(solution, setup.clone(), 1, seed, trace);
        test_seeds(seeds, &cluster, &|lab| Box::pin(script(lab)));
    }
}

#[track_caller]
fn test_seeds<C: Testbed>(
    seeds: Range<u64>,
    cluster: &dyn Fn(u64, Trace) -> C,
    script: &dyn Fn(Script<C>) -> ScriptFuture,
) {
    assert!(!seeds.is_empty(), "the seeds {seeds:?} are empty, so nothing would be tested");
    for seed in seeds {
        let run = |options: &Options| {
            run_script(SCRIPT, seed, options, || cluster(seed, options.trace.clone()), script)
        };
        let Err(first) = run(&Options::default()).outcome else { continue };
        let traced = Options { trace: Trace::all(), record_states: true, ..Options::default() };
        let report = rerun_with_full_checks(&traced, run);
        match &report.outcome {
            Err(failure) => panic!("seed {seed} fails: {failure}\n{}", write_page(&report)),
            Ok(()) => panic!(
                "seed {seed} fails, but not always: {first}\nKeep no state between runs, and take \
                 time and random numbers only from the simulator."
            ),
        }
    }
}

/// Writes the page of a run, and returns a line that says where it is.
#[inline]
fn write_page(report: &Report) -> String {
    // Each test runs in a thread with its name, so the pages of two tests get different paths.
    #[expect(clippy::disallowed_methods, reason = "only the name of the page depends on it")]
    let thread = thread::current();
    let test = thread.name().unwrap_or("main");
    let command = if test == "main" { "cargo run".into() } else { format!("cargo test {test}") };
    let name = test.replace(|it: char| !it.is_alphanumeric(), "_");
    let path = env::temp_dir().join(format!("{name}-{}.html", report.seed));
    match fs::write(&path, crate::viewer::html(report, &command)) {
        Ok(()) => format!("to see the run, open {}", path.display()),
        Err(error) => format!("can't write the page {}: {error}", path.display()),
    }
}
