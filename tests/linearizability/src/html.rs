//! Draws a violation as a timeline for the browser.

use super::model::OperationOf;
use super::{Model, Violation};
use crate::PAGE_STYLE;
use std::collections::BTreeMap;
use std::fmt::Write;

/// The number of operations drawn before the one that fits into no order. More would make the page
/// slow.
const BEFORE: usize = 1_500;
/// The number of operations drawn after the one that fits into no order.
const AFTER: usize = 300;

const STYLE: &str = include_str!("html/timeline.css");
const SCRIPT: &str = include_str!("html/timeline.js");

/// Draws a violation as a timeline, in a page for the browser.
///
/// Each client has a lane, and the operations that conflict are marked. There is one column for
/// each time at which an operation was called or returned, so widths don't show durations. The page
/// draws only operations on the part with the violation, such as one key, and if there are many,
/// only those near the violation. The page is a single file and loads no other files.
///
/// ```
/// use linearizability::{Kv, KvOp, Operation, Verdict, check_kv, html};
/// let history = [Operation::completed(1, KvOp::get("k"), 1, 2, "<b>".to_string())];
/// let Verdict::NotLinearizable(violation) = check_kv(&history, 1_000).verdict else { panic!() };
/// let page = html(&Kv, &history, &violation);
/// assert!(page.starts_with("<!doctype html>"));
/// assert!(page.contains("get -&gt; &quot;&lt;b&gt;&quot;"));
/// ```
///
/// # Panics
/// If `violation` is from another history.
pub fn html<M: Model>(model: &M, history: &[OperationOf<M>], violation: &Violation) -> String {
    let page = Page::new(model, history, violation);
    let title = if violation.part.is_empty() {
        "Not linearizable".to_string()
    } else {
        format!("Not linearizable: {}", super::kv::short(&violation.part))
    };
    let mut out = format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <title>{title}</title>\n\
         <style>\n{PAGE_STYLE}{STYLE}</style>\n</head>\n<body>\n<h1>{title} <small>({reason})</small></h1>\n\
         <p class=\"explanation\">{why}</p>\n",
        title = escape(&title),
        reason = violation.reason,
        // Keeps the browser from breaking a line within an arrow.
        why = escape(&violation.explanation).replace("-&gt;", "<span class=\"arrow\">-&gt;</span>"),
    );
    page.list(&mut out);
    page.notes(&mut out);
    out += CONTROLS;
    page.plot(&mut out);
    let _ = write!(
        out,
        "<div id=\"tip\" hidden></div>\n<script>\n{SCRIPT}</script>\n</body>\n</html>\n"
    );
    out
}

const CONTROLS: &str = "<div class=\"bar\">\
<span><button id=\"out\" title=\"zoom out\">−</button> \
<button id=\"in\" title=\"zoom in\">+</button> <button id=\"all\">fit</button></span>\
<span class=\"key\"><i class=\"r\"></i>read</span>\
<span class=\"key\"><i class=\"w\"></i>write</span>\
<span class=\"key\"><i class=\"o\"></i>never returned</span>\
<span class=\"key\"><i class=\"x\"></i>fits into no order</span>\
<span class=\"key\"><i class=\"y\"></i>conflicts with it</span></div>\n";

/// When each row of a client ends, and its operations with their rows. Operations that overlap are in different rows.
type Lane = (Vec<Option<u64>>, Vec<(usize, usize)>);

struct Page<'a, M: Model> {
    model: &'a M,
    history: &'a [OperationOf<M>],
    violation: &'a Violation,
    /// The operations to draw, in the order of their calls.
    drawn: Vec<usize>,
    /// The number of operations on the part with the violation, drawn or not.
    all: usize,
    /// The times of all calls and returns that are drawn.
    columns: Vec<u64>,
    /// The position of each operation in the valid order, counted from 1.
    ranks: BTreeMap<usize, usize>,
}

