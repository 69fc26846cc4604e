//! Opens the sockets and the folder of a server, and runs it.

use crate::data_dir::{is_for_machine, mark_for_machine};
use crate::dispatch::{Cx, Dispatch};
use crate::error::{HostError, Wording};
use crate::figures::Figures;
use crate::frontend::GatewayFrontend;
use crate::health::{self, Questions};
use crate::ignored::refuse_empty_start;
use crate::last_backup::LastBackup;
use crate::log_target::LOG;
use crate::monitoring::{Monitoring, Pages, Published, ports};
use crate::options::Options;
use crate::password;
use crate::program::{Program, WithProgram};
use crate::protocol::Protocol;
use kvraft_engine::recorded::Setup;
use kvraft_engine::{Hosted, check_state};
use runtime::internal::{KeepaliveOptions, has_no_data, send_keepalives};
use runtime::{Node, RecordingOptions};
use std::sync::Arc;
use std::time::Duration;

/// How often a busy server tells the others that it is alive.
const KEEPALIVES_PER_ELECTION_TIMEOUT: u32 = 8;

/// Gateways must hear of long work before they repeat their requests.
const MAX_KEEPALIVE_INTERVAL: Duration = Duration::from_millis(100);

/// By default, a server that computes for longer is taken to be in an endless loop.
const MAX_ITERATION_TIME: Duration = Duration::from_secs(10);

/// A server that has its sockets and its folder, but doesn't run yet.
pub struct Prepared {
    /// The runtime of the server.
    pub node: Node,
    setup: Setup,
    /// What it knows of itself so far.
    pub figures: Figures,
    /// Its number, from 0.
    pub me: u16,
    pub(crate) wording: Wording,
    questions: Questions,
    is_recorded: bool,
    has_machine: bool,
    monitoring: Vec<Monitoring>,
}

impl Prepared {
    /// Opens the sockets and the folder of a server whose clients speak `C`.
    pub fn new<S: Hosted, C: Protocol<S>>(
        options: Options,
        wording: Wording,
    ) -> Result<Self, HostError> {
        Self::with_service_flags::<S, C>(options, wording, 0)
    }

    /// Returns where the server will publish its metrics.
    pub fn published(&self) -> Published {
        self.figures.published.clone()
    }

    /// Does what [`new`](Self::new) does. Recordings get these settings of the service.
    pub fn with_service_flags<S: Hosted, C: Protocol<S>>(
        mut options: Options,
        wording: Wording,
        flags: u64,
    ) -> Result<Self, HostError> {
        refuse_empty_start(&options.data)?;
        options.follow_data_dir()?;
        let setup = Setup::of::<S>(options.peers.len() as u16, options.config(), options.max_data);
        let setup = setup.with_service_flags(flags);
        let mut prepared = Self::open(options, setup, C::CHECKS_PASSWORD, wording)?;
        prepared.send_keepalives(MAX_ITERATION_TIME);
        Ok(prepared)
    }

    /// Lets the server tell the others that it is alive while it computes, for at most `max_turn`.
    pub fn send_keepalives(&mut self, max_turn: Duration) {
        let interval = MAX_KEEPALIVE_INTERVAL
            .min(self.figures.election_timeout / KEEPALIVES_PER_ELECTION_TIMEOUT);
        send_keepalives(&mut self.node, KeepaliveOptions { interval, max_turn });
    }

