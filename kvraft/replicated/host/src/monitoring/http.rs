//! One HTTP request of monitoring, and its answer. The rules are those of RFC 9110 and 9112, except
//! that a request may lack the header `Host`: the health checks of load balancers often do.

use super::pages::Pages;
use crate::password::PasswordCheck;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use std::borrow::Cow;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::time::SystemTime;

/// The maximum size of a request, with its headers.
const MAX_REQUEST: usize = 8 << 10;

/// The other methods of HTTP, which no page allows.
const OTHER_METHODS: [&str; 7] = ["CONNECT", "DELETE", "OPTIONS", "PATCH", "POST", "PUT", "TRACE"];

/// The status and the text of an answer.
type Page = (&'static str, Cow<'static, str>);

/// Reads a request, and answers it. `is_encrypted` tells whether the client uses HTTPS.
pub(super) fn answer(
    client: &mut (impl Read + Write),
    pages: &Pages,
    is_encrypted: bool,
) -> io::Result<()> {
    let mut head = String::new();
    let request = read_head(client, &mut head).and_then(|()| Request::parse(&head));
    let (status, text) =
        request.map_or_else(|refusal| refusal, |request| pages.find(&request, is_encrypted));
    let more = match &status[..3] {
        "401" => "WWW-Authenticate: Basic realm=\"kvraft\"\r\n",
        "405" => "Allow: GET, HEAD\r\n",
        _ => "",
    };
    let (date, length) = (httpdate::fmt_http_date(SystemTime::now()), text.len());
    let body = if head.starts_with("HEAD ") { "" } else { &*text };
    let answer = format!(
        "HTTP/1.1 {status}\r\nDate: {date}\r\nContent-Type: text/plain; version=0.0.4\r\n\
         Content-Length: {length}\r\nCache-Control: no-store\r\n{more}Connection: close\r\n\r\n{body}"
    );
    client.write_all(answer.as_bytes())?;
    client.flush()
}

fn bad_request(why: &'static str) -> Page {
    ("400 Bad Request", why.into())
}

/// Reads a request into `head`, with the empty line after its headers. Skips empty lines before
/// it. A line may end without a carriage return.
fn read_head(client: &mut impl Read, head: &mut String) -> Result<(), Page> {
    let mut client = BufReader::new(client).take(MAX_REQUEST as u64);
    loop {
        let mut line = Vec::new();
        // After an error, the line has no end.
        let _ = client.read_until(b'\n', &mut line);
        match &line[..] {
            b"\n" | b"\r\n" if head.is_empty() => {}
            b"\n" | b"\r\n" => {
                head.push('\n');
                return Ok(());
            }
            _ => *head += &String::from_utf8_lossy(&line),
        }
        if !line.ends_with(b"\n") {
            let status = match client.limit() {
                0 if head.contains('\n') => "431 Request Header Fields Too Large",
                0 if head.contains(' ') => "414 URI Too Long",
                _ => return Err(bad_request("this is not a complete HTTP request\n")),
            };
            return Err((status, format!("a request can have {MAX_REQUEST} bytes\n").into()));
        }
    }
}

struct Request<'a> {
    method: &'a str,
    path: &'a str,
    /// The value of the header `Authorization`, or nothing.
    authorization: &'a str,
}

/// Returns the path of a request's target. Proxies send the whole URL.
fn path_of(target: &str) -> &str {
    let target = target.split_once('?').map_or(target, |(target, _)| target);
    let is_http = |scheme: &str| ["http", "https"].iter().any(|it| scheme.eq_ignore_ascii_case(it));
    match target.split_once("://") {
        Some((scheme, rest)) if is_http(scheme) => rest.find('/').map_or("/", |at| &rest[at..]),
        _ => target,
    }
}

/// Returns the name and the value of each header, or `None` if a header is invalid.
fn parse_headers(text: &str) -> Option<Vec<(&str, &str)>> {
    let mut header_buffer = vec![httparse::EMPTY_HEADER; text.lines().count()];
    let parsed = httparse::parse_headers(text.as_bytes(), &mut header_buffer).ok()?;
    let httparse::Status::Complete((_, headers)) = parsed else { return None };
    headers.iter().map(|it| Some((it.name, str::from_utf8(it.value).ok()?.trim()))).collect()
}

