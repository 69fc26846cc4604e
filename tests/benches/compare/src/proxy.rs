//! Delays and limits the bytes of TCP connections on this machine. It uses threads, because the
//! timers of tokio count whole milliseconds.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// How a proxy treats each direction of a connection.
#[derive(Clone, Copy, Default)]
pub struct Link {
    pub delay: Duration,
    pub bytes_per_second: Option<f64>,
}

/// Passes connections from one port to another, until it is dropped.
pub struct Proxy {
    port: u16,
    is_stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Proxy {
    pub fn start(port: u16, target: u16, link: Link) -> io::Result<Self> {
        let listener = TcpListener::bind(("127.0.0.1", port))?;
        let is_stopped = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&is_stopped);
        let thread = thread::spawn(move || {
            while let Ok((near, _)) = listener.accept()
                && !flag.load(Ordering::Relaxed)
            {
                // The server may not listen yet. The other one then connects again.
                if let Ok(far) = TcpStream::connect(("127.0.0.1", target)) {
                    let (near, far) = (Arc::new(near), Arc::new(far));
                    copy(Arc::clone(&near), Arc::clone(&far), link);
                    copy(far, near, link);
                }
            }
        });
        Ok(Self { port, is_stopped, thread: Some(thread) })
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::Relaxed);
        // A connection wakes the thread.
        if TcpStream::connect(("127.0.0.1", self.port)).is_ok() {
            let _ = self.thread.take().map(JoinHandle::join);
        }
    }
}

/// Writes each piece that is read from one socket to the other one, a little later.
fn copy(from: Arc<TcpStream>, to: Arc<TcpStream>, link: Link) {
    let (pieces, delayed) = channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(length @ 1..) = (&*from).read(&mut buffer) {
            if let Some(speed) = link.bytes_per_second {
                thread::sleep(Duration::from_secs_f64(length as f64 / speed));
            }
            if pieces.send((Instant::now() + link.delay, buffer[..length].to_vec())).is_err() {
                return;
            }
        }
    });
    thread::spawn(move || {
        let _ = to.set_nodelay(true);
        for (due, bytes) in delayed {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if (&*to).write_all(&bytes).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    });
}
