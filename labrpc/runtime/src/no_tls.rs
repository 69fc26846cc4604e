//! Stands in for the module `tls` without that feature. No value of these types can exist.

use std::convert::Infallible;
use std::io::{self, Empty, Read, Write};
use std::path::Path;

/// What a server needs to show who it is. Only the feature `tls` can load it.
#[derive(Clone, Debug)]
pub struct Certificates(Infallible);

impl Certificates {
    /// Returns an error that names the feature.
    pub fn load(folder: &Path, _server: u16) -> Result<Self, String> {
        Err(needs_feature(folder))
    }

    /// Encrypts a connection that a client has opened.
    pub fn serve_client<S: Read + Write>(
        &self,
        _socket: S,
    ) -> io::Result<impl Read + Write + use<S>> {
        self.accept_client().map(|_| io::empty())
    }

    pub(crate) fn connect(&self) -> io::Result<Connection> {
        match self.0 {}
    }

    pub(crate) fn accept_server(&self) -> io::Result<Connection> {
        match self.0 {}
    }

    pub(crate) fn accept_client(&self) -> io::Result<Connection> {
        match self.0 {}
    }
}

/// Returns an error that names the feature.
pub fn create_certificates(folder: &Path, _hosts: &[Vec<String>]) -> Result<(), String> {
    Err(needs_feature(folder))
}

pub(crate) struct Connection(Infallible);

impl Connection {
    pub(crate) fn is_handshaking(&self) -> bool {
        match self.0 {}
    }

    pub(crate) fn wants_write(&self) -> bool {
        match self.0 {}
    }

    pub(crate) fn reader(&mut self) -> Empty {
        match self.0 {}
    }

    pub(crate) fn writer(&mut self) -> Empty {
        match self.0 {}
    }

    pub(crate) fn read_tls(&mut self, _: &mut dyn Read) -> io::Result<usize> {
        match self.0 {}
    }

    pub(crate) fn write_tls(&mut self, _: &mut dyn Write) -> io::Result<usize> {
        match self.0 {}
    }

    pub(crate) fn process_new_packets(&mut self) -> Result<(), Infallible> {
        match self.0 {}
    }

    pub(crate) fn send_close_notify(&mut self) {
        match self.0 {}
    }
}

/// Returns an error that names the feature.
pub fn connect_client<S: Read + Write>(
    folder: &Path,
    _socket: S,
) -> Result<impl Read + Write + use<S>, String> {
    Err::<S, _>(needs_feature(folder))
}

pub(crate) fn to_any_server(folder: &Path) -> Result<Connection, String> {
    Err(needs_feature(folder))
}

pub(crate) fn check_server(connection: &Connection) -> Result<(), String> {
    match connection.0 {}
}

pub(crate) fn explain(error: &Infallible) -> String {
    match *error {}
}

fn needs_feature(folder: &Path) -> String {
    format!(
        "can't use the certificates in {}: turn on the feature `tls` in Cargo.toml",
        folder.display()
    )
}