impl<'a> Request<'a> {
    fn parse(head: &'a str) -> Result<Self, Page> {
        // `httparse` has one error for HTTP/1.2, HTTP/2.0 and a malformed version. Each needs
        // another answer, so it gets only the headers.
        let (first_line, headers) = head.split_once('\n').unwrap_or_default();
        let words: Vec<_> = first_line.split_ascii_whitespace().collect();
        let no_request = || bad_request("the first line must be like GET /health HTTP/1.1\n");
        let [method, target, version] = words[..] else { return Err(no_request()) };
        match version.strip_prefix("HTTP/").map(str::as_bytes) {
            Some([b'1', b'.', b'0'..=b'9']) => {}
            Some([b'0'..=b'9', b'.', b'0'..=b'9']) => {
                return Err(("505 HTTP Version Not Supported", "use HTTP/1.1\n".into()));
            }
            _ => return Err(no_request()),
        }
        let headers = parse_headers(headers)
            .ok_or_else(|| bad_request("a header is not like Name: value\n"))?;
        let all = |name: &'static str| {
            headers.iter().filter(move |it| it.0.eq_ignore_ascii_case(name)).map(|it| it.1)
        };
        if all("host").count() > 1 || all("host").any(|it| it.contains([' ', '/', '@'])) {
            return Err(bad_request("the header Host must name one host\n"));
        }
        let list = |name| all(name).flat_map(|value| value.split(',')).map(str::trim);
        let first = list("content-length").next();
        let is_length = |it: &str| {
            Some(it) == first && it.bytes().all(|it| it.is_ascii_digit()) && !it.is_empty()
        };
        let has_end = match list("transfer-encoding").next_back() {
            Some(coding) => coding.eq_ignore_ascii_case("chunked"),
            None => list("content-length").all(is_length),
        };
        if !has_end {
            return Err(bad_request("the headers don't say where the body ends\n"));
        }
        let authorization = all("authorization").next().unwrap_or_default();
        Ok(Self { method, path: path_of(target), authorization })
    }

    /// Returns whether the request has the password, for any user or as a token.
    fn has_password(&self, is_password: &PasswordCheck) -> bool {
        let Some((scheme, value)) = self.authorization.split_once(' ') else { return false };
        let value = value.trim_start();
        if scheme.eq_ignore_ascii_case("bearer") {
            return is_password(value.as_bytes());
        }
        let login = BASE64_STANDARD.decode(value).unwrap_or_default();
        let colon = login.iter().position(|byte| *byte == b':');
        scheme.eq_ignore_ascii_case("basic")
            && colon.is_some_and(|colon| is_password(&login[colon + 1..]))
    }
}

