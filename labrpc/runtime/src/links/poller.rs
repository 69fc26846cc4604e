//! The event loop of a program that has links, but no node.

#![expect(clippy::disallowed_types, reason = "it waits in real time")]

use super::{FIRST_TOKEN, Links};
use crate::stopper::Stopper;
use crate::tls::to_any_server;
use labrpc::Instant;
use mio::event::Event;
use mio::{Events, Poll, Token};
use std::io;
use std::path::PathBuf;
use std::sync::mpsc::Sender;

/// Waits for news of [`Links`].
pub struct Poller {
    /// The links, which read what [`wait`](Self::wait) has found.
    pub links: Links,
    /// Ends a wait from another thread.
    pub stopper: Stopper,
    poll: Poll,
    events: Events,
    to_links: Sender<Event>,
    started: std::time::Instant,
}

impl Poller {
    /// Creates links that use TLS if there are certificates. Otherwise they reach other machines
    /// only if `allows_plain` is set.
    pub fn new(certificates: Option<PathBuf>, allows_plain: bool) -> io::Result<Self> {
        if let Some(folder) = &certificates {
            to_any_server(folder).map_err(io::Error::other)?;
        }
        let poll = Poll::new()?;
        let (links, to_links) = Links::new(poll.registry().try_clone()?, certificates);
        Ok(Self {
            links: Links { allows_plain, ..links },
            stopper: Stopper::new(poll.registry(), Token(0))?,
            poll,
            events: Events::with_capacity(256),
            to_links,
            started: std::time::Instant::now(),
        })
    }

    /// Reads the clock.
    pub fn now(&self) -> Instant {
        Instant::ZERO + self.started.elapsed()
    }

    /// Blocks until the links should be read, but at most until `limit`.
    pub fn wait(&mut self, limit: Instant) -> io::Result<()> {
        let now = self.now();
        let limit = self.links.next_wakeup(now).map_or(limit, |due| due.min(limit));
        match self.poll.poll(&mut self.events, Some(limit.max(now).since(now))) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(()),
            result => result?,
        }
        for event in &self.events {
            if event.token().0 >= FIRST_TOKEN {
                self.to_links.send(event.clone()).expect("the links have the receiver");
            }
        }
        Ok(())
    }
}
