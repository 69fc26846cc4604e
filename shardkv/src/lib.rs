//! Lab 4B: a sharded key/value store. Each replica group serves some of the keys, and shards move
//! between groups while clients keep working.
//!
//! More servers don't make a group faster, because every server does all of the group's work. So
//! the keys are partitioned into shards, and the shard master (lab 4A, [`shardmaster`]) assigns
//! each shard to a group. Groups and master are replicated services over [`kvraft::rsm`]. This
//! crate moves shards between groups, and finds the group that serves a key. The Raft paper doesn't
//! cover that; the labs' handout does.
//!
//! A key moves to another group over a lossy network, and outlives its first group, on ten seeds:
//!
//! ```
//! use lab::harness::shard_cluster::{Setup, ShardImpl, ShardLab};
//! use lab::labrpc::Network;
//!
//! let setup = Setup { network: Network::unreliable(), ..Setup::new() };
//! ShardLab::test(ShardImpl::reference(), &setup, 0..10, |lab| async move {
//!     lab.add_groups([100, 101]); // three servers each, like the master
//!     let (admin, clerk) = (lab.admin(), lab.client());
//!     lab.join(admin, &[100]).await?;
//!     lab.put(clerk, "x", "a").await;
//!     lab.join(admin, &[101]).await?;
//!     lab.leave(admin, &[100]).await?;
//!     lab.append(clerk, "x", "b").await;
//!     lab.sleep_ms(10_000).await; // shards move after `leave` has returned
//!     lab.crash_group(100);
//!     assert_eq!(lab.get(clerk, "x").await, "ab");
//!     Ok(())
//! });
//! ```
//!
//! `ShardLab` also checks that the operations are linearizable, and that no two groups serve a
//! shard at once.
//! The package `lab` is in the same repository, and this crate's README shows how to depend on it.
//!
//! # Guarantees
//!
//! *Linearizability.* The whole store is linearizable, even while shards move, because of three
//! invariants:
//!
//! - At any time, at most one group serves a shard.
//! - No write is lost: the next owner of a shard gets its latest contents.
//! - The record of each client's latest request (its session) moves with the shard, so no request
//!   is done twice.
//!
//! *Availability.* While the groups concerned have connected majorities, a shard that stays at its
//! group is served without a pause, and a shard that moves is served as soon as it arrives. The
//! master is needed only to change the configuration, and by clients that don't know which group to
//! ask.
//!
//! # How a shard moves
//!
//! A group's log determines its state, so its servers agree and a crash loses nothing. The leader
//! moves shards by proposing log entries (`ShardMigrator`). A new leader can start a move again,
//! because an entry that is logged twice takes effect once.
//!
//! For example, a shard moves from group A to group B in configuration 7:
//!
//! 1. When A has finished configuration 6, its leader asks the master for configuration 7 and
//!    proposes it ([`StoreOp::Configure`]). Applying that entry freezes the shard and its sessions
//!    ([`Leaving`](State::Leaving)). A refuses operations on the shard that come later in its log,
//!    even if it served the shard when they were proposed.
//! 2. B also applies configuration 7, before or after A. At B, the shard is then
//!    [`Awaited`](State::Awaited).
//! 3. A's leader sends B a request to install the shard, like a client ([`StoreOp::Install`]). If B
//!    hasn't reached configuration 7, B asks the master for it at once, and A tries again.
//! 4. B applies the install, and serves the shard ([`Serving`](State::Serving)). Only then does it
//!    confirm the install to A.
//! 5. A proposes and applies a drop ([`StoreOp::Drop`]), which deletes its copy of the shard. Then
//!    A has finished configuration 7, unless other shards are still moving.
//!
//! # Why at most one group serves a shard
//!
//! A group applies configurations one by one, and finishes each before the next. So, by induction,
//! when A in the example reaches configuration 7, no other group has the shards that A served in
//! configuration 6. B starts with the contents that A has frozen, and A can't serve the shard again
//! until B gives it back in the same way. Between freeze and install, no group serves the shard.
//!
//! # Why deletion is safe
//!
//! The old owner A deletes a shard only after the new owner B has committed the install and
//! confirmed it. If A's leader crashes before the drop is committed, the next leader finds the
//! shard still `Leaving` and sends the request again. B confirms again, but installs nothing. B
//! does the same if it has reached a later configuration or given the shard away: either shows that
//! it had installed the shard. Each drop names the configuration of the move, so a late drop can't
//! delete a shard that is leaving for the second time.
//!
//! # Why nothing deadlocks
//!
//! A group waits for others only while it has [`Awaited`](State::Awaited) or
//! [`Leaving`](State::Leaving) shards. Meanwhile it still installs shards that other groups send,
//! so two groups can exchange shards in one configuration. Sending and installing shards needs no
//! later configuration, so the groups that are furthest behind can always make progress.
//!
//! If a group fails for good, its shards stay unavailable. Groups that await these shards still
//! serve their other shards, but can't reach later configurations.
//!
//! # Shards without an owner
//!
//! If all groups leave, the last owner of a shard keeps it ([`Parked`](State::Parked)), keeps
//! asking the master for new configurations, and sends the shard to its next owner.
//! [`Config::holders`](shardmaster::Config::holders) records which group has each shard. Without
//! it, the next owner would see in the previous configuration only that the shard had no owner. The
//! labs' configurations have no such record, so the data would be lost.
//!
//! # Where the rules are implemented
//!
//! | rule | code |
//! |---|---|
//! | **Configurations** | |
//! | a group applies configurations one by one, through its log | `ShardMigrator::next_proposal`, [`StoreOp::Configure`], [`Config::follows`](shardmaster::Config::follows) |
//! | a group finishes each configuration before it applies the next | `ShardMigrator::next_proposal`; checked again by `Store::configure` |
//! | the leader asks the master for the next configuration every 80 ms, and at once when its group has applied a configuration or learns that another group is ahead | `ShardMigrator::next_proposal`, `ShardMigrator::poll_now` |
//! | **Clients** | |
//! | whether a group serves a key is decided when the operation is applied | `Store::apply` |
//! | a leader can refuse an operation without a log entry | `Store::refuses`; [`StoreReply::WrongGroup`], [`StoreReply::NotYet`] |
//! | sessions travel with the shard | [`Contents::sessions`] |
//! | an operation keeps its number at every group | [`Clerk`], by [`kvraft::rsm::Clerk::set_servers`] |
//! | after "wrong group" or silence, a clerk asks the master; after "not yet", it asks the group again | `Clerk::on_group_reply`, `Clerk::on_wakeup` |
//! | **Migration** | |
//! | the old owner sends the shard until the new owner confirms the install; a new leader sends it again | `ShardMigrator::start_transfers` |
//! | the new owner installs the shard only once, and then serves it | `Store::refusal_to_install`, `Store::install` |
//! | after the confirmation, the old owner deletes its copy | `ShardMigrator::on_store_reply`, `Store::drop_shard` |
//! | **Leadership** | |
//! | a new leader commits earlier entries, even without clients | the no-op of [`kvraft::rsm`] |
//! | only the leader migrates shards | `Group::after_step` |
//!
//! Read the files in this order:
//!
//! | module | contents |
//! |---|---|
//! | `lab` | what all solutions have in common: [`shard_of`], [`Phase`] |
//! | `shard` | the states of a shard, as a diagram: [`State`], [`Contents`] |
//! | `values` | the keys and values of one shard: [`Values`] |
//! | `store` | a group's part of the store: [`Store`], [`StoreOp`], [`StoreReply`] |
//! | `message` | the messages between all nodes: [`Message`] |
//! | `migrate` | the leader's work: `ShardMigrator` |
//! | `group`, `master` | the servers: [`Group`], [`MasterServer`] |
//! | `clerk` | the client: [`Clerk`] |
//!
//! # Names in the labs
//!
//! | the labs | here |
//! |---|---|
//! | `StartServer`, with `make_end` | [`Group::boot`]; a [`NodeId`](labrpc::NodeId) is enough to send messages |
//! | `Get`, `Put`, `Append` | [`Clerk::get`], [`Clerk::put`], [`Clerk::append`] |
//! | `key2shard` | [`shard_of`] |
//! | `ErrWrongGroup` | [`StoreReply::WrongGroup`], [`StoreReply::NotYet`] |
//! | `config.Num`, gid 0 | [`shardmaster::ConfigNum`], `None` |
//! | challenge 1: delete shards that were given away | [`StoreOp::Drop`] |
//! | challenge 2: serve shards during a change | each shard has its own [`State`] |
//!
//! # Invalid messages
//!
//! A message that no correct node can have sent changes nothing. It is counted ([`Group::refused`],
//! [`MasterServer::refused`], [`Clerk::refused`]) and noted in the trace. Examples are answers of
//! the wrong kind, [invalid](shardmaster::Config::is_valid) configurations, and requests for
//! entries that only the group itself may propose. Invalid contents of a shard aren't counted:
//! their sender gets [`StoreReply::Invalid`]. Late and repeated messages are normal.
//!
//! # Limitations
//!
//! - *Authentication.* A group accepts an awaited shard from any sender, and doesn't verify
//!   clients.
//! - *Large shards.* A shard travels in one message and one log entry. So a log can exceed its
//!   limit by the size of a shard, and each retry sends the whole shard again. The
//!   [limits](Failure) apply to each shard. The shards of a group have no
//!   limit together, so they may not fit into a snapshot.
//! - *Concurrent changes.* A group finishes one configuration before the next, even if they move
//!   different shards. A group that is behind applies all configurations that it has missed, one by
//!   one.
//! - *Splitting and merging shards.* The first configuration fixes the number of shards.
//! - *Changing the servers of a group.* A gid always stands for the same servers, even if the group
//!   leaves and joins again.
//! - *Ending sessions*, as in [`kvraft::rsm`]. A shard keeps a session for every client that has
//!   changed it. With more than a million of them, a full shard is too large to move.
//! - *Operations on several keys.*
//!
//! # In a world of your own
//!
//! To simulate your own nodes beside the store, drive its servers and clerks yourself:
//!
//! ```
//! use kvraft::kv;
//! use kvraft::rsm::{self, ClientId, Config};
//! use labrpc::{Context, Instant, Network, NodeId, Process, World};
//! use raft::Raft;
//! use shardkv::{Clerk, Group, MasterServer, Message};
//! use shardmaster::{Gid, Master, Op};
//! use std::time::Duration;
//!
//! /// Servers of the master, servers of the groups, and clients live in one world.
//! enum Node {
//!     Master(MasterServer<Raft>),
//!     MasterClient(shardmaster::Clerk),
//!     Group(Group<Raft>),
//!     Clerk(Clerk),
//! }
//!
//! impl Process for Node {
//!     type Message = Message<raft::Message>;
//!     fn on_message(
//!         &mut self,
//!         cx: &mut Context<'_, Self::Message>,
//!         from: NodeId,
//!         message: Self::Message,
//!     ) {
//!         match (self, message) {
//!             (Self::Master(it), message) => it.on_message(cx, from, message),
//!             (Self::MasterClient(it), Message::Master(rsm::ClientMessage::Reply(reply))) => {
//!                 it.on_reply(cx, from, reply);
//!             }
//!             (Self::MasterClient(_), _) => {}
//!             (Self::Group(it), message) => it.on_message(cx, from, message),
//!             (Self::Clerk(it), message) => it.on_message(cx, from, message),
//!         }
//!     }
//!     fn on_wakeup(&mut self, cx: &mut Context<'_, Self::Message>) {
//!         match self {
//!             Self::Master(it) => it.on_wakeup(cx),
//!             Self::MasterClient(it) => it.on_wakeup(cx),
//!             Self::Group(it) => it.on_wakeup(cx),
//!             Self::Clerk(it) => it.on_wakeup(cx),
//!         }
//!     }
//!     fn next_wakeup(&self) -> Option<Instant> {
//!         match self {
//!             Self::Master(it) => it.next_wakeup(),
//!             Self::MasterClient(it) => it.next_wakeup(),
//!             Self::Group(it) => it.next_wakeup(),
//!             Self::Clerk(it) => it.next_wakeup(),
//!         }
//!     }
//! }
//!
//! let mut world = World::new(7, Network::unreliable());
//! let [masters, one, two] = [0, 3, 6].map(|first| [0, 1, 2].map(|n| NodeId::new(first + n)));
//! let config = Config { max_raft_state: Some(1_000), ..Config::default() };
//! for _ in masters {
//!     let config = config.clone();
//!     world.add(move |cx| {
//!         Node::Master(MasterServer::boot(cx, &masters, Master::new(10), config.clone()))
//!     });
//! }
//! for (gid, servers) in [(100, one), (101, two)] {
//!     for _ in servers {
//!         let config = config.clone();
//!         world.add(move |cx| {
//!             Node::Group(Group::boot(cx, Gid::new(gid), &servers, &masters, 10, config.clone()))
//!         });
//!     }
//! }
//! let admin = world.add(move |cx| {
//!     Node::MasterClient(shardmaster::Clerk::new(ClientId::random(cx.rng), masters.to_vec()))
//! });
//! let client = world.add(move |cx| Node::Clerk(Clerk::new(cx, masters.to_vec())));
//!
//! let mut reconfigure = |world: &mut World<Node>, op: Op| {
//!     world.poke(admin, |node, cx| {
//!         let Node::MasterClient(clerk) = node else { unreachable!() };
//!         clerk.start(cx, op);
//!     });
//!     let done = |world: &World<Node>| {
//!         matches!(world.node(admin), Some(Node::MasterClient(it)) if it.reply().is_some())
//!     };
//!     world.run_until(Duration::from_secs(30), done).expect("a majority of the masters is up");
//! };
//! type Cx<'a> = Context<'a, Message<raft::Message>>;
//! let mut run = |world: &mut World<Node>, start: fn(&mut Clerk, &mut Cx<'_>)| {
//!     world.poke(client, |node, cx| {
//!         let Node::Clerk(clerk) = node else { unreachable!() };
//!         start(clerk, cx);
//!     });
//!     let reply = |world: &World<Node>| match world.node(client) {
//!         Some(Node::Clerk(clerk)) => clerk.reply().cloned(),
//!         _ => None,
//!     };
//!     let done = |world: &World<Node>| reply(world).is_some();
//!     world.run_until(Duration::from_secs(30), done).expect("a group serves the key");
//!     reply(world).unwrap().expect("the values are short")
//! };
//!
//! reconfigure(&mut world, Op::Join { groups: [(Gid::new(100), one.to_vec())].into() });
//! run(&mut world, |clerk, cx| clerk.put(cx, "x", "old"));
//! assert_eq!(run(&mut world, |clerk, cx| clerk.put(cx, "x", "a")), kv::Reply::Stored);
//! reconfigure(&mut world, Op::Join { groups: [(Gid::new(101), two.to_vec())].into() });
//! reconfigure(&mut world, Op::Leave { gids: vec![Gid::new(100)] });
//! run(&mut world, |clerk, cx| clerk.append(cx, "x", "b")); // at the other group
//! let value = run(&mut world, |clerk, cx| clerk.get(cx, "x"));
//! assert_eq!(value, kv::Reply::Value(Some("ab".into())));
//! ```
//!
//! # Tests
//!
//! The tests in `tests/all` need no network: they drive a store, one server or one clerk.
//! `cargo test 4B` runs the course's tests on whole clusters under faults. Their scripts are in the
//! workspace's `tests/scenarios/src/suites`.

#![cfg_attr(not(feature = "reference"), allow(rustdoc::broken_intra_doc_links))]

#[cfg(feature = "reference")]
mod clerk;
#[cfg(feature = "reference")]
mod group;
mod lab;
#[cfg(feature = "reference")]
mod master;
#[cfg(feature = "reference")]
mod message;
#[cfg(feature = "reference")]
mod migrate;
#[cfg(feature = "reference")]
mod shard;
#[cfg(feature = "reference")]
mod store;
#[cfg(feature = "reference")]
mod values;

pub use lab::{Phase, shard_of};
#[cfg(feature = "reference")]
pub use {
    clerk::Clerk,
    group::Group,
    master::MasterServer,
    message::{MasterMessage, Message, StoreMessage},
    shard::{Contents, State},
    store::{Store, StoreOp, StoreReply},
    values::{Failure, MAX_KEY, MAX_SHARD, MAX_VALUE, Values},
};
