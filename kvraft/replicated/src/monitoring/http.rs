//! One HTTP request of monitoring, and its answer.

use super::pages::Pages;
use crate::password::is_equal;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use std::borrow::Cow;
use std::io::{self, Read, Write};

/// The maximum size of a request, with its headers.
const MAX_REQUEST: usize = 8 << 10;

/// The status and the text of an answer.
type Page = (&'static str, Cow<'static, str>);

/// Reads a request, and answers it. `is_encrypted` tells whether the client uses HTTPS.
pub(super) fn answer(
    client: &mut (impl Read + Write),
    pages: &Pages,
    is_encrypted: bool,
) -> io::Result<()> {
    let head = read_head(client);
    let request = head.as_deref().and_then(Request::parse);
    let (status, text) = match &request {
        None => ("400 Bad Request", "this is not a complete HTTP request\n".into()),
        Some(request) => pages.find(request, is_encrypted),
    };
    let login =
        if status.starts_with("401") { "WWW-Authenticate: Basic realm=\"kvraft\"\r\n" } else { "" };
    let length = text.len();
    let body = if request.is_some_and(|it| it.method == "HEAD") { "" } else { &*text };
    let answer = format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain; version=0.0.4\r\nContent-Length: {length}\r\n\
         {login}Connection: close\r\n\r\n{body}"
    );
    client.write_all(answer.as_bytes())?;
    client.flush()
}

/// Reads a request up to the empty line after its headers. Returns `None` if that doesn't come in time.
fn read_head(client: &mut impl Read) -> Option<String> {
    let (mut request, mut length) = ([0; MAX_REQUEST], 0);
    loop {
        if let Some(end) = request[..length].windows(4).position(|it| it == b"\r\n\r\n") {
            return Some(String::from_utf8_lossy(&request[..end]).into_owned());
        }
        match client.read(&mut request[length..]) {
            Ok(count @ 1..) => length += count,
            _ => return None,
        }
    }
}

struct Request<'a> {
    method: &'a str,
    path: &'a str,
    /// The value of the header `Authorization`, or nothing.
    authorization: &'a str,
}

impl<'a> Request<'a> {
    fn parse(head: &'a str) -> Option<Self> {
        let mut lines = head.lines();
        let mut words = lines.next()?.split(' ');
        let (method, target) = (words.next()?, words.next()?);
        let mut headers = lines.filter_map(|line| line.split_once(':'));
        let authorization = headers.find(|(name, _)| name.eq_ignore_ascii_case("authorization"));
        Some(Self {
            method,
            path: target.split('?').next()?,
            authorization: authorization.map_or("", |(_, value)| value.trim()),
        })
    }

    /// Returns whether the request has the password, for any user or as a token.
    fn has_password(&self, password: &str) -> bool {
        let Some((scheme, value)) = self.authorization.split_once(' ') else { return false };
        let value = value.trim_start();
        if scheme.eq_ignore_ascii_case("bearer") {
            return is_equal(password.as_bytes(), value.as_bytes());
        }
        let login = BASE64_STANDARD.decode(value).unwrap_or_default();
        let colon = login.iter().position(|byte| *byte == b':');
        scheme.eq_ignore_ascii_case("basic")
            && colon.is_some_and(|colon| is_equal(password.as_bytes(), &login[colon + 1..]))
    }
}

