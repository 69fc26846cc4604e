//! A whole run as text.

use crate::action::Action;
use crate::rules::Rule;
use crate::situations::{GROUPS, Kind, SHARDS, SITUATIONS, Situation};
use std::collections::BTreeSet;
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// The end of the longest run, in simulated milliseconds.
pub(crate) const END_MS: u64 = 120_000;

/// The largest number of actions in a plan.
pub(crate) const MAX_ACTIONS: usize = 1_000;

pub(crate) const SERVERS: RangeInclusive<usize> = 3..=7;

/// All that determines a run. Its text has a setting or an action on each line, and times are in milliseconds.
///
/// In a link, `&` ends a line, and `=` or `:` stands for a space.
///
/// | line | meaning |
/// |---|---|
/// | `situation figure-8` | chooses the cluster and its *story*, a prepared list of actions |
/// | `story off` | leaves the story out. The default situation, `election`, has none |
/// | `seed 7`, `servers 3` | `servers` can be 3 to 7, and applies only to `election` |
/// | `break old-terms` | breaks a rule. `docs/learn/PLAYGROUND.md` lists rules and situations |
/// | `until 2000` | ends the run. The default is a second after the last action |
/// | `500 crash n0` | also `restart`, `pause`, `resume`, and `timeout` for the election timer |
/// | `500 cut n0 n1` | `drop` cuts one direction, `mend` mends both, `500 heal` mends all links |
/// | `500 put A x 1`, `500 get B x` | client A writes, or B reads. Add `n0` to ask only n0 |
/// | `500 cancel A` | the client gives up its operation, as it does when it gets a new one |
/// | `500 join`, `500 move 0 2` | in `shard`, both groups join, or shard 0 moves to group 2 |
///
/// Keys and values have at most 12 letters, digits, `-` and `_`.
///
/// ```
/// let plan: playground::Plan = "
///     servers 3
///     900 crash n0
///     until 2000
/// ".parse().unwrap();
/// assert_eq!(plan.link(), "situation=election&seed=1&servers=3&900:crash:n0&until=2000");
/// assert_eq!(plan.link().parse(), Ok(plan));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    pub(crate) situation: &'static Situation,
    pub(crate) seed: u64,
    pub(crate) servers: usize,
    pub(crate) broken: BTreeSet<Rule>,
    pub(crate) has_story: bool,
    /// The actions besides the story's, in the order of their times.
    pub(crate) actions: Vec<(u64, Action)>,
    pub(crate) until: u64,
}

impl Default for Plan {
    fn default() -> Self {
        let (situation, broken, actions) = (&SITUATIONS[0], BTreeSet::new(), Vec::new());
        Self {
            situation,
            seed: 1,
            servers: situation.servers,
            broken,
            has_story: true,
            actions,
            until: 0,
        }
    }
}

impl Plan {
    /// Returns the part of the page's address after the `#`.
    pub fn link(&self) -> String {
        let text = self.to_string();
        let lines =
            text.lines().map(|line| line.replace(' ', if is_action(line) { ":" } else { "=" }));
        lines.collect::<Vec<_>>().join("&")
    }

    /// Returns the command that replays the run in a clone of the repository.
    pub fn command(&self) -> String {
        format!("cargo run --release -p playground -- '{}'", self.link())
    }

    /// Returns a test in Rust that makes the run. The story is written out, so that it can be changed.
    pub fn test(&self) -> String {
        let mut actions = self.all_actions();
        actions.retain(|(at, _)| *at <= self.until);
        let text = Self { has_story: false, actions, ..self.clone() }.to_string();
        let (name, text) =
            (self.situation.name.replace('-', "_"), text.trim_end().replace('\n', "\n        "));
        format!(
            "#[test]\nfn {name}() {{\n    let plan = \"\n        {text}\n    \";\n    \
             // To test your own Raft, put its type in place of `Reference`.\n    \
             playground::check::<playground::Reference>(&plan.parse().unwrap()).unwrap();\n}}\n"
        )
    }

    /// Returns the lines of the story: their times, their actions, and their comments.
    pub(crate) fn story(&self) -> impl Iterator<Item = (u64, Action, &'static str)> {
        let lines = self.situation.story.lines().filter(|line| self.has_story && !line.is_empty());
        lines.map(|line| {
            let (line, comment) = line.split_once("# ").unwrap_or((line, ""));
            let (at, action) = self.action(&words(line)).expect("stories are valid");
            (at, action, comment)
        })
    }

    /// Returns all actions in order. At the same time, the story's come first.
    pub(crate) fn all_actions(&self) -> Vec<(u64, Action)> {
        let story = self.story().map(|(at, action, _)| (at, action));
        let mut all: Vec<_> = story.chain(self.actions.iter().cloned()).collect();
        all.sort_by_key(|(at, _)| *at);
        all
    }

