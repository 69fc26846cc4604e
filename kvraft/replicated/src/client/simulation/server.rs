//! A simulated server of a machine, with its real port.

use crate::replica::port::Port;
use crate::replica::remote_calls::{Intake, RemoteCalls, Woken};
use crate::replica::request::Request;
use crate::replica::requests::{Requests, Settings};
use crate::replica::service::MachineService;
use crate::{At, Builder, Machine, Queryable};
use kvraft_engine::recorded::Setup;
use kvraft_host::dispatch::Dispatch;
use kvraft_host::inbox::Permit;
use kvraft_host::metrics::Metrics;
use kvraft_host::{Figures, GatewayFrontend, Published, Server, ServerMessage, simulated_frontend};
use labrpc::{Context, Instant, NodeId, Process};
use runtime::{Frontend, Status};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

pub(crate) const FOUNDERS: u16 = 3;

pub(crate) const PASSWORD: &str = "for clients";

type Service = MachineService<Text>;
type Cx<'a> = Context<'a, ServerMessage<Service>>;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Text(pub String);

impl Machine for Text {
    type Op = String;
    type Reply = usize;

    fn apply(&mut self, word: &String, _: At) -> usize {
        self.0.push_str(word);
        self.0.len()
    }
}

impl Queryable for Text {
    type Query = ();
    type Answer = usize;

    fn query(&self, (): &()) -> usize {
        self.0.len()
    }
}

impl Intake<Text> for Sender<Request<Text>> {
    fn permit(&self, _: usize) -> Option<Permit> {
        Some(Permit::default())
    }

    fn submit(&self, request: Request<Text>) {
        self.send(request).unwrap();
    }
}

impl Metrics<Service> for Woken {}

impl Dispatch<Service> for Woken {
    fn take_woken(&mut self, clients: &mut Vec<usize>) {
        self.take(clients);
    }
}

pub(crate) fn address(server: usize) -> String {
    format!("{server}.invalid:1")
}

pub(crate) struct Node {
    pub server: Server<Service>,
    pub requests: Requests<Text>,
    /// The bytes for each connection.
    pub output: RefCell<Vec<(usize, Vec<u8>)>>,
    frontend: GatewayFrontend<Port<Text>, Woken>,
    inbox: Receiver<Request<Text>>,
    woken: Woken,
}

impl Node {
    pub(crate) fn boot(cx: &mut Cx<'_>) -> Self {
        let id = cx.me.index() + 1;
        let builder = Builder::new(id, Vec::new()).log_limit(4_000);
        let builder = builder.serve_calls().serve_queries().client_password(PASSWORD);
        let setup = Setup::of::<Service>(FOUNDERS, builder.options.config(), 0);
        let mut server = setup.boot(cx, MachineService::new(Text::default()).unwrap());
        server.embed();
        let ((sender, inbox), woken) = (channel(), Woken::default());
        let (intake, to_wake) = (Arc::new(sender), woken.clone());
        let connect = move || {
            let calls = RemoteCalls::new(builder.access.clone(), intake.clone(), to_wake.clone());
            Port::new(Some("for operators".into()), calls)
        };
        let figures = Figures::new(1, Published::default());
        let founders = (0..FOUNDERS.into()).map(address).collect();
        let frontend = simulated_frontend(connect, woken.clone(), figures, founders);
        let timeout = Duration::from_secs(1);
        let settings = Settings {
            timeout,
            stops_in_minority: true,
            time_of_day: 0,
            stopwatch: || Duration::ZERO,
        };
        let requests = Requests::new(id, settings);
        Self { server, requests, output: RefCell::default(), frontend, inbox, woken }
    }

    pub(crate) fn port(&mut self) -> &mut dyn Frontend<Server<Service>> {
        &mut self.frontend
    }

    pub(crate) fn advance(&mut self, cx: &mut Cx<'_>) {
        let mut new = Vec::new();
        loop {
            self.requests.add(new, cx.now);
            self.requests.advance(&mut self.frontend, &mut self.server, cx, &Status::default());
            self.requests.send_answers();
            new = self.inbox.try_iter().collect();
            if new.is_empty() && self.woken.next_wakeup().is_none() {
                break;
            }
        }
        while let Some(output) = self.port().next_output() {
            let output = (output.client, std::mem::take(output.bytes));
            self.output.get_mut().push(output);
        }
    }
}

impl Process for Node {
    type Message = ServerMessage<Service>;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Self::Message) {
        self.server.on_message(cx, from, message);
        self.advance(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.server.on_wakeup(cx);
        self.advance(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.server.next_wakeup().into_iter().chain(self.requests.next_wakeup()).min()
    }
}
