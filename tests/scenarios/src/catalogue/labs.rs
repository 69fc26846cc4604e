//! The catalogue of each lab. A lab's feature turns its module on.

#[cfg(any(feature = "lab3", feature = "lab4a", feature = "rsm", feature = "moves"))]
mod adversary {
    use crate::adversary::{self, service::Subject};
    use crate::catalogue::{Catalogue, is_adversary};
    use harness::run::Testbed;
    use std::sync::Arc;

    impl Catalogue {
        /// Lets the adversary's scenario make many runs. Its script has only one cluster.
        pub(super) fn with_adversary<C: Testbed>(
            mut self,
            subject: Subject<C>,
            solution: C::Implementation,
        ) -> Self {
            for case in &mut self.cases {
                let scenario = case.scenario;
                if is_adversary(scenario.name) {
                    case.runner = Arc::new(move |seed, options| {
                        adversary::run(scenario, subject, solution, seed, options)
                    });
                }
            }
            self
        }
    }
}

#[cfg(feature = "lab2")]
mod lab2 {
    use crate::catalogue::{Case, Catalogue};
    use crate::fuzz::FuzzTarget;
    use crate::suites::{self, ScenarioScript, part_2x::freedoms::or_recover};
    use harness::raft_cluster::{RaftCluster, RaftImpl, RaftLab};
    use harness::run::{Options, Testbed, rerun_with_full_checks, run_script};
    use std::sync::Arc;

    impl Catalogue {
        /// Returns the scenarios of the parts 2A to 2X, to test the Raft `R`. Unless it declares
        /// [freedoms](raft::Consensus::freedoms), it must follow the rules of lab 2.
        pub fn of_raft<R: raft::Consensus + 'static>() -> Self {
            Self::raft(RaftImpl::of::<R>())
        }

        /// Returns the scenarios of the parts 2A to 2X, to test a Raft that wasn't written for lab
        /// 2. It must only be safe and make progress.
        pub fn of_any_raft<R: raft::Consensus + 'static>() -> Self {
            Self::raft(RaftImpl::of_any::<R>())
        }

        pub(super) fn raft(raft: RaftImpl) -> Self {
            let all = suites::lab2().into_iter().chain(suites::lab2x());
            Self::new(all.map(|it| case(&it, raft)).collect()).with_fuzzing(FuzzTarget::Raft(raft))
        }
    }

    fn case(entry: &ScenarioScript<RaftCluster>, raft: RaftImpl) -> Case {
        let &ScenarioScript { scenario, script } = entry;
        let run = move |seed, options: &Options| {
            rerun_with_full_checks(options, |options| {
                let cluster = || RaftCluster::of_scenario(raft, &scenario, seed, options);
                run_script(scenario, seed, options, cluster, |lab: RaftLab| {
                    Box::pin(or_recover(lab.clone(), script(lab)))
                })
            })
        };
        Case::new(scenario, Arc::new(move |it| RaftCluster::config(&scenario, it)), Arc::new(run))
    }
}

#[cfg(feature = "lab3")]
mod lab3 {
    use crate::adversary::service::kv::KV;
    use crate::{catalogue::Catalogue, fuzz::FuzzTarget, suites};
    use harness::kv_cluster::{KvImpl, Lab3};

    impl Catalogue {
        /// Returns the scenarios of the parts 3A to 3X, to test the key/value store `L`.
        ///
        /// To test the Raft `R` with the reference store on top, use
        /// [`ReferenceKv<R>`](harness::kv_cluster::ReferenceKv) as `L`.
        pub fn of_kv<L: Lab3>() -> Self {
            Self::kv(KvImpl::of::<L>())
        }

        pub(super) fn kv(kv: KvImpl) -> Self {
            Self::of(suites::lab3().into_iter().chain(suites::lab3x()), kv, FuzzTarget::Kv(kv))
                .with_adversary(KV, kv)
        }
    }
}

#[cfg(feature = "lab4a")]
mod lab4a {
    use crate::adversary::service::master::MASTER;
    use crate::{catalogue::Catalogue, fuzz::FuzzTarget, suites};
    use harness::shard_cluster::{Lab4A, ShardImpl};

