//! Answers the requests of the page.

use crate::plan::{END_MS, Plan, SERVERS};
use crate::rules::{Reference, Rule};
use crate::run::Run;
use crate::situations::{DELAY_MS, Kind, SHARDS, SITUATIONS};
use serde::Deserialize;
use serde_json::{Value, json};

/// How far a step goes if nothing happens. No timer is longer.
const MAX_STEP_MS: u64 = 2_000;

/// The run that the page shows.
pub struct Page {
    run: Run,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request {
    /// Lists the situations and the rules.
    Menu,
    /// Replaces the run by that of a link.
    Open(String),
    /// Goes forward or back to a time.
    Seek(u64),
    /// Goes forward to the next millisecond in which something happens.
    Step,
    Act(String),
    Share,
    Timeline,
}

impl Default for Page {
    fn default() -> Self {
        Self { run: Run::of::<Reference>(Plan::default()) }
    }
}

impl Page {
    /// Answers a request. Both are JSON. If the request is refused, the answer has the field `error`, and nothing changes.
    pub fn call(&mut self, request: &str) -> String {
        let request = serde_json::from_str(request).map_err(|error| error.to_string());
        request
            .and_then(|it| self.answer(it))
            .unwrap_or_else(|why| json!({ "error": why }))
            .to_string()
    }

    fn answer(&mut self, request: Request) -> Result<Value, String> {
        let events = |run: &Run| run.simulation().world().events();
        let (before, plan) = (events(&self.run), &self.run.plan);
        match request {
            Request::Menu => return Ok(menu()),
            Request::Share => {
                return Ok(
                    json!({ "link": plan.link(), "command": plan.command(), "test": plan.test() }),
                );
            }
            Request::Timeline => return Ok(self.run.timeline().into()),
            Request::Open(link) => self.run = Run::of::<Reference>(link.parse()?),
            Request::Seek(until) if until < plan.until => {
                self.run = Run::of::<Reference>(Plan { until, ..plan.clone() });
            }
            Request::Seek(until) => {
                self.run.advance(until);
                if events(&self.run) == before {
                    return Ok(json!({ "now": self.run.plan.until }));
                }
            }
            Request::Step => {
                for until in plan.until + 1..=plan.until + MAX_STEP_MS {
                    self.run.advance(until);
                    if events(&self.run) != before {
                        break;
                    }
                }
            }
            Request::Act(action) => self.run.act(&action)?,
        }
        let plan = &self.run.plan;
        Ok(json!({
            "now": plan.until,
            "frame": self.run.frame(),
            "plan": {
                "situation": plan.situation.name,
                "seed": plan.seed.to_string(),
                "broken": plan.broken.iter().map(|it| it.name()).collect::<Vec<_>>(),
                "lastAction": plan.all_actions().last().map_or(0, |(at, _)| *at),
            },
        }))
    }
}

fn menu() -> Value {
    let situations = SITUATIONS.iter().map(|it| {
        json!({
            "name": it.name,
            "title": it.title,
            "hasStory": !it.story.is_empty(),
            "isSharded": it.kind == Kind::Sharded,
            "longestTimeout": it.config().raft.election_timeout.end.as_millis() as u64,
        })
    });
    json!({
        "situations": situations.collect::<Vec<_>>(),
        "rules": Rule::ALL.map(Rule::row),
        "servers": SERVERS.collect::<Vec<_>>(),
        "shards": SHARDS,
        "delay": DELAY_MS,
        "end": END_MS,
    })
}