impl<'a, M: Model> Page<'a, M> {
    fn new(model: &'a M, history: &'a [OperationOf<M>], violation: &'a Violation) -> Self {
        let mut members: Vec<usize> = (0..history.len())
            .filter(|place| model.part(&history[*place].op) == violation.part)
            .collect();
        members.sort_by_key(|place| history[*place].call);
        let is_bad = |place: &usize| *place == violation.operation;
        let at = members.iter().position(is_bad).expect("the violation is from this history");
        let window = at.saturating_sub(BEFORE)..members.len().min(at + AFTER);
        let drawn: Vec<usize> = (0..)
            .zip(&members)
            .filter(|(at, place)| window.contains(at) || violation.witnesses.contains(place))
            .map(|(_, place)| *place)
            .collect();
        let ticks = |place: &usize| {
            let operation = &history[*place];
            [Some(operation.call), operation.returned()].into_iter().flatten()
        };
        let mut columns: Vec<u64> = drawn.iter().flat_map(ticks).collect();
        columns.sort_unstable();
        columns.dedup();
        let ranks = (1..).zip(&violation.order).map(|(rank, place)| (*place, rank)).collect();
        Self { model, history, violation, drawn, all: members.len(), columns, ranks }
    }

    /// Describes an operation and escapes the text.
    fn what(&self, place: usize) -> String {
        let operation = &self.history[place];
        escape(&self.model.describe(&operation.op, operation.ret()))
    }

    /// Returns the escaped name of an operation's client.
    fn client(&self, place: usize) -> String {
        let name = self.violation.clients.get(place);
        // The history may have grown since it was checked.
        name.map_or_else(|| self.history[place].client.to_string(), |name| escape(name))
    }

    /// Writes the list of the operations that conflict.
    fn list(&self, out: &mut String) {
        *out += "<ol>\n";
        let named = std::iter::once(&self.violation.operation).chain(&self.violation.witnesses);
        for (number, place) in named.enumerate() {
            let (class, badge) = badge(number);
            let it = &self.history[*place];
            let end = it.returned().map_or_else(|| "never".to_string(), |at| at.to_string());
            let _ = writeln!(
                out,
                "<li class=\"{class}\"><button data-to=\"op{place}\">\
                 <span class=\"badge\">{badge}</span>\
                 <code>client {} [{}..{end}] {}</code></button></li>",
                self.client(*place),
                it.call,
                self.what(*place),
            );
        }
        *out += "</ol>\n";
    }

    /// Writes an explanation of the timeline.
    fn notes(&self, out: &mut String) {
        let (order, left_out) = (self.violation.order.len(), self.all - self.drawn.len());
        *out += "<p class=\"note\">Each column is a time at which an operation was called or \
                 returned. The operation marked with ! must take effect within the shaded columns. ";
        let _ = match order {
            0 => write!(out, "No operation returned before it. "),
            _ => write!(
                out,
                "There is a valid order of {order} operations before it; point at an operation to \
                 see its number. Pale operations are not part of that order. "
            ),
        };
        if left_out > 0 {
            let _ = write!(out, "{left_out} of {} operations are not shown.", self.all);
        }
        *out += "</p>\n";
    }

    /// Returns the lane of each client, by the length of its name and its name: 9 precedes 10.
    fn lanes(&self) -> BTreeMap<(usize, String), Lane> {
        let mut lanes: BTreeMap<(usize, String), Lane> = BTreeMap::new();
        for place in &self.drawn {
            let it = &self.history[*place];
            let client = self.client(*place);
            let (rows, operations) = lanes.entry((client.len(), client)).or_default();
            let is_free = |end: &Option<u64>| end.is_some_and(|end| end <= it.call);
            let row = rows.iter().position(is_free).unwrap_or(rows.len());
            rows.resize(rows.len().max(row + 1), None);
            rows[row] = it.returned();
            operations.push((*place, row));
        }
        lanes
    }

