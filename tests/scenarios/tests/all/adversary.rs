//! The adversary's reports. `tests/designs` tests what it catches.

use harness::kv_cluster::Lab3;
use harness::kv_cluster::ReferenceKv;
use harness::panics::throw;
use harness::property::Skipped;
use harness::run::Options;
use harness::simulation::progress::ProgressCounter;
use harness::{ENDLESS, Failure};
use kvraft::rsm::Config;
use labrpc::{Context, NodeId, Trace};
use scenarios::catalogue::Catalogue;
use std::cell::RefCell;

thread_local! {
    static ON_NEW_CLERK: RefCell<Box<dyn FnMut()>> = RefCell::new(Box::new(|| ()));
}

/// The reference, but each new clerk calls [`ON_NEW_CLERK`].
struct Hooked;

type Inner = ReferenceKv<raft::Raft>;

impl Lab3 for Hooked {
    type Message = <Inner as Lab3>::Message;
    type Server = <Inner as Lab3>::Server;
    type Clerk = <Inner as Lab3>::Clerk;

    fn server(
        cx: &mut Context<'_, Self::Message>,
        servers: &[NodeId],
        config: &Config,
    ) -> Self::Server {
        Inner::server(cx, servers, config)
    }

    fn clerk(cx: &mut Context<'_, Self::Message>, servers: &[NodeId]) -> Self::Clerk {
        ON_NEW_CLERK.with_borrow_mut(|hook| hook());
        Inner::clerk(cx, servers)
    }
}

#[test]
fn a_solution_cannot_excuse_its_own_runs() {
    let catalogue = Catalogue::of_kv::<Hooked>();
    for excuse in [Skipped::NotReached.name(), "linearizability undecided"] {
        ON_NEW_CLERK.set(Box::new(move || throw(Failure::new(excuse, ""))));
        for scenario in ["basic_3a", "adversary_3x"] {
            let report = catalogue.find(scenario).unwrap().run(0, &Options::default());
            assert_eq!(report.outcome.unwrap_err().property, excuse, "{scenario}");
        }
    }
}

#[test]
fn a_hang_in_a_later_run_has_a_trace() {
    let catalogue = Catalogue::of_kv::<Hooked>();
    let case = catalogue.find("adversary_3x").unwrap();
    let (progress, (sender, positions)) = (ProgressCounter::default(), std::sync::mpsc::channel());
    let options = Options { progress: Some(progress.clone()), ..Options::default() };
    ON_NEW_CLERK.set(Box::new(move || sender.send(progress.position()).unwrap()));
    assert_eq!(case.run(0, &options).outcome, Ok(()));
    let progress = positions.try_iter().nth(500).map(ProgressCounter::stopping_at);
    let report = case.run(0, &Options { progress, trace: Trace::all(), ..options });
    let failure = report.outcome.unwrap_err();
    assert_eq!(failure.property, ENDLESS);
    assert!(failure.facts.contains("never returned from its start"), "{failure}");
}

#[test]
fn a_trace_does_not_change_the_result() {
    let catalogue = Catalogue::reference();
    let case = catalogue.find("adversary_4ax").unwrap();
    let plain = case.run(0, &Options::default());
    let traced = case.run(0, &Options { trace: Trace::all(), ..Options::default() });
    assert_eq!((plain.fingerprint, plain.totals), (traced.fingerprint, traced.totals));
    assert!(traced.outcome.is_ok() && plain.trace.is_empty() && traced.trace.len() > 100);
}