    impl Catalogue {
        /// Returns the scenarios of the parts 4A and 4AX, to test the shard master `L`.
        pub fn of_master<L: Lab4A>() -> Self {
            Self::master(ShardImpl::of_master::<L>())
        }

        pub(super) fn master(master: ShardImpl) -> Self {
            let all = suites::lab4a().into_iter().chain(suites::lab4ax());
            Self::of(all, master, FuzzTarget::ShardMaster(master)).with_adversary(MASTER, master)
        }
    }
}

#[cfg(feature = "lab4b")]
mod lab4b {
    use crate::adversary::service::shards::SHARDS;
    use crate::{catalogue::Catalogue, fuzz::FuzzTarget, scale::Measure, suites};
    use harness::shard_cluster::{Lab4B, ShardImpl};

    impl Catalogue {
        /// Returns the scenarios of the parts 4B and 4X, to test the sharded store `L`.
        pub fn of_shards<L: Lab4B>() -> Self {
            Self::store(ShardImpl::of_store::<L>())
        }

        pub(super) fn store(store: ShardImpl) -> Self {
            let all = suites::lab4b().into_iter().chain(suites::lab4x());
            let whole =
                Self::of(all, store, FuzzTarget::ShardKv(store)).with_adversary(SHARDS, store);
            Self { scale: Some(Measure::of(store)), ..whole }
        }
    }
}

#[cfg(feature = "once")]
mod once {
    use crate::{catalogue::Catalogue, fuzz::Topic, suites::kvsrv::once};
    use harness::kvsrv_cluster::{KvsrvImpl, OnceLab};

    impl Catalogue {
        /// Returns the scenarios of the part `once`, to test the single server `L`.
        pub fn of_once<L: OnceLab>() -> Self {
            Self::once(KvsrvImpl::of_once::<L>())
        }

        pub(super) fn once(solution: KvsrvImpl) -> Self {
            Self::topic(Topic::Once, solution, vec![once::scenarios()])
        }
    }
}

#[cfg(feature = "versions")]
mod versions {
    use crate::suites::kvsrv::{lock, versions};
    use crate::{catalogue::Catalogue, fuzz::Topic};
    use harness::kvsrv_cluster::{KvsrvImpl, VersionsLab};

    impl Catalogue {
        /// Returns the scenarios of the parts `versions` and `lock`, to test the solution `L`.
        pub fn of_versions<L: VersionsLab>() -> Self {
            Self::versions(KvsrvImpl::of_versions::<L>())
        }

        pub(super) fn versions(solution: KvsrvImpl) -> Self {
            let versions = Self::topic(Topic::Versions, solution, vec![versions::scenarios()]);
            versions.and(Self::topic(Topic::Lock, solution, vec![lock::scenarios()]))
        }
    }
}

#[cfg(feature = "rsm")]
mod rsm {
    use crate::adversary::service::replicas::REPLICAS;
    use crate::suites::kvsrv::{replicas, replicasx, rsm, snapshots};
    use crate::{catalogue::Catalogue, fuzz::Topic};
    use harness::kvsrv_cluster::{KvsrvImpl, RsmLab};

    impl Catalogue {
        /// Returns the scenarios of the parts `rsm` to `snapshots`, to test the solution `L`.
        pub fn of_rsm<L: RsmLab>() -> Self {
            Self::rsm(KvsrvImpl::of_rsm::<L>(), KvsrvImpl::of_replicas::<L>())
        }

        pub(super) fn rsm(counter: KvsrvImpl, store: KvsrvImpl) -> Self {
            let parts = vec![replicas::scenarios(), replicasx::scenarios(), snapshots::scenarios()];
            let rsm = Self::topic(Topic::Rsm, counter, vec![rsm::scenarios()]);
            rsm.and(Self::topic(Topic::Replicas, store, parts)).with_adversary(REPLICAS, store)
        }
    }
}

#[cfg(feature = "moves")]
mod moves {
    use crate::adversary::service::moves::MOVES;
    use crate::suites::kvsrv::{controllers, controllersx, moves, recovery};
    use crate::{catalogue::Catalogue, fuzz::Topic};
    use harness::kvsrv_cluster::{KvsrvImpl, MovesLab};

