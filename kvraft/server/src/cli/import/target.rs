//! Writes to the cluster in batches, and repeats them at another server if there is no answer.
//!
//! A string is a plain `SET`, which can be repeated, and works with groups. A collection grows
//! under a temporary name, and is then renamed. A script does many such steps together, so that one
//! `ONCE` covers them.

use super::Import;
use super::report::{DELETED_ENTRY, Report};
use super::wire::{Command, Reply, command, exchange, size};
use crate::advice;
use crate::client::has_groups;
use kvraft_redis::{CROWDED, FORGOTTEN};
use kvraft_server::serve::words;
use replicated::operator::client::{Client, ClientError};
use std::io::ErrorKind;
use std::mem;
use std::time::{Duration, Instant};

/// A batch is sent when it has this many bytes or words. Other clients wait while it runs.
pub const BATCH_BYTES: usize = 1 << 20;
const BATCH_WORDS: usize = 2_000;

/// A server that runs gives up earlier.
const TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(100);

/// Why commands have no results.
enum Failure {
    /// The cluster has answered with this error, which a later attempt would give too.
    Refused(Reply),
    /// No server could be used in time. Has the last server, and what was wrong with it.
    Unusable { server: String, why: String },
}

impl From<Failure> for String {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Refused(reply) => {
                format!("the cluster answers: {}", reply.error().unwrap_or_default())
            }
            Failure::Unusable { server, why } => format!("can't use the cluster: {server}: {why}"),
        }
    }
}

pub struct Target<'a> {
    pub options: &'a Import,
    pub has_groups: bool,
    pub report: Report,
    /// The temporary name of the collection that is being copied.
    pub draft: Vec<u8>,
    has_draft: bool,
    /// The first one is in use.
    servers: Vec<String>,
    password: Option<String>,
    client: Option<Client>,
    batch: Batch,
    session: Reply,
    number: u64,
}

#[derive(Default)]
struct Batch {
    strings: Vec<Command>,
    /// Each step has the name that the report shows if it has no effect.
    steps: Vec<(Command, Vec<u8>)>,
    bytes: usize,
    words: usize,
}

impl<'a> Target<'a> {
    pub fn connect(options: &'a Import) -> Result<Self, String> {
        let id = getrandom::u64().map_err(|error| format!("no random numbers: {error}"))?;
        let mut target = Self {
            options,
            has_groups: false,
            report: Report::default(),
            draft: format!("kvraft-import:{id:x}").into(),
            has_draft: false,
            servers: words(&options.cluster),
            password: options.access.password()?,
            client: None,
            batch: Batch::default(),
            session: Reply::Null,
            number: 0,
        };
        if target.servers.is_empty() {
            return Err("--cluster names no server".into());
        }
        // A server that has just started knows its groups only after a read.
        target.pipeline(&[command!["DBSIZE"]])?;
        let info = target.pipeline(&[command!["INFO"]])?[0].info();
        if !info.contains_key("leader_id") {
            return Err(format!("--cluster: {} isn't a kvraft server", target.servers[0]));
        }
        target.has_groups = has_groups(&info);
        Ok(target)
    }

    /// Repeats commands until all have an outcome. Fails if one is refused.
    pub fn pipeline(&mut self, commands: &[Command]) -> Result<Vec<Reply>, String> {
        Ok(self.repeat(commands)?)
    }

