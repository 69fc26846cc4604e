//! Serves the page and its frames: one HTTP request on each connection, and none of other sites.

use super::frame::{Failure, Plan};
use super::worker::{Job, Workers};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

/// The most bytes in the head and the body of a request.
const MAX_HEAD: u64 = 32 << 10;
const MAX_BODY: usize = 256 << 10;

/// Each of these may occur only once. All others are ignored.
const USED_HEADERS: [&str; 3] = ["content-length", "host", "origin"];

/// How many connections are served at once. A browser opens up to six, and may leave them idle.
const THREADS: usize = 8;
const TIMEOUT: Duration = Duration::from_secs(10);

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; \
                      connect-src 'self'; img-src data:; frame-ancestors 'none'";
const PAGE: &str = include_str!("page/page.html");
const STYLE: [&str; 3] =
    [linearizability::PAGE_STYLE, include_str!("page/shared.css"), include_str!("page/page.css")];
// A packed crate can't include the files of `viewer`, so terms.js is a copy.
const SCRIPT: [&str; 3] =
    [include_str!("page/shared.js"), include_str!("page/terms.js"), include_str!("page/page.js")];

pub(crate) struct Server {
    pub port: u16,
    /// The run that the page begins with.
    pub start: Plan,
    /// How that run has failed. Its steps lack the checks of the scenario's own script.
    pub failure: Option<Failure>,
    pub workers: Workers,
}

struct Response {
    status: &'static str,
    content_type: &'static str,
    body: String,
}

fn refusal(status: &'static str, body: String) -> Response {
    Response { status, content_type: "text/plain", body }
}

fn invalid(why: impl std::fmt::Display) -> Response {
    refusal("400 Bad Request", format!("invalid request: {why}"))
}

struct Head {
    method: String,
    /// Without the query, which editors and proxies add.
    path: String,
    /// The names are in lower case.
    headers: BTreeMap<String, String>,
}

impl Head {
    fn read(input: impl BufRead) -> Result<Self, Response> {
        let mut lines = input.take(MAX_HEAD).lines();
        let mut next = || match lines.next() {
            Some(line) => line.map_err(invalid),
            None => Err(invalid(format!("its head doesn't end within {MAX_HEAD} bytes"))),
        };
        let first = next()?;
        let (route, _) = first.rsplit_once(" HTTP/1.").ok_or_else(|| invalid("it isn't HTTP"))?;
        let (method, target) = route.split_once(' ').ok_or_else(|| invalid("it lacks a path"))?;
        let path = target.split_once('?').map_or(target, |(path, _)| path);
        let mut headers = BTreeMap::new();
        loop {
            let line = next()?;
            if line.is_empty() {
                return Ok(Self { method: method.into(), path: path.into(), headers });
            }
            let (name, value) =
                line.split_once(':').ok_or_else(|| invalid("a header lacks `:`"))?;
            let is_used = USED_HEADERS.iter().any(|it| it.eq_ignore_ascii_case(name));
            if is_used && headers.insert(name.to_lowercase(), value.trim().into()).is_some() {
                return Err(invalid(format!("the header {name} occurs twice")));
            }
        }
    }

    fn read_body(&self, mut input: impl Read) -> Result<Vec<u8>, Response> {
        let length = self.headers.get("content-length").and_then(|it| it.parse().ok());
        let length: usize = length.ok_or_else(|| invalid("it needs a Content-Length"))?;
        if length > MAX_BODY {
            let why =
                format!("the run has {length} bytes, and the limit is {MAX_BODY}; start over");
            return Err(refusal("413 Content Too Large", why));
        }
        let mut body = vec![0; length];
        input.read_exact(&mut body).map_err(invalid)?;
        Ok(body)
    }
}

impl Server {
    /// Never returns.
    pub(crate) fn serve(&self, listener: &TcpListener) {
        thread::scope(|scope| {
            for _ in 0..THREADS {
                scope.spawn(|| {
                    for connection in listener.incoming().flatten() {
                        let _ = self.answer(&connection); // Fails if the client is idle or gone.
                    }
                });
            }
        });
    }

    fn answer(&self, mut connection: &TcpStream) -> io::Result<()> {
        connection.set_read_timeout(Some(TIMEOUT))?;
        connection.set_write_timeout(Some(TIMEOUT))?;
        let mut input = BufReader::new(connection);
        // A browser would take a refusal on an idle connection for the answer to its next request.
        input.fill_buf()?;
        let head = Head::read(&mut input);
        let omits_body = head.as_ref().is_ok_and(|it| it.method == "HEAD");
        let (Ok(response) | Err(response)) = head.and_then(|it| self.respond(&it, &mut input));
        let Response { status, content_type, body } = response;
        let text = format!(
            "HTTP/1.1 {status}\r\nContent-Type: {content_type}; charset=utf-8\r\n\
             Content-Length: {}\r\nContent-Security-Policy: {POLICY}\r\n\
             X-Content-Type-Options: nosniff\r\nCache-Control: no-store\r\n\
             Connection: close\r\n\r\n{}",
            body.len(),
            if omits_body { "" } else { &body }
        );
        connection.write_all(text.as_bytes())?;
        // With unread bytes, closing would reset the connection, and a refusal could be lost.
        connection.shutdown(Shutdown::Write)?;
        io::copy(&mut input.take(4 * MAX_BODY as u64), &mut io::sink()).map(drop)
    }

    fn respond(&self, head: &Head, input: impl Read) -> Result<Response, Response> {
        self.check_site(head)?;
        let method = if head.method == "HEAD" { "GET" } else { &head.method };
        let (content_type, body) = match (method, head.path.as_str()) {
            ("GET", "/") => ("text/html", PAGE.replace("{{version}}", env!("CARGO_PKG_VERSION"))),
            ("GET", "/page.css") => ("text/css", STYLE.concat()),
            ("GET", "/page.js") => ("text/javascript", SCRIPT.concat()),
            ("GET", "/start") => ("application/json", json!(self.start).to_string()),
            ("POST", "/frame") => {
                let plan = serde_json::from_slice(&head.read_body(input)?).map_err(invalid)?;
                ("application/json", self.frame(plan).to_string())
            }
            _ => {
                return Err(refusal(
                    "404 Not Found",
                    "no such page; the playground is at /".into(),
                ));
            }
        };
        Ok(Response { status: "200 OK", content_type, body })
    }

    fn frame(&self, plan: Plan) -> Value {
        let is_start = plan == self.start;
        let answer = self.workers.run(&Job::Frame(plan));
        let mut frame = answer.unwrap_or_else(|why| json!({ "abort": why }));
        if is_start && frame["failure"].is_null() {
            frame["failure"] = json!(self.failure);
        }
        frame
    }

    /// Refuses another site's page (`Origin`), also if its name leads to this machine (`Host`).
    fn check_site(&self, head: &Head) -> Result<(), Response> {
        let host = head.headers.get("host").map_or("", String::as_str);
        // The port may be that of a tunnel.
        let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
        let is_own_page =
            head.headers.get("origin").is_none_or(|it| *it == format!("http://{host}"));
        if ["127.0.0.1", "localhost"].contains(&name) && is_own_page {
            return Ok(());
        }
        let why =
            format!("requests of other sites are refused; open http://127.0.0.1:{}/", self.port);
        Err(refusal("403 Forbidden", why))
    }
}
