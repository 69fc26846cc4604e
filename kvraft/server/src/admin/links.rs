//! Carries the requests of the groups' [`Admin`](admin::Admin) to real servers.

use super::client::{Client, Failure, Info, NO_REPLY, number, part, wait_for_log};
use super::operator::{Operator, Progress};
use super::retry::Retry;
use kvraft_store::DATABASES;
use kvraft_store::sharding::admin::{self, Error, ErrorKind, NoReply, Overview, Transport};
use kvraft_store::sharding::{Reply, Request, Survey};
use std::collections::BTreeMap;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

pub(crate) type Admin = admin::Admin<Links>;

/// Links to servers, by their addresses. Each request blocks the thread.
pub(crate) struct Links {
    pub(super) operator: Operator,
    /// The last failure of a server that a repetition can't mend.
    pub(super) lasting_failure: Option<Error>,
    /// Whether a server has taken a link or been silent, so that a repetition may succeed.
    may_wait: bool,
    open: BTreeMap<String, Client>,
    progress: Progress,
    retry: Retry,
    began: Instant,
}

impl Links {
    /// Opens another connection, because a link doesn't take `INFO`.
    fn info(&self, server: &str) -> Option<Info> {
        Some(self.operator.ask(server).ok()?.0)
    }

    fn open(&mut self, server: &str) -> Result<Client, Failure> {
        let result = self.operator.connect(server).and_then(|mut client| {
            if self.operator.console.is_none() {
                // A program may have just started the server. Its survey would show an old plan,
                // or a cluster without groups.
                wait_for_log(|| client.info())?.map_err(|why| Failure::Silence(why.into()))?;
            }
            client.into_link()
        });
        match &result {
            Err(Failure::Denied { cause, .. }) => {
                self.lasting_failure =
                    Some(Error::new(ErrorKind::Denied, format!("{server}: {cause}")));
            }
            Err(Failure::Unusable(why)) => {
                self.lasting_failure =
                    Some(Error::new(ErrorKind::Invalid, format!("{server}: {why}")));
            }
            Err(why) if why.text() == NO_REPLY => self.retry.show(&format!("{server}: {why}")),
            _ => {}
        }
        self.may_wait |= matches!(result, Err(Failure::Silence(_)));
        result
    }
}

impl Transport for Links {
    async fn ask(&mut self, server: &str, request: Request) -> Result<Reply, NoReply> {
        let mut client = match self.open.remove(server) {
            Some(client) if !self.operator.is_late() => client,
            _ => self.open(server)?,
        };
        self.may_wait = true;
        let reply = self.retry.watch(server, || client.request(&request))?;
        self.open.insert(server.into(), client);
        Ok(reply)
    }

    fn show_progress(&mut self, step: &str, done: u64, all: u64) {
        (self.progress)(&format!("{step}: {} %", done * 100 / all.max(1)));
    }

    fn answered_requests(&mut self, server: &str) -> Option<u64> {
        number(&self.info(server)?, "answered_requests")
    }

    fn database_limits(&mut self, server: &str) -> BTreeMap<u8, u64> {
        let info = self.info(server).unwrap_or_default();
        let limit = |it| Some((it, part(&info, &format!("database{it}"), "limit")?));
        (0..DATABASES).filter_map(limit).collect()
    }

    fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    fn sleep(&mut self, time: Duration) {
        std::thread::sleep(time);
    }
}

pub(crate) fn connect(operator: Operator) -> Result<Admin, String> {
    let (open, progress, began) = (BTreeMap::new(), operator.progress(), Instant::now());
    let retry = operator.retry(operator.timeout);
    let links =
        Links { operator, lasting_failure: None, may_wait: false, open, progress, retry, began };
    let seed = getrandom::u64().map_err(|error| format!("no random numbers: {error}"))?;
    Ok(Admin::new(links, seed))
}

/// Runs a function of an [`Admin`] to its end.
pub(crate) fn finish<T>(work: impl Future<Output = T>) -> T {
    match pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("links block instead of waiting"),
    }
}

/// Surveys a cluster. The command line doesn't wait for servers that all refuse it.
pub(super) fn survey(admin: &mut Admin, servers: &[String]) -> Result<Survey, Error> {
    admin.transport.may_wait = admin.transport.operator.console.is_none();
    let result = finish(admin.survey(servers, None));
    let kind = if admin.transport.may_wait { ErrorKind::Unavailable } else { ErrorKind::Other };
    result.map_err(|why| Error::new(kind, why))
}

/// Removes the line with the progress of the last function.
pub(crate) fn end_progress(admin: &mut Admin) {
    admin.transport.progress = admin.transport.operator.progress();
}

/// Returns the overview of a store that is known to have groups.
pub(crate) fn overview(admin: &mut Admin, servers: &[String]) -> Result<Overview, String> {
    finish(admin.overview(servers))?.ok_or_else(|| format!("{} has no groups", servers.join(",")))
}