    fn repeat(&mut self, commands: &[Command]) -> Result<Vec<Reply>, Failure> {
        let (start, mut refusals) = (Instant::now(), 0);
        loop {
            let why = match self.attempt(commands) {
                Ok(mut replies) => {
                    let Some(at) = replies.iter().position(|it| it.error().is_some()) else {
                        return Ok(replies);
                    };
                    let reply = replies.swap_remove(at);
                    if !is_transient(&reply) {
                        return Err(Failure::Refused(reply));
                    }
                    reply.error().unwrap_or_default().into()
                }
                Err(error) => {
                    // Waiting doesn't help against a wrong password or certificate.
                    refusals = if error.is_refusal() { refusals + 1 } else { 0 };
                    let hangs = matches!(&error, ClientError::Io(error)
                        if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut));
                    if hangs && self.client.is_some() && commands.iter().any(|it| it[0] == b"SET") {
                        self.report.warnings.push(format!(
                            "{} hung, and may still store some strings again. Restart it before \
                             clients write.",
                            self.servers[0]
                        ));
                    }
                    advice::client(&error)
                }
            };
            self.client = None;
            if start.elapsed() > self.options.wait || refusals == self.servers.len() {
                return Err(Failure::Unusable { server: self.servers[0].clone(), why });
            }
            self.servers.rotate_left(1);
            std::thread::sleep(PAUSE);
        }
    }

    fn attempt(&mut self, commands: &[Command]) -> Result<Vec<Reply>, ClientError> {
        if let Some(client) = &mut self.client {
            return Ok(exchange(client, commands)?);
        }
        let certificates = self.options.access.certificates.as_deref();
        let mut client = Client::with_timeout(
            &self.servers[0],
            certificates,
            self.password.as_deref(),
            TIMEOUT,
        )?;
        // Its error says if a password or TLS is missing.
        client.command(&["PING"])?;
        Ok(exchange(self.client.insert(client), commands)?)
    }

    pub fn set(&mut self, key: &[u8], value: &[u8], millis: Option<String>) -> Result<(), String> {
        let mut set = command!["SET", key, value];
        set.extend(millis.into_iter().flat_map(|it| command!["PX", it]));
        set.extend((!self.options.replace).then(|| b"NX".into()));
        self.make_room(&set).map(|batch| batch.strings.push(set))
    }

    /// Adds a command for the draft.
    pub fn step(&mut self, step: Command) -> Result<(), String> {
        self.named_step(step, Vec::new())
    }

    pub fn named_step(&mut self, step: Command, name: Vec<u8>) -> Result<(), String> {
        self.make_room(&step).map(|batch| batch.steps.push((step, name)))
    }

    /// Gives the draft its real name and its time limit.
    pub fn finish(&mut self, key: &[u8], millis: Option<String>) -> Result<(), String> {
        self.named_step(command!["finish", key, millis.unwrap_or_default()], key.into())
    }

    fn make_room(&mut self, command: &Command) -> Result<&mut Batch, String> {
        if self.batch.bytes >= BATCH_BYTES || self.batch.words >= BATCH_WORDS {
            self.flush()?;
        }
        self.batch.bytes += size(command);
        self.batch.words += command.len();
        Ok(&mut self.batch)
    }

    pub fn flush(&mut self) -> Result<(), String> {
        let Batch { strings, steps, .. } = mem::take(&mut self.batch);
        for (set, reply) in strings.iter().zip(self.pipeline(&strings)?) {
            // An attempt without an answer may have stored it.
            let is_stored = reply != Reply::Null
                || self.pipeline(&[command!["GET", set[1]]])?[0].bytes() == set[2];
            self.report.on_sent(&set[1], is_stored);
        }
        if steps.is_empty() { Ok(()) } else { self.run_steps(&steps) }
    }

    fn run_steps(&mut self, steps: &[(Command, Vec<u8>)]) -> Result<(), String> {
        if self.number == 0 {
            self.session = self.pipeline(&[command!["SESSION"]])?.remove(0);
        }
        self.number += 1;
        let mut script = command!["ONCE", self.session, self.number.to_string()];
        script.extend(command!["EVAL", include_str!("steps.lua"), "1", self.draft]);
        script.extend([self.has_draft, self.options.replace].map(|it| vec![b'0' + u8::from(it)]));
        for (step, _) in steps {
            script.push(step.len().to_string().into());
            script.extend_from_slice(step);
        }
        let results = match self.repeat(&[script]) {
            // The script gives its own errors another code. So the server has refused it as a
            // whole, and nothing was done: usually, a busy leader has run out of time.
            Err(Failure::Refused(reply)) if reply.code() == Some("ERR") && steps.len() > 1 => {
                return steps.chunks(steps.len().div_ceil(2)).try_for_each(|it| self.run_steps(it));
            }
            replies => replies?.remove(0),
        };
        self.has_draft = results.at(steps.len()).number() == Some(1);
        for ((step, name), result) in steps.iter().zip(results.items()) {
            let has_effect = result.number() == Some(1);
            if step[0] == b"finish" {
                self.report.on_sent(name, has_effect);
            } else if !has_effect {
                self.report.leave_out(name, DELETED_ENTRY);
            }
        }
        Ok(())
    }

    /// Tries to delete the draft that a failure may have left.
    pub fn close(mut self) -> Report {
        if let Some(client) = self.client.as_mut().filter(|_| self.number > 0) {
            let _ = exchange(client, &[command!["DEL", self.draft]]);
        }
        self.report
    }
}

/// Returns whether a retry can succeed, later or at another server.
///
/// `FORGOTTEN` and `CROWDED` share their codes with other errors. Servers of all versions send the
/// same line for each, so these lines are part of the protocol.
fn is_transient(reply: &Reply) -> bool {
    let line = reply.error().unwrap_or_default();
    match reply.code() {
        Some("NOMAJORITY" | "LOADING") => true,
        Some("UNKNOWN") => line != FORGOTTEN,
        Some("OOM") => line == CROWDED,
        _ => matches!(ClientError::from_line(&format!("-{line}")), ClientError::Removed),
    }
}

#[test]
fn only_errors_that_can_pass_are_repeated() {
    for (line, expected) in [
        ("UNKNOWN outcome: no majority of the servers answered in time", true),
        (FORGOTTEN, false),
        (CROWDED, true),
        ("OOM command not allowed: the store has reached --max-data", false),
        ("IMPORT the temporary key of the import has expired or was deleted", false),
    ] {
        assert_eq!(is_transient(&Reply::Error(line.into())), expected, "{line}");
    }
}