    fn open(
        options: Options,
        setup: Setup,
        checks_password: bool,
        wording: Wording,
    ) -> Result<Self, HostError> {
        let (mut runtime, [servers, clients]) =
            options.for_runtime(checks_password, wording.warning)?;
        runtime.recording = options.record.clone().map(|(limit, program)| RecordingOptions {
            limit,
            program,
            setup: labgob::encode(&setup),
        });
        let (port, certificates) = (runtime.clients.port(), runtime.certificates.clone());
        let names = runtime.names.clone();
        let mut node = Node::new(runtime)?;
        check_interface(&options, &node)?;
        node.also_listen(&servers, &clients);
        node.limit_unsent(options.max_output);
        node.set_access(options.access())?;
        if options.allows_weaker_access {
            log::warn!(target: LOG,
                "weaker access is allowed, so the port for servers asks for no password. Take that \
                 option away once all servers are changed"
            );
        }
        let (health, questions) = health::connect(node.stopper());
        let health = Arc::new(health);
        let password = options.users.map(|it| it.check).or(options.password.map(password::only));
        let pages = Pages { figures: Published::default(), health, certificates, password };
        let monitoring = match &options.metrics {
            Some(address) => ports::start(address, checks_password, &pages)?,
            None => Vec::new(),
        };
        let mut figures = Figures::new(port, pages.figures);
        (figures.servers, figures.election_timeout) = (options.peers, options.election_timeout);
        figures.names = names;
        figures.last_backup = Some(LastBackup::read(&options.data));
        let (is_recorded, has_machine) = (options.record.is_some(), options.has_machine);
        assert!(!(is_recorded && has_machine), "a replay would not embed the server");
        Ok(Self {
            me: options.me,
            node,
            setup,
            figures,
            wording,
            questions,
            is_recorded,
            has_machine,
            monitoring,
        })
    }

    /// Runs the server on this thread, until it is stopped. `clients` creates the state for a
    /// client that has just connected, and takes its operations to where they are done.
    pub fn run<S: Hosted, C: Protocol<S>>(
        self,
        service: S,
        clients: (impl FnMut() -> C + 'static, impl Dispatch<S>),
    ) -> Result<(), HostError> {
        check_service(&service)?;
        self.run_in(None, service, clients)
    }

    /// Does what [`run`](Self::run) does. In a program, a server ends if it can't take part in its
    /// cluster.
    pub fn run_in<S: Hosted, C: Protocol<S>>(
        self,
        program: Option<&mut dyn Program<S>>,
        service: S,
        (connect, dispatch): (impl FnMut() -> C + 'static, impl Dispatch<S>),
    ) -> Result<(), HostError> {
        // The port for monitoring is closed at the end.
        let Self {
            node,
            setup,
            figures,
            wording,
            questions,
            is_recorded,
            has_machine,
            monitoring: _monitoring,
            ..
        } = self;
        let mut clients = GatewayFrontend::with_dispatch(connect, dispatch, figures, questions);
        clients.warnings.explain = Some(wording.warning);
        clients.has_program = program.is_some();
        clients.announces_voters = true;
        if is_recorded {
            clients = clients.with_recording();
        }
        let (stopper, mut result) = (node.stopper(), Ok(()));
        let on_failure = &mut |error| {
            if result.is_ok() {
                result = Err(error);
                stopper.stop();
            }
        };
        let program = program.map(|it| it as &mut dyn Program<S>);
        run_node(
            node,
            &setup,
            has_machine,
            service,
            WithProgram { clients: &mut clients, program, on_failure },
        )?;
        result
    }
}

/// Refuses the folder of a `Service` for a `Machine`, and the reverse. Each would misread the
/// other's entries, and then trim them.
fn check_interface(
    Options { data, has_machine, .. }: &Options,
    node: &Node,
) -> Result<(), HostError> {
    match (is_for_machine(data), has_machine) {
        (false, true) if has_no_data(node) => Ok(mark_for_machine(data)?),
        (false, true) => Err(HostError::FolderOfService(data.clone())),
        (true, false) => Err(HostError::FolderOfMachine(data.clone())),
        _ => Ok(()),
    }
}

/// Checks that a service can load its initial state.
pub(crate) fn check_service<S: Hosted>(service: &S) -> Result<(), HostError> {
    check_state(service).map_err(HostError::InvalidService)
}

/// Runs a node. This function depends only on the service, so that a second protocol doesn't
/// compile the runtime again.
fn run_node<S: Hosted>(
    node: Node,
    setup: &Setup,
    has_machine: bool,
    service: S,
    frontend: WithProgram<'_, S>,
) -> Result<(), HostError> {
    let boot = |cx: &mut Cx<'_, S>| {
        let mut server = setup.boot(cx, service);
        if has_machine {
            server.embed();
        }
        server
    };
    Ok(node.run(boot, frontend)?)
}
