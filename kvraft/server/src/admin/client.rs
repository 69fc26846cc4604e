//! A blocking connection to one server, and what its `INFO` says.

use crate::link::{self, Frames, MAX_FRAME, write_frame};
use kvraft_host::health::REMOVED;
use kvraft_host::operator::client::{CLOSED, Client as Connection, ClientError};
use kvraft_host::resp::ErrorReply;
use kvraft_store::DATABASES;
use kvraft_store::sharding::admin::NoReply;
use kvraft_store::sharding::{Ask, Reply, Request};
use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, BufRead, ErrorKind, Write};
use std::path::Path;
use std::time::{Duration, Instant};

/// How many times as long a server may take if it has to wait for others. It gives up earlier.
const LONG_WAITS: usize = 6;

/// How long to wait for a server to apply its log, and how often to look.
const LOG_LIMIT: Duration = Duration::from_secs(1);
const LOG_PAUSE: Duration = Duration::from_millis(10);

/// The failure of a server that has accepted the connection.
pub(crate) const NO_REPLY: &str = "no answer within a second";

/// The cluster that `kvraft` starts.
pub(crate) const DEFAULT_SERVERS: [&str; 3] =
    ["127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"];

/// The state of a server and the connection to it, or why it doesn't answer.
pub(crate) type Answer = Result<(Info, Client), Failure>;

/// The address of a server, with its state or the reason why it doesn't answer.
pub(crate) type State = (String, Result<Info, Failure>);

/// What a server answers to `INFO`.
pub(crate) type Info = BTreeMap<String, String>;

pub(crate) fn parse_info(text: &[u8]) -> Info {
    let text = String::from_utf8_lossy(text);
    let fields = text.lines().filter_map(|line| line.split_once(':'));
    fields.map(|(key, value)| (key.to_string(), value.to_string())).collect()
}

/// Refuses a server before version 0.8.0. Commands rely on lines of `INFO` that it lacks.
pub(crate) fn check_version(info: &Info) -> Result<(), Failure> {
    let Some(version) = info.get("kvraft_version") else { return Ok(()) };
    let mut numbers = version.split('.').map(str::parse::<u32>);
    match (numbers.next(), numbers.next()) {
        (Some(Ok(0)), Some(Ok(..8))) => Err(Failure::Unusable(format!(
            "it has version {version}, which this program can't manage: upgrade it to 0.8.0 first"
        ))),
        _ => Ok(()),
    }
}

/// Fails if one of the servers is [outdated](check_version).
pub(crate) fn check_versions(states: &[State]) -> Result<(), String> {
    for (server, state) in states {
        if let Err(Failure::Unusable(why)) = state {
            return Err(format!("{server}: {why}"));
        }
    }
    Ok(())
}

/// Returns whether a server says that its store has groups.
pub(crate) fn has_groups(info: &Info) -> bool {
    info.contains_key("plan_version")
}

/// Returns whether a store takes a server's cluster for one of its groups, which it doesn't know.
pub(crate) fn is_wiped_group(info: &Info) -> bool {
    number(info, "taken_for_group") == Some(1)
}

/// Follows the name of such a server in an error.
pub(crate) const HAS_LOST_GROUP: &str = "has lost its data: a store takes it for one of its groups, but it \
    knows of none. See 'kvraft status'";

/// Returns a number from the answer of a server.
pub(crate) fn number(info: &Info, key: &str) -> Option<u64> {
    info.get(key)?.parse().ok()
}

/// Returns a number from a field such as `db0:keys=1,expires=0`.
pub(crate) fn part(info: &Info, field: &str, name: &str) -> Option<u64> {
    let mut parts = info.get(field)?.split(',').filter_map(|it| it.split_once('='));
    parts.find(|it| it.0 == name)?.1.parse().ok()
}

/// Returns the number of keys in each database that has some.
pub(crate) fn keys_by_database(info: &Info) -> BTreeMap<u32, u64> {
    let keys =
        |name: &String| Some((name.strip_prefix("db")?.parse().ok()?, part(info, name, "keys")?));
    info.keys().filter_map(keys).collect()
}