impl Pages {
    fn find(&self, request: &Request<'_>, is_encrypted: bool) -> Page {
        let is_health = match (request.method, request.path) {
            ("GET" | "HEAD", "/health") => true,
            ("GET" | "HEAD", "/metrics") => false,
            _ => return ("404 Not Found", "there are only GET /metrics and GET /health\n".into()),
        };
        // Many load balancers can't send a password, and don't know the certificates. So `/health` needs neither. It shows no
        // figures, names or addresses, only what everybody notices who tries to use the server. All who ask at the same
        // time share one read, so they can't keep the server busy.
        if let Some(password) = self.password.as_ref().filter(|_| !is_health) {
            if !is_encrypted {
                return ("400 Bad Request", "this page needs HTTPS\n".into());
            }
            if !request.has_password(password) {
                return ("401 Unauthorized", "this page needs the password for clients\n".into());
            }
        }
        let figures = self.figures.lock().clone();
        let text = match figures {
            None => Err("this server has stopped"),
            Some(figures) if figures.is_empty() => {
                Err("this server has a new folder, and waits until it has heard from all others")
            }
            Some(_) if is_health => {
                (self.health)().map(|()| "this server can serve clients\n".into())
            }
            Some(figures) => Ok(figures.into()),
        };
        match text {
            Ok(text) => ("200 OK", text),
            Err(why) => ("503 Service Unavailable", format!("{why}\n").into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitoring::pages::Published;
    use std::io::Cursor;
    use std::sync::Arc;

    struct Client {
        input: Cursor<String>,
        output: Vec<u8>,
    }

    impl Read for Client {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            let length = buffer.len().min(7); // it arrives in pieces
            self.input.read(&mut buffer[..length])
        }
    }

    impl Write for Client {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.output.write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn pages(figures: &str, password: Option<&str>) -> Pages {
        let published = Published::default();
        published.set(figures.into());
        let password = password.map(String::from);
        Pages { figures: published, health: Arc::new(|| Ok(())), certificates: None, password }
    }

    /// Returns the status, and the text after the headers.
    fn ask(pages: &Pages, request: &str, is_encrypted: bool) -> (u16, String) {
        let input = Cursor::new(request.replace('\n', "\r\n"));
        let mut client = Client { input, output: Vec::new() };
        answer(&mut client, pages, is_encrypted).unwrap();
        let answer = String::from_utf8(client.output).unwrap();
        let (head, text) = answer.split_once("\r\n\r\n").unwrap();
        assert_eq!(head.contains("WWW-Authenticate: Basic"), head.contains(" 401 "), "{head}");
        (head[9..12].parse().unwrap(), text.into())
    }

    #[test]
    fn requests_of_monitoring_have_several_forms() {
        let mut pages = pages("figures", None);
        for (request, expected) in [
            ("GET /metrics HTTP/1.1\nHost: localhost\n\n", (200, "figures")),
            ("GET /metrics?name[]=a HTTP/1.1\n\n", (200, "figures")),
            ("HEAD /metrics HTTP/1.1\n\n", (200, "")),
            ("GET /health HTTP/1.0\n\n", (200, "this server can serve clients\n")),
            ("HEAD /health HTTP/1.0\n\nbody", (200, "")),
            ("POST /health HTTP/1.1\n\n", (404, "there are only GET /metrics and GET /health\n")),
            ("GET / HTTP/1.1\n\n", (404, "there are only GET /metrics and GET /health\n")),
            ("GET /metrics HTTP/1.1\n", (400, "this is not a complete HTTP request\n")),
            ("\n\n", (400, "this is not a complete HTTP request\n")),
        ] {
            assert_eq!(ask(&pages, request, false), (expected.0, expected.1.into()), "{request}");
        }
        let long = format!("GET /metrics HTTP/1.1\nA: {}\n\n", "x".repeat(MAX_REQUEST));
        assert_eq!(ask(&pages, &long, false).0, 400);
        pages.health = Arc::new(|| Err("why"));
        assert_eq!(ask(&pages, "GET /health HTTP/1.1\n\n", false), (503, "why\n".into()));
        pages.figures.set(String::new());
        for path in ["health", "metrics"] {
            let (status, why) = ask(&pages, &format!("GET /{path} HTTP/1.1\n\n"), false);
            assert!(status == 503 && why.contains("has a new folder"), "{why}");
        }
    }

    #[test]
    fn other_machines_need_the_password_for_the_figures() {
        let pages = pages("figures", Some("open: sesame"));
        let encode = |login: &str| BASE64_STANDARD.encode(login);
        for (login, status) in [
            (format!("Authorization: Basic {}", encode("default:open: sesame")), 200),
            (format!("authorization: basic {}", encode(":open: sesame")), 200),
            ("Authorization: Bearer open: sesame".into(), 200),
            (format!("Authorization: Basic {}", encode("default:open")), 401),
            (format!("Authorization: Basic {}", encode("open: sesame")), 401),
            (format!("Authorization: {}", encode("default:open: sesame")), 401),
            ("Authorization: Basic open: sesame".into(), 401),
            ("Authorization: Bearer".into(), 401),
            ("Authorization: Bearer ".into(), 401),
            ("Accept: */*".into(), 401),
        ] {
            for method in ["GET", "HEAD"] {
                let request = format!("{method} /metrics HTTP/1.1\nHost: db1\n{login}\n\n");
                assert_eq!(ask(&pages, &request, true).0, status, "{request}");
                assert_eq!(ask(&pages, &request, false).0, 400, "without HTTPS");
            }
        }
        assert_eq!(ask(&pages, "GET /health HTTP/1.1\n\n", true).0, 200);
        assert_eq!(ask(&pages, "GET /health HTTP/1.1\n\n", false).0, 200);
    }
}
