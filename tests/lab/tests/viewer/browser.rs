//! A headless Chromium, controlled through the `DevTools` protocol: JSON over a pipe, without a crate.
//!
//! With `--remote-debugging-pipe`, Chromium reads messages from file descriptor 3 and writes them to 4.
//! Each message ends with a zero byte. A shell connects the two descriptors to the child's standard input and output.

use serde_json::{Value, json};
use std::env;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

/// How long to wait for a message from the browser. This is long because the machine may be busy.
const TIMEOUT: Duration = Duration::from_secs(90);

/// The names of the browser's program, in the order in which they are tried.
const NAMES: [&str; 4] = ["chromium", "chromium-browser", "google-chrome", "chrome"];

const SWITCHES: [&str; 10] = [
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--remote-debugging-pipe",
    "--window-size=1280,800",
];

/// A page in its own browser.
pub struct Page {
    browser: Child,
    to: ChildStdin,
    from: Receiver<Value>,
    /// The id of the latest request to the browser.
    last_id: u64,
    session: Option<String>,
    /// Exceptions, errors and warnings of the page.
    errors: Vec<String>,
    loaded: bool,
    /// The browser's data. It must outlive the browser.
    _profile: tempfile::TempDir,
}

/// Returns the path in `LAB_CHROMIUM`, or the first browser on the `PATH`.
fn program() -> PathBuf {
    if let Some(named) = env::var_os("LAB_CHROMIUM") {
        return named.into();
    }
    let path = env::var_os("PATH").unwrap_or_default();
    let mut files = env::split_paths(&path).flat_map(|folder| NAMES.map(|name| folder.join(name)));
    files.find(|file| file.is_file()).unwrap_or_else(|| {
        panic!(
            "these tests need Chromium, but none of {NAMES:?} is on the PATH: \
             install it, or set LAB_CHROMIUM=/path/to/chromium"
        )
    })
}

impl Page {
    /// Opens a file with a fragment such as `#event=1`, and waits until it is loaded.
    pub fn open(file: &Path, fragment: &str) -> Self {
        Self::open_url(&format!("file://{}{fragment}", file.display()))
    }