/// Repeats `INFO` until the server has caught up, and has applied the entries that it had then.
/// Returns the last answer, or why the server is behind: it has no leader, or needs more than a
/// second. Fails if `ask` does.
pub(crate) fn wait_for_log<E>(
    mut ask: impl FnMut() -> Result<Info, E>,
) -> Result<Result<Info, &'static str>, E> {
    let (end, mut awaited) = (Instant::now() + LOG_LIMIT, None);
    loop {
        let info = ask()?;
        if number(&info, "leader_id") == Some(0) {
            return Ok(Err("it knows no leader"));
        }
        let [last, applied] =
            ["last_index", "applied_index"].map(|it| number(&info, it).unwrap_or(0));
        if !info.contains_key("catch_up") && applied >= *awaited.get_or_insert(last) {
            return Ok(Ok(info));
        }
        if Instant::now() >= end {
            return Ok(Err("it is still catching up with the log"));
        }
        std::thread::sleep(LOG_PAUSE);
    }
}

/// Returns the role of a server: `leader`, `follower`, `stopped` if it has left the cluster after
/// an error, `rejoins` if it has lost its directory and can't vote yet, `learner` if it is new, or
/// `?` if it knows no leader.
pub(crate) fn role(info: &Info) -> &'static str {
    match info.get("leader_id") {
        _ if info.get("stopped").is_some_and(|it| it == "1") => "stopped",
        _ if info.get("rejoining").is_some_and(|it| it == "1") => "rejoins",
        _ if number(info, "learner") == Some(1) => "learner",
        Some(leader) if leader == "0" => "?",
        leader if leader == info.get("server_id") => "leader",
        _ => "follower",
    }
}

/// Returns whether a server is connected to too few others. Such a follower still names its last
/// leader.
pub(crate) fn is_cut_off(info: &Info) -> bool {
    number(info, "connected_servers")
        .zip(number(info, "servers"))
        .is_some_and(|(connected, all)| 2 * (connected + 1) <= all)
}

const DELAYS_LOGINS: &str =
    "it runs, but delays the login: see its log for failed logins from this address";

/// A connection to one server.
pub(crate) struct Client {
    connection: Connection,
    /// Ends the long waits.
    pub(super) deadline: Option<Instant>,
}

impl Client {
    /// Connects to a server, with TLS if there is a folder with certificates. Logs in if there is a
    /// password.
    pub(crate) fn connect(
        server: &str,
        certificates: Option<&Path>,
        password: Option<&str>,
    ) -> Result<Self, Failure> {
        let ping = || Connection::connect(server, certificates, None)?.command(&["PING"]);
        match Connection::connect(server, certificates, password) {
            // The login has timed out, but the server answers other commands.
            Err(ClientError::Io(error))
                if error.kind() == ErrorKind::WouldBlock
                    && matches!(ping(), Err(ClientError::NeedsPassword)) =>
            {
                Err(Failure::Refusal(DELAYS_LOGINS.into()))
            }
            result => Ok(Self { connection: result.map_err(Failure::of)?, deadline: None }),
        }
    }

    pub(crate) fn info(&mut self) -> Result<Info, Failure> {
        let text = self.command(&["INFO"]).map_err(Failure::of)?.unwrap_or_default();
        let info = parse_info(&text);
        check_version(&info)?;
        Ok(info)
    }

    /// Checks that a client of this server can read in all slots. In a split database, `DBSIZE`
    /// goes through all of them. Otherwise only the slots of the databases have keys.
    pub(crate) fn read_all_slots(&mut self) -> Result<(), String> {
        let is_whole = self.info()?.get("database_0").is_some_and(|it| it == "whole");
        let mut count_keys = |database: u8| {
            if database > 0 {
                self.command(&["SELECT", &database.to_string()])?;
            }
            self.connection.send(&["DBSIZE"])?;
            self.wait(LONG_WAITS)?;
            self.connection.answer().map(drop)
        };
        let mut databases = 0..if is_whole { DATABASES } else { 1 };
        let Err(error) = databases.try_for_each(&mut count_keys) else { return Ok(()) };
        match error.error_reply().and_then(|line| line[1..].split(' ').next()) {
            Some(code) => Err(format!("its clients get {code} for a count of all keys")),
            None => Err(Failure::of(error).into()),
        }
    }

