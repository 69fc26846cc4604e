//! Opens the sockets and the folder of a server, and runs it.

use crate::calls::{Call, WithCalls};
use crate::dispatch::{Cx, Dispatch};
use crate::figures::Figures;
use crate::frontend::GatewayFrontend;
use crate::health::{self, Questions};
use crate::monitoring::{Monitoring, Pages, Published, ports};
use crate::options::Options;
use crate::protocol::Protocol;
use crossbeam_channel::{Receiver, never};
use kvraft::recorded::Setup;
use kvraft::rsm::Service;
use runtime::{Node, RecordingOptions};
use std::sync::Arc;

/// A server that has its sockets and its folder, but doesn't run yet.
pub struct Prepared {
    /// The runtime of the server.
    pub node: Node,
    setup: Setup,
    figures: Figures,
    questions: Questions,
    is_recorded: bool,
    monitoring: Vec<Monitoring>,
}

impl Prepared {
    /// Opens the sockets and the folder of a server whose clients speak `C`.
    pub fn new<S: Service, C: Protocol<S>>(options: Options) -> Result<Self, String> {
        let setup = Setup::of::<S>(options.peers.len() as u16, options.config(), options.max_data);
        Self::open(options, setup, C::CHECKS_PASSWORD)
    }

    fn open(options: Options, setup: Setup, checks_password: bool) -> Result<Self, String> {
        let (mut runtime, [servers, clients]) = options.for_runtime(checks_password)?;
        runtime.recording = options.record.clone().map(|(limit, program)| RecordingOptions {
            limit,
            program,
            setup: labgob::encode(&setup),
        });
        let (port, certificates) = (runtime.clients.port(), runtime.certificates.clone());
        let mut node = Node::new(runtime).map_err(|error| error.to_string())?;
        node.also_listen(&servers, &clients);
        node.limit_unsent(options.max_output);
        let (health, questions) = health::connect(node.stopper());
        let (health, password) = (Arc::new(health), options.password);
        let pages = Pages { figures: Published::default(), health, certificates, password };
        let monitoring = match &options.metrics {
            Some(address) => ports::start(address, checks_password, &pages)?,
            None => Vec::new(),
        };
        let mut figures = Figures::new(port, pages.figures);
        figures.servers = options.peers;
        let is_recorded = options.record.is_some();
        Ok(Self { node, setup, figures, questions, is_recorded, monitoring })
    }

    /// Runs the server on this thread, until it is stopped. `clients` creates the state for a client that has just
    /// connected, and takes its operations to where they are done. `inbox` has the calls of the program, if it makes any.
    pub fn run<S: Service, C: Protocol<S>>(
        self,
        service: S,
        (connect, dispatch): (impl FnMut() -> C + 'static, impl Dispatch<S>),
        inbox: Option<Receiver<Call<S>>>,
    ) -> Result<(), String> {
        // The port for monitoring is closed at the end.
        let Self { node, setup, figures, questions, is_recorded, monitoring: _monitoring } = self;
        let mut clients = GatewayFrontend::with_dispatch(connect, dispatch, figures, questions);
        if is_recorded {
            clients = clients.with_recording();
        }
        let frontend = WithCalls::new(&mut clients, inbox.unwrap_or_else(never), node.stopper());
        run_node(node, &setup, service, frontend)
    }
}

/// Runs a node. This function depends only on the service, so that a second protocol doesn't compile the runtime again.
fn run_node<S: Service>(
    node: Node,
    setup: &Setup,
    service: S,
    frontend: WithCalls<'_, S>,
) -> Result<(), String> {
    let boot = |cx: &mut Cx<'_, S>| setup.boot(cx, service);
    node.run(boot, frontend).map_err(|error| error.to_string())
}
