//! Changes groups with the code of `kvraft join`, `leave`, `move` and `balance`, over simulated
//! links.

use super::wires::{Content, Host, Packet, Stream, Wires, address, server_at};
use crate::case::{Case, Change, Layout};
use kvraft_engine::slots::slot_of_database;
use kvraft_server::link::{self, Frames, MAX_FRAME, write_frame};
use kvraft_store::group;
use kvraft_store::sharding::admin::{Admin, NoReply, Transport};
use kvraft_store::sharding::{Reply, Request};
use labrpc::{NodeId, Rng, SimTime};
use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

const ANSWER_LIMIT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(100);

/// How often a change is tried during faults.
const ATTEMPTS: usize = 3;

/// The answer to the first command of a link.
const GREETED: &[u8] = b"+OK\r\n";

/// Runs one task at a time.
pub(crate) struct Operator {
    case: Rc<Case>,
    rng: Rng,
    desk: Desk,
    task: Option<Pin<Box<dyn Future<Output = ()>>>>,
    line: Option<Line>,
    connections: u64,
}

/// What a task and its operator share.
#[derive(Clone)]
struct Desk(Rc<RefCell<Papers>>);

struct Papers {
    now: SimTime,
    wake_at: Option<SimTime>,
    request: Option<(NodeId, Request)>,
    reply: Option<Result<Reply, NoReply>>,
    /// The servers that clients know.
    servers: Vec<NodeId>,
    to_switch_off: Vec<NodeId>,
}

/// The link for one request.
struct Line {
    stream: Stream,
    request: Request,
    /// How many bytes of [`GREETED`] are still to come.
    greeting: usize,
    frames: Frames,
}

impl Operator {
    pub(crate) fn new(case: &Case) -> Self {
        let papers = Papers {
            now: SimTime::ZERO,
            wake_at: None,
            request: None,
            reply: None,
            servers: case.group(0),
            to_switch_off: Vec::new(),
        };
        let (desk, rng) = (Desk(Rc::new(RefCell::new(papers))), Rng::stream(case.seed, [2, 1, 0]));
        let case = Rc::new(Case { clients: Vec::new(), ..case.clone() });
        Self { case, rng, desk, task: None, line: None, connections: 0 }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.task.is_none()
    }

    pub(crate) fn wake_at(&self) -> Option<SimTime> {
        self.desk.0.borrow().wake_at
    }

    pub(crate) fn servers(&self) -> Vec<NodeId> {
        self.desk.0.borrow().servers.clone()
    }

    fn begin(&mut self, task: impl AsyncFnOnce(Person) + 'static) {
        let mut admin = Admin::new(self.desk.clone(), self.rng.next_u64());
        admin.layout = match self.case.layout {
            Layout::Strings => group::Layout::Strings,
            Layout::Split => group::Layout::Split,
            Layout::Whole => group::Layout::Whole,
        };
        admin.has_independent_databases = Some(!self.case.has_one_channel_database);
        let person =
            Person { admin, desk: self.desk.clone(), case: self.case.clone(), leave: None };
        self.task = Some(Box::pin(async move { task(person).await }));
        self.desk.0.borrow_mut().wake_at = Some(SimTime::ZERO);
    }

    /// Lets the groups join that the store has at the start.
    pub(crate) fn build(&mut self) {
        self.begin(async |mut person| {
            for group in 1..person.case.joined {
                while person.change(Change::Join(group)).await.is_err() {
                    person.desk.pause().await;
                }
                person.wait(true).await;
            }
        });
    }

    /// Makes the changes of the case. Their times count from `start`.
    pub(crate) fn change(&mut self, start: SimTime) {
        self.begin(async move |mut person| {
            for (at, change) in person.case.changes.clone() {
                person.desk.sleep_until(start + Duration::from_millis(at)).await;
                for _ in 0..ATTEMPTS {
                    if person.change(change).await.is_ok() {
                        break;
                    }
                    person.desk.pause().await;
                }
            }
        });
    }

    /// Waits until no slot moves, and forgets the servers of groups that have left. A full group
    /// may never take its slots.
    pub(crate) fn settle(&mut self) {
        self.begin(async |mut person| person.wait(person.case.limits.max_data.is_none()).await);
    }

    pub(crate) fn on_wakeup(&mut self, now: SimTime, wires: &mut Wires) {
        let reply = self.line.is_some().then(|| Err(NoReply::Silence("no answer".into())));
        self.resume(now, reply, wires);
    }

    pub(crate) fn on_packet(&mut self, now: SimTime, packet: &Packet, wires: &mut Wires) {
        let Some(line) = self.line.as_mut().filter(|it| it.stream == packet.stream) else { return };
        let mut send = |bytes| wires.send(now, packet.stream.request(Content::Data(bytes)));
        let reply = match &packet.content {
            Content::Open => return send(format!("{}\r\n", link::COMMAND).into()),
            Content::Data(bytes) if line.greeting > 0 => {
                line.greeting = line.greeting.saturating_sub(bytes.len());
                if line.greeting == 0 {
                    let mut frame = Vec::new();
                    write_frame(&line.request, &mut frame);
                    send(frame);
                }
                return;
            }
            Content::Data(bytes) => {
                line.frames.receive(bytes);
                match line.frames.next(MAX_FRAME).expect("servers send valid frames") {
                    Some(reply) => Ok(reply),
                    None => return,
                }
            }
            Content::End | Content::Reset => Err(NoReply::Silence("the link broke".into())),
        };
        self.resume(now, Some(reply), wires);
    }

