//! Connects to real servers, and stops their processes.

use crate::deadline;
use std::net::TcpStream;
use std::process::Child;
use std::thread::sleep;
use std::time::Duration;

/// A process that ends with its test.
pub struct KillOnDrop(pub Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Stops a server by closing its input. It must end well.
#[track_caller]
pub fn stop(mut server: Child) {
    drop(server.stdin.take());
    assert!(deadline::wait(&mut server).success());
}

/// Waits until a server accepts clients. Reads and writes on the socket have a deadline.
pub fn connect(port: u16) -> TcpStream {
    for _ in 0..600 {
        match TcpStream::connect(("127.0.0.1", port)) {
            Ok(socket) => return deadline::socket(socket),
            Err(_) => sleep(Duration::from_millis(100)),
        }
    }
    panic!("nothing listens on port {port} after a minute");
}
