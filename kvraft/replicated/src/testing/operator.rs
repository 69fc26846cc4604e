//! Upgrades and replaces the servers of a run, as their operator would.

use super::Totals;
use super::hardware::Hardware;
use super::node::{AnyServer, Cx, Node, SERVERS};
use super::run::Test;
use kvraft_engine::{ChangeOutcome, ChangeRequest};
use labrpc::{NodeId, Rng, SimTime, World};
use std::cell::Cell;
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

/// When servers are upgraded and replaced, in milliseconds. The faults go on for longer.
const BUSY_MS: Range<u64> = 3_000..17_000;

/// The pause between two requests for a replacement.
const POLL: Duration = Duration::from_millis(50);

/// The server that a replacement adds.
const NEW: NodeId = NodeId::new(SERVERS);

/// The version that a computer starts next, if it has a server.
type Installed = Rc<Cell<Option<usize>>>;

/// A restart of one server with another version.
struct Deployment {
    at: SimTime,
    server: NodeId,
    version: usize,
}

struct Replacement {
    old: NodeId,
    /// Whether the old server is gone for good before the new one is added.
    is_dead: bool,
    is_added: bool,
    poll_at: SimTime,
}

pub(crate) struct Operator {
    installed: Vec<Installed>,
    deployments: VecDeque<Deployment>,
    /// The latest version that a server has run.
    latest: usize,
    replacement: Option<Replacement>,
    rng: Rng,
}

impl Operator {
    /// Adds the computers to a world, and plans what happens to them.
    pub(crate) fn new(world: &mut World<Node>, test: &Test) -> Self {
        let (versions, replaces) = (&test.versions, test.replaces_servers);
        let slower = Rng::stream(world.seed(), [4, 1, 0]).below(2 * u64::from(SERVERS)) as u16;
        let mut rng = Rng::stream(world.seed(), [4, 0, 0]);
        // Programs may raise the level at each start, or leave that to their operator.
        let upgrades_at_start = rng.chance(1, 2);
        let mut installed = Vec::new();
        for number in 0..SERVERS + u16::from(replaces) {
            let version = Rc::new(Cell::new((number < SERVERS).then_some(0)));
            installed.push(Rc::clone(&version));
            let versions = versions.clone();
            let hardware = Hardware { is_slower: number == slower, ..test.hardware };
            world.add(move |cx| {
                let mut server =
                    version.get().map(|it: usize| Rc::clone(&versions[it]).boot(cx, hardware));
                if upgrades_at_start && let Some(server) = &mut server {
                    drop(server.upgrade(cx));
                }
                Node(server)
            });
        }
        let deployments = plan_deployments(versions.len(), installed.len(), &mut rng);
        let replacement = replaces.then(|| Replacement {
            old: NodeId::new(rng.below(SERVERS.into()) as u16),
            is_dead: rng.chance(1, 2),
            is_added: false,
            poll_at: random_time(&BUSY_MS, &mut rng),
        });
        Self { installed, deployments, latest: 0, replacement, rng }
    }

    pub(crate) fn version_of(&self, server: NodeId) -> Option<usize> {
        self.installed[server.index()].get()
    }

    /// Returns the version of each computer.
    pub(crate) fn versions(&self) -> Vec<Option<usize>> {
        self.installed.iter().map(|it| it.get()).collect()
    }

    pub(crate) fn is_done(&self) -> bool {
        self.deployments.is_empty() && self.replacement.is_none()
    }

    /// Does what is due.
    pub(crate) fn advance(
        &mut self,
        world: &mut World<Node>,
        totals: &mut Totals,
    ) -> Result<(), String> {
        if self.deployments.front().is_some_and(|it| it.at <= world.now())
            && let Some(Deployment { server, version, .. }) = self.deployments.pop_front()
        {
            self.latest = self.latest.max(version);
            if self.version_of(server).is_some_and(|it| it != version) {
                totals.upgrades += 1;
                self.install(world, server, Some(version));
            }
        }
        if self.replacement.as_ref().is_some_and(|it| it.poll_at <= world.now()) {
            self.go_on_replacing(world, totals)?;
        }
        Ok(())
    }

