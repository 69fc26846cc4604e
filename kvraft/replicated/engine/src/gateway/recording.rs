//! What a recording needs from a gateway: its calls, and its memory.

use super::{Cx, Gateway, Pending, Session};
use crate::change::ChangeRequest;
use crate::encodings::{
    CAPACITY_CALL, EXPIRE_CALL, SHORTEN_CALL, STALL_CALL, STEP_DOWN_CALL, TIME_CALL,
};
use crate::executions::ExecutionResults;
use crate::{Config, Hosted, Once, OnceOp};
use labgob::internal::decode_long_prefix;
use raft::beyond::Extensions;
use raft::beyond::Recordable;
use serde::{Deserialize, Serialize};

/// A call of a [`Gateway`]'s method, as it is stored in a recording.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GatewayCall<O> {
    /// See [`Gateway::open`].
    Open,
    /// See [`Gateway::close`].
    Close(usize),
    /// See [`Gateway::start`].
    Start(usize, O),
    /// See [`Gateway::start_once`].
    StartOnce(usize, OnceOp<O>),
    /// See [`Gateway::save`].
    Save,
    /// See [`Gateway::on_part_read`].
    PartRead,
}

impl<S: Hosted, R: Extensions + Recordable> Gateway<S, R> {
    /// Returns what [`resume`](Gateway::resume) needs in addition to the disk. Returns `None`
    /// without [`Config::part_bytes`], while parts are saved, loaded or fetched, for a second after
    /// a slow answer, while a request is repeated, and while
    /// [`next_finished`](Gateway::next_finished) has outcomes left.
    pub fn memory(&self) -> Option<Vec<u8>> {
        if !self.server.can_resume() || !self.finished.is_empty() || self.slow_answer.is_some() {
            return None;
        }
        if !self.sessions.iter().filter_map(|it| it.pending.as_ref()).all(Pending::can_resume) {
            return None;
        }
        Some([labgob::encode(self), self.server.rest_of_memory()].concat())
    }

    /// Recreates a gateway from its memory and its disk. `service` must be in its initial state.
    ///
    /// # Errors
    /// If the memory is damaged, or doesn't belong to this disk.
    pub fn resume(
        cx: &mut Cx<'_, S, R>,
        memory: &[u8],
        service: Once<S>,
        config: Config,
    ) -> Result<Self, String> {
        let gateway = decode_long_prefix::<Self>(memory);
        let (mut gateway, rest) = gateway.map_err(|error| format!("its memory: {error}"))?;
        gateway.server.resume(cx, service, config, rest)?;
        Ok(gateway)
    }
}

impl<S: Hosted, R: Extensions> Gateway<S, R> {
    /// Appends the calls since the last time to `calls`, for [`repeat`](Gateway::repeat). The
    /// gateway records them only after this has been called once.
    pub fn take_calls(&mut self, calls: &mut Vec<u8>) {
        calls.append(self.calls.get_or_insert_default());
    }

    pub(super) fn record(&mut self, call: &GatewayCall<&S::Op>) {
        if let Some(calls) = &mut self.calls {
            labgob::encode_into(call, calls);
        }
    }

    /// Repeats the recorded calls of a gateway. Drops the outcomes, because no client waits for
    /// them.
    ///
    /// # Errors
    /// If the calls are invalid.
    pub fn repeat(&mut self, cx: &mut Cx<'_, S, R>, mut calls: &[u8]) -> Result<(), String> {
        while !calls.is_empty() {
            calls = self.repeat_first(cx, calls)?;
        }
        self.finished.clear();
        self.server.reports.clear();
        Ok(())
    }

    /// Repeats the first call, and returns the others.
    fn repeat_first<'a>(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        calls: &'a [u8],
    ) -> Result<&'a [u8], String> {
        // `GatewayCall` can't get variants, so later calls have their own encodings.
        if let Some(((token, request), rest)) = ChangeRequest::read_call(calls) {
            self.request_change(cx, token, request);
            return Ok(rest);
        }
        if let Some((results, rest)) = ExecutionResults::read_call(calls) {
            self.finish_execution(cx, results);
            return Ok(rest);
        }
        if let [SHORTEN_CALL, rest @ ..] = calls {
            self.shorten_log(cx);
            return Ok(rest);
        }
        if let [EXPIRE_CALL, rest @ ..] = calls {
            self.expire_writes();
            return Ok(rest);
        }
        if let [STEP_DOWN_CALL, rest @ ..] = calls {
            self.step_down(cx);
            return Ok(rest);
        }
        if let [CAPACITY_CALL, rest @ ..] = calls
            && let Ok((bytes, rest)) = labgob::decode_prefix(rest)
        {
            self.server.on_measured(cx, bytes);
            return Ok(rest);
        }
        if let [STALL_CALL, rest @ ..] = calls
            && let Ok((call, rest)) = labgob::decode_prefix(rest)
        {
            self.repeat_stall_call(cx, &call);
            return Ok(rest);
        }
        if let [TIME_CALL, rest @ ..] = calls
            && let Ok((call, rest)) = labgob::decode_prefix(rest)
        {
            self.repeat_time_call(cx, call);
            return Ok(rest);
        }
        let (call, rest) = decode_long_prefix::<GatewayCall<S::Op>>(calls)
            .map_err(|error| format!("a call: {error}"))?;
        match call {
            GatewayCall::Open => drop(self.open()),
            GatewayCall::Save => self.save(cx),
            GatewayCall::PartRead => self.on_part_read(cx.now),
            GatewayCall::Close(session) => {
                if session >= self.sessions.len() {
                    return Err(format!("there is no session {session}"));
                }
                self.close(session);
            }
            GatewayCall::Start(session, op) => {
                self.check_idle(session)?;
                self.start(cx, session, op);
            }
            GatewayCall::StartOnce(session, op) => {
                self.check_idle(session)?;
                self.start_once(cx, session, op);
            }
        }
        Ok(rest)
    }

    /// Checks that a session of a recording can start an operation.
    fn check_idle(&self, session: usize) -> Result<(), String> {
        match self.sessions.get(session) {
            Some(Session { pending: None, .. }) => Ok(()),
            _ => Err(format!("session {session} isn't free")),
        }
    }
}