    /// Waits for input, for this many timeouts at most.
    fn wait(&mut self, timeouts: usize) -> io::Result<()> {
        for _ in 0..timeouts {
            if self.deadline.is_some_and(|it| Instant::now() >= it) {
                break;
            }
            match self.connection.socket.fill_buf() {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => return result.map(drop),
            }
        }
        Err(ErrorKind::TimedOut.into())
    }

    /// Turns the connection into a [link], for [`request`](Self::request).
    pub(super) fn into_link(mut self) -> Result<Self, Failure> {
        let Err(error) = self.command(&[link::COMMAND]) else { return Ok(self) };
        match error.error_reply() {
            Some(line) if is_no_store(line) => Err(Failure::Unusable(link::explain(line))),
            Some(line) => Err(Failure::Refusal(link::explain(line))),
            None => Err(Failure::of(error)),
        }
    }

    /// Sends a request over a link, and returns the reply.
    pub(super) fn request(&mut self, request: &Request) -> Result<Reply, NoReply> {
        let (mut bytes, mut frames) = (Vec::new(), Frames::default());
        write_frame(request, &mut bytes);
        self.connection.socket.get_mut().write_all(&bytes).map_err(Failure::of)?;
        let waits =
            if matches!(request.ask, Ask::Survey | Ask::Sizes { .. }) { 1 } else { LONG_WAITS };
        loop {
            if let Some(reply) = frames.next(MAX_FRAME).map_err(NoReply::Refusal)? {
                return Ok(reply);
            }
            self.wait(waits).map_err(Failure::of)?;
            let bytes = self.connection.socket.buffer();
            if bytes.is_empty() {
                return Err(NoReply::Silence(CLOSED.into()));
            }
            frames.receive(bytes);
            self.connection.socket.consume(bytes.len());
        }
    }

    pub(crate) fn command(&mut self, words: &[&str]) -> Result<Option<Vec<u8>>, ClientError> {
        self.connection.command(words)
    }
}

/// Why a server hasn't answered a command.
#[derive(Clone, Debug)]
pub enum Failure {
    /// Nothing shows that the server runs.
    Silence(String),
    /// The server may run, but this program can't use it.
    Refusal(String),
    /// The password or the certificates don't fit. Only `text` names options of `kvraft`.
    Denied {
        text: String,
        cause: String,
    },
    /// The server has a version before 0.8.0, or is no store. Waiting doesn't help.
    Unusable(String),
    Removed,
}

impl Failure {
    pub fn of(error: impl Into<ClientError>) -> Self {
        let error = error.into();
        match &error {
            ClientError::Removed => Self::Removed,
            _ if error.is_refusal() => {
                let text = format!("no answer: {}", advise(&error));
                if is_denial(&error) {
                    Self::Denied { text, cause: error.to_string() }
                } else {
                    Self::Refusal(text)
                }
            }
            ClientError::Io(error) if error.kind() == ErrorKind::WouldBlock => {
                Self::Silence(NO_REPLY.into())
            }
            ClientError::Io(error) if error.kind() == ErrorKind::TimedOut => {
                Self::Silence("no answer in time".into())
            }
            _ => Self::Silence(format!("no answer: {error}")),
        }
    }

    pub fn text(&self) -> &str {
        match self {
            Self::Silence(text)
            | Self::Refusal(text)
            | Self::Unusable(text)
            | Self::Denied { text, .. } => text,
            Self::Removed => REMOVED,
        }
    }
}

fn is_no_store(line: &str) -> bool {
    ErrorReply::parse_line(line)
        .is_some_and(|it| it == ErrorReply::NoKeys || it.is_unknown_command())
}