impl Pages {
    fn find(&self, request: &Request<'_>, is_encrypted: bool) -> Page {
        let refusal = |status| (status, "there are only GET /metrics and GET /health\n".into());
        let is_health = match (request.method, request.path) {
            ("GET" | "HEAD", "/health") => true,
            ("GET" | "HEAD", "/metrics") => false,
            (method, _)
                if !matches!(method, "GET" | "HEAD") && !OTHER_METHODS.contains(&method) =>
            {
                return refusal("501 Not Implemented");
            }
            (_, "/health" | "/metrics") => return refusal("405 Method Not Allowed"),
            _ => return refusal("404 Not Found"),
        };
        // Many load balancers can't send a password, and don't know the certificates. So `/health`
        // needs neither. It shows no figures, names or addresses, only what everybody notices who
        // tries to use the server. All who ask at the same time share one read, so they can't keep
        // the server busy.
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
                Err("this server has a new directory, and waits until it has heard from all others")
            }
            Some(_) if is_health => (self.health)().map(|text| format!("{text}\n").into()),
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
        let password = password.map(|it| crate::password::only(it.into()));
        Pages {
            figures: published,
            health: Arc::new(|| Ok(crate::health::SERVES)),
            certificates: None,
            password,
        }
    }

    /// Returns the status, and the text after the headers.
    fn ask(pages: &Pages, request: &str, is_encrypted: bool) -> (u16, String) {
        ask_exactly(pages, &request.replace('\n', "\r\n"), is_encrypted)
    }

    fn ask_exactly(pages: &Pages, request: &str, is_encrypted: bool) -> (u16, String) {
        let mut client = Client { input: Cursor::new(request.into()), output: Vec::new() };
        answer(&mut client, pages, is_encrypted).unwrap();
        let answer = String::from_utf8(client.output).unwrap();
        let (head, text) = answer.split_once("\r\n\r\n").unwrap();
        assert_eq!(head.contains("WWW-Authenticate: Basic"), head.contains(" 401 "), "{head}");
        assert_eq!(head.contains("\r\nAllow: GET, HEAD\r\n"), head.contains(" 405 "), "{head}");
        assert!(head.contains("\r\nDate: ") && head.contains(" GMT\r\n"), "{head}");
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
            ("POST /health HTTP/1.1\n\n", (405, "there are only GET /metrics and GET /health\n")),
            ("GET / HTTP/1.1\n\n", (404, "there are only GET /metrics and GET /health\n")),
            ("GET /metrics HTTP/1.1\n", (400, "this is not a complete HTTP request\n")),
            ("\n\n", (400, "this is not a complete HTTP request\n")),
        ] {
            assert_eq!(ask(&pages, request, false), (expected.0, expected.1.into()), "{request}");
        }
        let long = format!("GET /metrics HTTP/1.1\nA: {}\n\n", "x".repeat(MAX_REQUEST));
        assert_eq!(ask(&pages, &long, false).0, 431);
        pages.health = Arc::new(|| Err("why"));
        assert_eq!(ask(&pages, "GET /health HTTP/1.1\n\n", false), (503, "why\n".into()));
        pages.figures.set(String::new());
        for path in ["health", "metrics"] {
            let (status, why) = ask(&pages, &format!("GET /{path} HTTP/1.1\n\n"), false);
            assert!(status == 503 && why.contains("has a new directory"), "{why}");
        }
    }

    #[test]
    fn requests_are_read_as_the_standard_says() {
        let pages = pages("figures", None);
        let status = |request: &str| ask_exactly(&pages, request, false).0;
        for (line, expected) in [
            ("GET http://db1:9001/health HTTP/1.1", 200),
            ("GET HTTPS://[::1]/metrics?a=/b HTTP/1.1", 200),
            ("GET http://db1?/health HTTP/1.1", 404),
            ("GET /a?b=http://db1/health HTTP/1.1", 404),
            ("GET ftp://db1/health HTTP/1.1", 404),
            ("\r\n\nGET /health HTTP/1.1", 200),
            ("OPTIONS /metrics HTTP/1.1", 405),
            ("POST /other HTTP/1.1", 404),
            ("get /health HTTP/1.1", 501),
            ("GET /health HTTP/1.2", 200),
            ("GET /health HTTP/2.0", 505),
            ("GET /health HTTP/1", 400),
            ("GET /health", 400),
            ("GET /health more HTTP/1.1", 400),
            (&format!("GET /{} HTTP/1.1", "x".repeat(MAX_REQUEST)), 414),
        ] {
            for end in ["\r\nHost: db1\r\n\r\n", "\nHost: db1\n\n", "\n\r\n"] {
                assert_eq!(status(&format!("{line}{end}")), expected, "{line:.50}{end:?}");
            }
        }
        for (headers, expected) in [
            ("Host:\r\nAccept:\t*/* ", 200),
            ("Content-Length: 0, 0", 200),
            ("Transfer-Encoding: gzip, Chunked", 200),
            ("Host: a\r\nhost: b", 400),
            ("Host: a b", 400),
            ("Host : a", 400),
            ("A: b\r\n c: d", 400),
            ("A: b\rc", 400),
            ("A: b\x01c", 400),
            ("no colon", 400),
            ("Content-Length: -1", 400),
            ("Content-Length: 1\r\nContent-Length: 2", 400),
            ("Transfer-Encoding: gzip", 400),
        ] {
            let request = format!("GET /health HTTP/1.1\r\n{headers}\r\n\r\n");
            assert_eq!(status(&request), expected, "{headers}");
        }
        assert_eq!(ask(&pages, "HEAD /health HTTP/2.0\n\n", false), (505, String::new()));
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