    impl Catalogue {
        /// Returns the scenarios of the parts `moves` to `controllersx`, to test the solution `L`.
        pub fn of_moves<L: MovesLab>() -> Self {
            Self::moves(KvsrvImpl::of_moves::<L>())
        }

        pub(super) fn moves(solution: KvsrvImpl) -> Self {
            let parts = vec![
                moves::scenarios(),
                recovery::scenarios(),
                controllers::scenarios(),
                controllersx::scenarios(),
            ];
            Self::topic(Topic::Moves, solution, parts).with_adversary(MOVES, solution)
        }
    }
}

#[cfg(feature = "textbook")]
pub(crate) mod textbook {
    use crate::catalogue::{Catalogue, Origin};
    use harness::{kv_cluster::KvImpl, raft_cluster::RaftImpl, shard_cluster::ShardImpl};

    /// Returns the scenarios of labs 2 to 4, to test the solutions in the labs' crates. The caller
    /// compiles the first two, because this package isn't optimised.
    pub fn textbook(raft: RaftImpl, kv: KvImpl) -> Catalogue {
        let labs = Catalogue::raft(raft)
            .and(Catalogue::kv(kv))
            .and(Catalogue::master(ShardImpl::reference_master()))
            .and(Catalogue::store(ShardImpl::reference()));
        Catalogue { origin: Origin::Textbook, ..labs }
    }
}

#[cfg(all(feature = "lab2", feature = "lab3", feature = "lab4b"))]
pub(crate) mod foreign {
    use crate::catalogue::Catalogue;
    use harness::{kv_cluster::KvImpl, raft_cluster::RaftImpl, shard_cluster::ShardImpl};

    /// Returns the scenarios of labs 2 to 4, to test these solutions.
    pub fn labs_2_to_4(raft: RaftImpl, kv: KvImpl, store: ShardImpl) -> Catalogue {
        Catalogue::raft(raft)
            .and(Catalogue::kv(kv))
            .and(Catalogue::master(store))
            .and(Catalogue::store(store))
    }
}

#[cfg(feature = "reference")]
mod reference {
    use crate::catalogue::{Case, Catalogue};
    use crate::fuzz::{FuzzTarget, System};
    use crate::store::{self, scale, suites::groups};
    use harness::kv_cluster::KvImpl;
    use harness::kvsrv_cluster::KvsrvImpl;
    use harness::raft_cluster::RaftImpl;
    use harness::shard_cluster::ShardImpl;

    impl Catalogue {
        /// Returns all scenarios, to test the reference implementation.
        pub fn reference() -> Self {
            let [once, versions, counter, replicas, moves] = KvsrvImpl::references();
            let whole = Self::raft(RaftImpl::reference())
                .and(Self::kv(KvImpl::reference()))
                .and(Self::master(ShardImpl::reference_master()))
                .and(Self::store(ShardImpl::reference()))
                .and(Self::once(once))
                .and(Self::versions(versions))
                .and(Self::rsm(counter, replicas))
                .and(Self::moves(moves))
                .and(Self::new(
                    store::suites::scenarios().into_iter().map(|it| Case::of(it, ())).collect(),
                ))
                .and(Self::new(
                    groups::scenarios().into_iter().map(|it| Case::of(it, ())).collect(),
                ));
            let measure = |size, seed| Ok((scale::clients(size), scale::throughput(size, seed)?));
            Self { server: Some(measure), ..whole }
        }
    }

    impl FuzzTarget {
        /// Returns the reference implementation of a system.
        ///
        /// ```
        /// use harness::run::Options;
        /// use scenarios::fuzz::{FuzzCase, FuzzTarget, System};
        /// let case = FuzzCase::draw(System::Raft, 3);
        /// let report = FuzzTarget::reference(System::Raft).run(&case, &Options::default());
        /// assert!(report.outcome.is_ok());
        /// ```
        pub fn reference(system: System) -> Self {
            match system {
                System::Raft => Self::Raft(RaftImpl::reference()),
                System::Kv => Self::Kv(KvImpl::reference()),
                System::ShardMaster => Self::ShardMaster(ShardImpl::reference_master()),
                System::ShardKv => Self::ShardKv(ShardImpl::reference()),
            }
        }
    }
}