fn is_denial(error: &ClientError) -> bool {
    match error {
        ClientError::UsesTls
        | ClientError::NeedsPassword
        | ClientError::NeedsAdmin
        | ClientError::Certificates(_) => true,
        ClientError::Other(line) => matches!(
            ErrorReply::parse_line(line),
            Some(ErrorReply::WrongPassword | ErrorReply::NeedlessPassword)
        ),
        // TLS reports its errors as invalid data.
        ClientError::Io(error) => error.kind() == ErrorKind::InvalidData,
        _ => false,
    }
}

/// Puts an error into words, with the options of `kvraft` that help.
pub(crate) fn advise(error: &ClientError) -> String {
    match error {
        ClientError::UsesTls => format!("{error}: add --certificates DIR"),
        ClientError::NeedsPassword => format!("{error}: add --password-file FILE"),
        ClientError::TooManyClients => {
            "it has as many clients as --max-clients allows: close one, or raise the limit".into()
        }
        _ => error.to_string(),
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

impl From<Failure> for String {
    fn from(failure: Failure) -> Self {
        failure.to_string()
    }
}

impl From<Failure> for NoReply {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Silence(text) => Self::Silence(text),
            refusal => Self::Refusal(refusal.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;
    use std::collections::VecDeque;
    use std::net::TcpListener;
    use std::thread;

    /// Asks a server for a link. It sends these bytes, and closes the connection.
    fn link_to_server_that_says(answer: &'static [u8]) -> NoReply {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        thread::scope(|scope| {
            scope.spawn(|| {
                let (mut socket, _) = listener.accept().unwrap();
                socket.write_all(answer).unwrap();
                socket.shutdown(std::net::Shutdown::Write).unwrap();
                io::copy(&mut socket, &mut io::sink()).ok();
            });
            Client::connect(&address, None, None)
                .and_then(Client::into_link)
                .map_err(NoReply::from)
                .err()
                .unwrap()
        })
    }

    #[test]
    fn a_server_before_0_8_0_is_refused_with_its_name_and_version() {
        let check = |version: &str| {
            let info = parse_info(format!("kvraft_version:{version}").as_bytes());
            check_versions(&[("db1:7001".into(), check_version(&info).map(|()| info))])
        };
        let why = check("0.7.0").unwrap_err();
        assert!(why.starts_with("db1:7001: it has version 0.7.0"), "{why}");
        assert!(why.ends_with("upgrade it to 0.8.0 first"), "{why}");
        for version in ["0.8.0", "0.10.0", "1.0.0", env!("CARGO_PKG_VERSION")] {
            assert_eq!(check(version), Ok(()));
        }
    }

    /// A server that fetches a snapshot has applied its whole log, and reports no missing entries.
    #[test]
    fn the_wait_for_a_log_outlasts_the_fetch_of_a_snapshot() {
        let mut answers = VecDeque::from([
            "last_index:5\napplied_index:5\ncatch_up:fetches a snapshot\ncatch_up_entries:0",
            "last_index:9\napplied_index:8",
            "last_index:9\napplied_index:9",
        ]);
        let mut ask = || answers.pop_front().map(|it| parse_info(it.as_bytes())).ok_or(());
        // On a slow machine, one wait may end too early.
        while wait_for_log(&mut ask).expect("the last answer ends the wait").is_err() {}
        assert!(answers.is_empty(), "{answers:?}");
    }

    #[test]
    fn any_answer_is_a_refusal_and_no_answer_is_silence() {
        let answers: [&[u8]; 5] = [
            b"-NOAUTH Authentication required.\r\n",
            b"-LOADING the data\r\n",
            b"HTTP/1.1 403 Forbidden\r\n",
            b"\x15\x03\x03\x00\x02\x02\x32",
            b"\xff\xfe\r\n",
        ];
        for answer in answers {
            let error = link_to_server_that_says(answer);
            assert_matches!(error, NoReply::Refusal(_), "{}: {error:?}", answer.escape_ascii());
        }
        assert_matches!(link_to_server_that_says(b""), NoReply::Silence(_));
    }
}