    /// Parses the words of a line with an action.
    pub(crate) fn action(&self, words: &[&str]) -> Result<(u64, Action), String> {
        let (at, action) = (time(words[0])?, Action::parse(&words[1..], self.servers)?);
        match (&action, self.situation.kind == Kind::Sharded) {
            (Action::Join | Action::Move { .. }, false) => {
                Err("only the situation `shard` has groups".into())
            }
            (Action::Ask { only: Some(_), .. }, true) => {
                Err("clients of groups choose their servers themselves".into())
            }
            (Action::Move { shard, group }, true)
                if *shard >= SHARDS || !GROUPS.contains(group) =>
            {
                Err(format!(
                    "the shards are 0 to {}, and the groups 1 to {}",
                    SHARDS - 1,
                    GROUPS.end()
                ))
            }
            _ => Ok((at, action)),
        }
    }

    fn set(&mut self, words: &[&str]) -> Result<(), String> {
        match *words {
            ["situation", name] => {
                self.situation =
                    find(name, "situations", SITUATIONS.iter().map(|it| (it.name, it)))?;
                self.servers = self.situation.servers;
            }
            ["seed", seed] => {
                self.seed = seed.parse().map_err(|_| "a seed is a whole number such as 7")?;
            }
            ["servers", servers] => {
                let is_valid = |it: &usize| {
                    *it == self.situation.servers
                        || (self.situation.story.is_empty() && SERVERS.contains(it))
                };
                self.servers = servers.parse().ok().filter(is_valid).ok_or_else(|| {
                    format!("the situation `election` can have {SERVERS:?} servers, and the others only their own number")
                })?;
            }
            ["break", name] => {
                self.broken.insert(find(
                    name,
                    "rules",
                    Rule::ALL.into_iter().map(|it| (it.name(), it)),
                )?);
            }
            // The page's address also says which text is beside the run.
            ["lesson" | "step", _] => {}
            ["story", "off"] => self.has_story = false,
            ["until", at] => self.until = time(at)?,
            _ => return Err(
                "expected `situation`, `seed`, `servers`, `break`, `story off`, `until`, or a time"
                    .into(),
            ),
        }
        Ok(())
    }
}

fn find<T>(
    name: &str,
    what: &str,
    all: impl Iterator<Item = (&'static str, T)> + Clone,
) -> Result<T, String> {
    let names = all.clone().map(|(name, _)| name).collect::<Vec<_>>().join(", ");
    let mut found = all.filter(|(it, _)| *it == name).map(|(_, it)| it);
    found.next().ok_or(format!("the {what} are {names}"))
}

fn time(word: &str) -> Result<u64, String> {
    let at = word.parse().ok().filter(|at| *at <= END_MS);
    at.ok_or(format!("a time is a number of milliseconds up to {END_MS}"))
}

fn is_action(line: &str) -> bool {
    line.starts_with(|it: char| it.is_ascii_digit())
}

pub(crate) fn words(line: &str) -> Vec<&str> {
    line.split(|it: char| it.is_whitespace() || it == '=' || it == ':')
        .filter(|it| !it.is_empty())
        .collect()
}

/// Parses a plan, a link, or a whole address. Without `until`, the run ends a second after its last action.
impl FromStr for Plan {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // In a link, `#` ends the address of the page. In a text of several lines, it begins a comment.
        let text = text.trim_matches(|it: char| it.is_whitespace() || it == '\u{feff}');
        let mut text =
            if text.contains('\n') { text } else { text.split_once('#').map_or(text, |it| it.1) }
                .to_string();
        // Programs for mail and chat escape these.
        for (escape, plain) in
            [("%3A", ":"), ("%3a", ":"), ("%3D", "="), ("%3d", "="), ("%26", "&"), ("&amp;", "&")]
        {
            text = text.replace(escape, plain);
        }
        let lines =
            text.lines().flat_map(|line| line.split('#').next().unwrap_or_default().split('&'));
        let mut lines: Vec<Vec<&str>> =
            lines.map(words).filter(|words| !words.is_empty()).collect();
        // What the other lines may say depends on the situation, and on the number of servers.
        lines.sort_by_key(|words| (words[0] != "situation", is_action(words[0])));
        let mut plan = Self::default();
        for words in &lines {
            let done = if is_action(words[0]) {
                plan.action(words).map(|it| plan.actions.push(it))
            } else {
                plan.set(words)
            };
            done.map_err(|why| {
                format!("`{:.60}`: {why}", words.join(" ").escape_debug().to_string())
            })?;
            // The test of a plan also has the actions of its story.
            if plan.actions.len() > MAX_ACTIONS + plan.situation.story.lines().count() {
                return Err(format!("a run has at most {MAX_ACTIONS} actions"));
            }
        }
        plan.actions.sort_by_key(|(at, _)| *at);
        if lines.iter().all(|words| words[0] != "until") {
            plan.until = END_MS.min(plan.all_actions().last().map_or(0, |(at, _)| *at) + 1_000);
        }
        Ok(plan)
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "situation {}\nseed {}", self.situation.name, self.seed)?;
        if self.servers != self.situation.servers {
            writeln!(f, "servers {}", self.servers)?;
        }
        if !self.has_story && !self.situation.story.is_empty() {
            writeln!(f, "story off")?;
        }
        self.broken.iter().try_for_each(|rule| writeln!(f, "break {}", rule.name()))?;
        self.actions.iter().try_for_each(|(at, action)| writeln!(f, "{at} {action}"))?;
        writeln!(f, "until {}", self.until)
    }
}