    fn resume(&mut self, now: SimTime, reply: Option<Result<Reply, NoReply>>, wires: &mut Wires) {
        if let Some(line) = self.line.take() {
            wires.send(now, line.stream.request(Content::Reset));
        }
        {
            let mut papers = self.desk.0.borrow_mut();
            (papers.now, papers.wake_at, papers.reply) = (now, None, reply);
        }
        let mut cx = Context::from_waker(Waker::noop());
        self.task.take_if(|task| task.as_mut().poll(&mut cx).is_ready());
        let mut papers = self.desk.0.borrow_mut();
        for server in papers.to_switch_off.drain(..) {
            wires.switch_off(now, server);
        }
        if let Some((server, request)) = papers.request.take() {
            self.connections += 1;
            let stream = Stream { opener: Host::Admin, server, number: self.connections };
            let (greeting, frames) = (GREETED.len(), Frames::default());
            self.line = Some(Line { stream, request, greeting, frames });
            papers.wake_at = Some(now + ANSWER_LIMIT);
            wires.send(now, stream.request(Content::Open));
        }
    }
}

impl Desk {
    async fn sleep_until(&self, time: SimTime) {
        poll_fn(|_| {
            let mut papers = self.0.borrow_mut();
            papers.wake_at = (papers.now < time).then_some(time);
            if papers.now < time { Poll::Pending } else { Poll::Ready(()) }
        })
        .await;
    }

    async fn pause(&self) {
        let now = self.0.borrow().now;
        self.sleep_until(now + PAUSE).await;
    }
}

impl Transport for Desk {
    async fn ask(&mut self, server: &str, request: Request) -> Result<Reply, NoReply> {
        self.0.borrow_mut().request = Some((server_at(server), request));
        poll_fn(|_| self.0.borrow_mut().reply.take().map_or(Poll::Pending, Poll::Ready)).await
    }
}

struct Person {
    admin: Admin<Desk>,
    desk: Desk,
    case: Rc<Case>,
    /// The group of the latest confirmed leave, and the version of that plan.
    leave: Option<(u16, u64)>,
}

impl Person {
    fn addresses(&self, group: u16) -> Vec<String> {
        self.case.group(group).into_iter().map(address).collect()
    }

    async fn change(&mut self, change: Change) -> Result<(), Box<dyn std::error::Error>> {
        let first = self.addresses(0);
        let overview = self.admin.overview(&first).await?;
        let living: Vec<_> = overview.iter().flat_map(|it| it.plan.living()).collect();
        let store = living.first().map_or(&first, |group| &group.servers);
        let number = |servers: Vec<String>| {
            let group = living.iter().find(|it| it.servers == servers);
            group.map(|it| it.number).ok_or("the group isn't in the store")
        };
        match change {
            Change::Join(group) => {
                let new = self.addresses(group);
                self.admin.join(store, &new).await?;
                self.desk.0.borrow_mut().servers.extend(self.case.group(group));
            }
            Change::Leave(group) => {
                let number = number(self.addresses(group))?;
                let plan = self.admin.leave(store, &[number]).await?;
                self.leave = Some((group, plan.version));
            }
            Change::Move { slot, to } => {
                let (slots, number) = (slot..slot + 1, number(self.addresses(to))?);
                self.admin.move_slots(store, &[slots], number).await?;
            }
            Change::MoveDatabase { database, to } => {
                let slot = slot_of_database(database);
                let (slots, number) = (slot..slot + 1, number(self.addresses(to))?);
                self.admin.move_slots(store, &[slots], number).await?;
            }
            Change::Balance => drop(self.admin.balance(store).await?),
            Change::SwitchOff(group) => self.switch_off(group).await,
        }
        Ok(())
    }

    /// Switches a group off when its leave is complete. It isn't enough that a plan lacks the
    /// group: a server that has just restarted can show a plan from before the join.
    async fn switch_off(&mut self, group: u16) {
        let Some((_, version)) = self.leave.filter(|it| it.0 == group) else { return };
        let first = self.addresses(0);
        loop {
            match self.admin.overview(&first).await {
                Ok(Some(it)) if it.plan.version >= version && it.is_at_rest() => break,
                _ => self.desk.pause().await,
            }
        }
        self.desk.0.borrow_mut().to_switch_off = self.case.group(group);
    }

    /// Waits until the store answers, and is at rest if that is wanted. Clients then know the
    /// servers of its groups.
    async fn wait(&mut self, needs_rest: bool) {
        let first = self.addresses(0);
        loop {
            match self.admin.overview(&first).await {
                Ok(None) => return,
                Ok(Some(overview)) if overview.is_at_rest() || !needs_rest => {
                    let servers = overview.plan.living().flat_map(|group| &group.servers);
                    self.desk.0.borrow_mut().servers = servers.map(|it| server_at(it)).collect();
                    return;
                }
                _ => self.desk.pause().await,
            }
        }
    }
}