    /// Upgrades a server that has ended because it lacks a level. Returns false if it has ended for
    /// another reason.
    pub(crate) fn revive(&mut self, world: &mut World<Node>, server: NodeId, reason: &str) -> bool {
        let is_outdated =
            self.version_of(server) < Some(self.latest) && reason.contains("has level");
        if is_outdated {
            self.install(world, server, Some(self.latest));
        }
        is_outdated
    }

    /// A computer that is down stays down.
    fn install(&self, world: &mut World<Node>, server: NodeId, version: Option<usize>) {
        self.installed[server.index()].set(version);
        if world.node(server).is_some() {
            world.restart(server).expect("no disk is lost");
        }
    }

    fn go_on_replacing(
        &mut self,
        world: &mut World<Node>,
        totals: &mut Totals,
    ) -> Result<(), String> {
        let Some(mut replacement) = self.replacement.take() else { return Ok(()) };
        let old = replacement.old;
        replacement.poll_at = world.now() + POLL;
        if replacement.is_dead && self.version_of(old).is_some() {
            self.install(world, old, None);
        }
        let asked = NodeId::new(self.rng.below(self.installed.len() as u64) as u16);
        if replacement.is_added {
            let members = server_of(world, asked).map_or_default(|it| it.status().members);
            if !members.is_empty() && members.iter().all(|it| it.id != old.index() + 1) {
                totals.replacements += 1;
                self.install(world, old, None);
                return Ok(());
            }
        } else {
            let request = ChangeRequest::Add {
                address: "new:7001".into(),
                replaces: Some(old),
                founder: None,
            };
            match poke(world, asked, |server, cx| server.change_members(cx, request)).flatten() {
                Some(ChangeOutcome::Done(_)) => {
                    replacement.is_added = true;
                    self.install(world, NEW, Some(self.latest));
                }
                Some(ChangeOutcome::Refused(why)) => {
                    return Err(format!("a server can't be replaced\n{why}"));
                }
                _ => {}
            }
        }
        self.replacement = Some(replacement);
        Ok(())
    }
}

/// Plans a rolling upgrade to each version after the first. In some, the first server goes back
/// once.
fn plan_deployments(versions: usize, servers: usize, rng: &mut Rng) -> VecDeque<Deployment> {
    let mut deployments = VecDeque::new();
    for version in 1..versions {
        let first = rng.below(SERVERS.into()) as usize;
        let mut steps: Vec<_> = (0..servers).map(|it| ((first + it) % servers, version)).collect();
        if rng.chance(1, 2) {
            steps.splice(..0, [(first, version), (first, version - 1)]);
        }
        let length = (BUSY_MS.end - BUSY_MS.start) / (versions as u64 - 1);
        let start = BUSY_MS.start + length * (version as u64 - 1);
        let mut times: Vec<_> =
            steps.iter().map(|_| random_time(&(start..start + length), rng)).collect();
        times.sort();
        for (at, (server, version)) in times.into_iter().zip(steps) {
            deployments.push_back(Deployment { at, server: NodeId::new(server as u16), version });
        }
    }
    deployments
}

fn random_time(ms: &Range<u64>, rng: &mut Rng) -> SimTime {
    SimTime::ZERO + Duration::from_millis(ms.start + rng.below(ms.end - ms.start))
}

/// Returns the server of a computer that is up.
pub(crate) fn server_of(world: &World<Node>, id: NodeId) -> Option<&dyn AnyServer> {
    world.node(id)?.0.as_deref()
}

/// Calls a server in a step of its own, if it can take one.
pub(crate) fn poke<T>(
    world: &mut World<Node>,
    id: NodeId,
    call: impl FnOnce(&mut dyn AnyServer, &mut Cx<'_>) -> T,
) -> Option<T> {
    server_of(world, id)?;
    world.poke(id, |node, cx| Some(call(node.0.as_deref_mut()?, cx)))?
}