    fn column(&self, tick: u64) -> usize {
        self.columns.partition_point(|column| *column < tick)
    }

    /// Returns the first and the last column of an operation. An operation that never returned ends
    /// in the page's last column. An operation that returned at the time of its call is half a
    /// column wide.
    fn span(&self, place: usize) -> (usize, String) {
        let it = &self.history[place];
        let from = self.column(it.call);
        let to = it.returned().map_or(self.columns.len(), |at| self.column(at));
        (from, if to > from { to.to_string() } else { format!("{from}.5") })
    }

    fn plot(&self, out: &mut String) {
        let columns = self.columns.len();
        let _ = write!(
            out,
            "<div id=\"view\">\n<div id=\"plot\" data-step=\"5\" data-columns=\"{columns}\" \
             style=\"--columns:{columns}\">\n<div class=\"ruler\"><span class=\"name\">time</span>"
        );
        for (number, tick) in self.columns.iter().enumerate().step_by(5) {
            let class = match number {
                number if number % 200 == 0 => "t200",
                number if number % 40 == 0 => "t40",
                number if number % 10 == 0 => "t10",
                _ => "t5",
            };
            let _ =
                write!(out, "<span class=\"tick {class}\" style=\"--a:{number}\">{tick}</span>");
        }
        *out += "</div>\n";
        let (from, to) = self.span(self.violation.operation);
        let _ = writeln!(out, "<div id=\"span\" style=\"--a:{from};--b:{to}\"></div>");
        for ((_, client), (rows, operations)) in self.lanes() {
            let _ = writeln!(
                out,
                "<div class=\"lane\" style=\"--rows:{}\">\
                 <span class=\"name\">client {client}</span>",
                rows.len()
            );
            for (place, row) in operations {
                self.operation(out, place, row);
            }
            *out += "</div>\n";
        }
        *out += "</div>\n</div>\n";
    }

    fn operation(&self, out: &mut String, place: usize, row: usize) {
        let it = &self.history[place];
        let (from, to) = self.span(place);
        let what = self.what(place);
        let mut class = "op".to_string();
        class += if self.model.is_read(&it.op, it.ret()) { " r" } else { "" };
        class += if it.end.is_none() { " open" } else { "" };
        class += if self.ranks.contains_key(&place) { "" } else { " later" };
        let named = std::iter::once(&self.violation.operation).chain(&self.violation.witnesses);
        let mark = named.enumerate().find(|(_, named)| **named == place).map(|(n, _)| badge(n));
        let mut text = what.clone();
        if let Some((mark, badge)) = mark {
            class = format!("{class} {mark}");
            text = format!("<span class=\"badge\">{badge}</span>{what}");
        }
        let mut tip = format!(
            "#{} client {}\n{what}\ncalled at {}, ",
            place + 1,
            self.client(place),
            it.call
        );
        let _ = match it.returned() {
            Some(at) => write!(tip, "returned at {at}"),
            None => write!(tip, "never returned"),
        };
        if let Some(rank) = self.ranks.get(&place) {
            let _ = write!(tip, "\nnumber {rank} in the valid order");
        }
        let _ = writeln!(
            out,
            "<div id=\"op{place}\" class=\"{class}\" style=\"--a:{from};--b:{to};--row:{row}\" \
             data-tip=\"{tip}\">{text}</div>"
        );
    }
}

/// Returns the CSS class and the badge of the operation that doesn't fit (0) or of a witness.
fn badge(number: usize) -> (&'static str, String) {
    match number {
        0 => ("bad", "!".to_string()),
        number => ("why", number.to_string()),
    }
}

/// Escapes text for HTML.
pub fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out += "&amp;",
            '<' => out += "&lt;",
            '>' => out += "&gt;",
            '"' => out += "&quot;",
            '\'' => out += "&#39;",
            c => out.push(c),
        }
    }
    out
}
