//! Tests a register on TiKV's Raft. With the argument `lease`, the leader answers reads without
//! asking a majority, which is wrong if it can pause.

use labrpc::{Context, DiskHandle, Encoded, Encoding, Instant, NodeId, Process};
use linearizability::{CasRegister, RegisterOp, RegisterRet};
use protobuf::Message as _;
use raft::{GetEntriesContext, ReadOnlyOption, Result, prelude::*};
use std::{error::Error, time::Duration};
use workload::{Service, Workload};

type Cx<'a> = Context<'a, Encoded<Node>>;

struct Log(DiskHandle);

impl Storage for Log {
    fn initial_state(&self) -> Result<RaftState> {
        Ok(RaftState::new(HardState::parse_from_bytes(&self.0.state())?, (1..=3, []).into()))
    }
    fn entries(
        &self,
        low: u64,
        high: u64,
        _: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        (low..high).map(|index| Ok(Entry::parse_from_bytes(&self.0.record(index))?)).collect()
    }
    fn term(&self, index: u64) -> Result<u64> {
        Ok(if index == 0 { 0 } else { Entry::parse_from_bytes(&self.0.record(index))?.term })
    }
    fn first_index(&self) -> Result<u64> {
        Ok(1)
    }
    fn last_index(&self) -> Result<u64> {
        Ok(self.0.log().end - 1)
    }
    fn snapshot(&self, _: u64, _: u64) -> Result<Snapshot> {
        unreachable!("the log is never compacted")
    }
}

struct Node {
    raw: RawNode<Log>,
    tick_at: Instant,
    value: i64,
    reads: Vec<ReadState>,
    writes: Vec<u64>,
}

impl Node {
    fn boot(cx: &mut Cx, read_only_option: ReadOnlyOption) -> Self {
        let mut config = Config { read_only_option, ..Config::new(cx.me.index() as u64 + 1) };
        (config.election_tick, config.check_quorum, config.pre_vote) = (6, true, true);
        config.max_election_tick = 7; // leaves the system's random numbers no choice
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let raw = RawNode::new(&config, Log(DiskHandle::open(cx.disk)), &logger).unwrap();
        Self { raw, tick_at: cx.now, value: 0, reads: Vec::new(), writes: Vec::new() }
    }

    fn handle_ready(&mut self, cx: &mut Cx) {
        let disk = self.raw.store().0.clone();
        while self.raw.has_ready() {
            let mut ready = self.raw.ready();
            if let Some(it) = ready.ss() {
                cx.note("is", format_args!("{:?} in term {}", it.raft_state, self.raw.raft.term));
            }
            for entry in ready.entries() {
                disk.append(entry.index, &entry.write_to_bytes().unwrap());
            }
            if let Some(state) = ready.hs() {
                disk.save_state(&state.write_to_bytes().unwrap());
            }
            for message in [ready.take_messages(), ready.take_persisted_messages()].concat() {
                cx.send(NodeId::new(message.to as u16 - 1), Encoded(message));
            }
            for entry in ready.committed_entries().iter().filter(|it| !it.data.is_empty()) {
                self.value = number(&entry.data) as i64;
                self.writes.push(number(&entry.data));
            }
            self.reads.extend(ready.take_read_states());
            let number = ready.number();
            self.raw.advance_append_async(ready);
            self.raw.on_persist_ready(number); // the step's messages leave after its sync
            self.raw.advance_apply();
        }
        disk.flush(cx.disk);
    }
}

fn number(digits: &[u8]) -> u64 {
    str::from_utf8(digits).unwrap().parse().unwrap()
}

impl Encoding for Node {
    type Value = Message;
    fn encode(message: &Message) -> Vec<u8> {
        message.write_to_bytes().unwrap()
    }
    fn decode(bytes: &[u8]) -> std::result::Result<Message, Box<dyn Error>> {
        Ok(Message::parse_from_bytes(bytes)?)
    }
}

impl Process for Node {
    type Message = Encoded<Self>;
    fn on_message(&mut self, cx: &mut Cx, _: NodeId, Encoded(message): Encoded<Self>) {
        self.raw.step(message).unwrap();
        self.handle_ready(cx);
    }
    fn on_wakeup(&mut self, cx: &mut Cx) {
        self.tick_at = cx.now + Duration::from_millis(cx.rng.between(15..35));
        self.raw.tick();
        self.handle_ready(cx);
    }
    fn next_wakeup(&self) -> Option<Instant> {
        Some(self.tick_at)
    }
}

impl Service for Node {
    type Model = CasRegister;
    fn on_call(&mut self, cx: &mut Cx, id: u64, op: &RegisterOp) -> bool {
        match op {
            _ if self.raw.raft.state != raft::StateRole::Leader => return false,
            RegisterOp::Read => self.raw.read_index(id.to_string().into()),
            _ => self.raw.propose(Vec::new(), id.to_string().into()).unwrap(), // writes its id
        }
        self.handle_ready(cx);
        true
    }
    fn next_answer(&mut self) -> Option<(u64, RegisterRet)> {
        match self.reads.pop_if(|it| it.index <= self.raw.raft.raft_log.applied) {
            Some(read) => Some((number(&read.request_ctx), RegisterRet::Value(self.value))),
            None => self.writes.pop().map(|id| (id, RegisterRet::Written)),
        }
    }
}

fn main() {
    let has_lease = std::env::args().any(|it| it == "lease");
    let reads = if has_lease { ReadOnlyOption::LeaseBased } else { ReadOnlyOption::Safe };
    let test = Workload::register().simulation(|world, clients| {
        for _ in 0..3 {
            clients.add(world, move |cx| Node::boot(cx, reads));
        }
    });
    test.check();
}