    /// Opens an address, and waits until its page is loaded.
    pub fn open_url(url: &str) -> Self {
        let profile = tempfile::tempdir().expect("can create a temporary folder");
        let program = program();
        let mut browser = Command::new("sh")
            .args(["-c", r#"exec "$0" "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1"#])
            .arg(&program)
            .args(SWITCHES)
            .arg(format!("--user-data-dir={}", profile.path().display()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap_or_else(|error| panic!("{} can't be started: {error}", program.display()));
        let to = browser.stdin.take().expect("piped");
        let out = BufReader::new(browser.stdout.take().expect("piped"));
        let (sender, from) = channel();
        #[allow(clippy::disallowed_methods, reason = "reading with a timeout needs a thread")]
        thread::spawn(move || {
            for message in out.split(0).map_while(Result::ok) {
                let message = serde_json::from_slice(&message).expect("Chromium sends JSON");
                if sender.send(message).is_err() {
                    return;
                }
            }
        });
        let (errors, loaded) = (Vec::new(), false);
        let mut page = Self {
            browser,
            to,
            from,
            last_id: 0,
            session: None,
            errors,
            loaded,
            _profile: profile,
        };
        let target = page.call("Target.createTarget", &json!({ "url": "about:blank" }));
        let target = json!({ "targetId": target["targetId"], "flatten": true });
        let session = page.call("Target.attachToTarget", &target);
        page.session = session["sessionId"].as_str().map(str::to_string);
        for domain in ["Page", "Runtime", "Log"] {
            page.call(&format!("{domain}.enable"), &json!({}));
        }
        page.resize(1280, 800);
        page.load("Page.navigate", &json!({ "url": url }));
        page
    }

    /// Calls a method such as `Page.reload`, and waits until the new page is loaded.
    pub fn load(&mut self, method: &str, parameters: &Value) {
        self.loaded = false;
        self.call(method, parameters);
        while !self.loaded {
            self.receive();
        }
        self.settle();
    }

    /// Replaces the page by one with this HTML. That is cheaper than starting another browser.
    pub fn show(&mut self, html: &str) {
        let file = tempfile::Builder::new().suffix(".html").tempfile().expect("can create a file");
        fs::write(&file, html).expect("can write the page");
        self.load("Page.navigate", &json!({ "url": format!("file://{}", file.path().display()) }));
    }

    /// Sets the size of the window, in pixels.
    pub fn resize(&mut self, width: u32, height: u32) {
        let size =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.call("Emulation.setDeviceMetricsOverride", &size);
    }

    /// Calls a method of the protocol, and returns its result.
    pub fn call(&mut self, method: &str, parameters: &Value) -> Value {
        self.last_id += 1;
        let mut message = json!({ "id": self.last_id, "method": method, "params": parameters });
        if let Some(session) = &self.session {
            message["sessionId"] = json!(session);
        }
        self.to.write_all(format!("{message}\0").as_bytes()).expect("the browser runs");
        self.to.flush().expect("the browser runs");
        loop {
            let message = self.receive();
            if message["id"] == self.last_id {
                assert!(message["error"].is_null(), "{method}: {}", message["error"]);
                return message["result"].clone();
            }
        }
    }

    /// Waits for the next message, and collects errors.
    fn receive(&mut self) -> Value {
        let message = self.from.recv_timeout(TIMEOUT).unwrap_or_else(|_| {
            panic!(
                "no message from {} in {TIMEOUT:?}: check that it starts with --headless",
                program().display()
            )
        });
        let params = &message["params"];
        match message["method"].as_str() {
            Some("Page.loadEventFired") => self.loaded = true,
            Some("Runtime.exceptionThrown") => {
                self.errors.push(params["exceptionDetails"].to_string());
            }
            Some("Runtime.consoleAPICalled")
                if params["type"] == "error" || params["type"] == "warning" =>
            {
                self.errors.push(params["args"].to_string());
            }
            Some("Log.entryAdded") if params["entry"]["level"] == "error" => {
                self.errors.push(params["entry"].to_string());
            }
            _ => {}
        }
        message
    }

    /// Evaluates a JavaScript expression in the page.
    pub fn value(&mut self, expression: &str) -> Value {
        let parameters =
            json!({ "expression": expression, "returnByValue": true, "awaitPromise": true });
        let result = self.call("Runtime.evaluate", &parameters);
        let details = &result["exceptionDetails"];
        assert!(details.is_null(), "{expression}: {}", details["exception"]["description"]);
        result["result"]["value"].clone()
    }

    /// Evaluates a JavaScript expression whose value is a number.
    pub fn number(&mut self, expression: &str) -> f64 {
        let value = self.value(expression);
        value.as_f64().unwrap_or_else(|| panic!("{expression} is {value}, not a number"))
    }

    /// Evaluates a JavaScript expression whose value is a whole number.
    pub fn count(&mut self, expression: &str) -> u64 {
        let value = self.value(expression);
        value.as_u64().unwrap_or_else(|| panic!("{expression} is {value}, not a whole number"))
    }

    /// Evaluates a JavaScript expression whose value is a text.
    pub fn text(&mut self, expression: &str) -> String {
        let value = self.value(expression);
        value.as_str().unwrap_or_else(|| panic!("{expression} is {value}, not a text")).to_string()
    }

    /// Waits until the page is drawn again.
    pub fn settle(&mut self) {
        self.value(
            "new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))",
        );
    }

    /// Presses a key, named as in `KeyboardEvent.key`.
    pub fn key(&mut self, key: &str) {
        let mut event = json!({ "type": "keyDown", "key": key });
        if key.chars().count() == 1 {
            event["text"] = json!(key);
        }
        self.call("Input.dispatchKeyEvent", &event);
        self.call("Input.dispatchKeyEvent", &json!({ "type": "keyUp", "key": key }));
        self.settle();
    }

    /// Types a text.
    pub fn keys(&mut self, text: &str) {
        for key in text.chars() {
            self.key(&key.to_string());
        }
    }

    /// Sends a mouse event.
    pub fn mouse(&mut self, kind: &str, x: f64, y: f64, more: &Value) {
        let mut event = json!({ "type": kind, "x": x, "y": y, "button": "none" });
        for (name, value) in more.as_object().into_iter().flatten() {
            event[name] = value.clone();
        }
        self.call("Input.dispatchMouseEvent", &event);
        self.settle();
    }

    /// Drags the mouse from one point to another.
    pub fn drag(&mut self, from: (f64, f64), to: (f64, f64)) {
        let pressed = json!({ "button": "left", "buttons": 1, "clickCount": 1 });
        let released = json!({ "button": "left", "buttons": 0, "clickCount": 1 });
        self.mouse("mouseMoved", from.0, from.1, &json!({}));
        self.mouse("mousePressed", from.0, from.1, &pressed);
        if from != to {
            let middle = (f64::midpoint(from.0, to.0), f64::midpoint(from.1, to.1));
            for (x, y) in [middle, to] {
                self.mouse("mouseMoved", x, y, &json!({ "button": "left", "buttons": 1 }));
            }
        }
        self.mouse("mouseReleased", to.0, to.1, &released);
    }

    /// Clicks at a point.
    pub fn click_at(&mut self, x: f64, y: f64) {
        self.drag((x, y), (x, y));
    }

    /// Returns the centre of an element.
    pub fn middle(&mut self, selector: &str) -> (f64, f64) {
        let expression = format!(
            "(() => {{ const box = document.querySelector({}).getBoundingClientRect(); \
             return [box.left + box.width / 2, box.top + box.height / 2]; }})()",
            json!(selector)
        );
        let point = self.value(&expression);
        let at = |axis: usize| point[axis].as_f64().expect("a number");
        (at(0), at(1))
    }

    /// Clicks on an element.
    pub fn click(&mut self, selector: &str) {
        let (x, y) = self.middle(selector);
        self.click_at(x, y);
    }

    /// Checks that the page had no errors or warnings.
    pub fn assert_no_errors(&mut self) {
        self.settle();
        assert_eq!(self.errors, [""; 0]);
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        // Ask the browser to close, then kill it. It must be gone before its folder is deleted.
        let _ = self.to.write_all(b"{\"id\":0,\"method\":\"Browser.close\"}\0");
        let _ = self.to.flush();
        while self.from.recv_timeout(Duration::from_secs(5)).is_ok() {}
        let _ = self.browser.kill();
        let _ = self.browser.wait();
    }
}
