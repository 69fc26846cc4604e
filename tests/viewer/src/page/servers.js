// The state of each server at any moment, from its recorded changes.

// A term begins with a candidate's vote for itself. So servers that have terms but never a vote
// don't show their votes. Their candidates can't be told from followers either.
const hasTerms = run.states.some(([, [, , term]]) => term > 0);
const hasVotes = run.states.some(([, [, , , vote]]) => vote !== NONE);
const showsVotes = !run.opaque && (hasVotes || !hasTerms);

const ROLES = [showsVotes ? "follower" : "not leader", "candidate", "leader"];
const ROLE_LETTERS = ["", "C", "L"];

for (const [event, fields, log] of run.states) {
  const [node, role, term, vote, leader, commit, applied, snapshot, snapshotTerm, last] = fields;
  const record = firstRecordOf(event);
  const before = laneOf[node].states.at(-1) ?? null;
  laneOf[node].states.push({
    event, at: records.at[record], before, role, term, vote, leader, commit, applied,
    snapshot, snapshotTerm, last, log: log && { from: log[0], entries: log[1] },
  });
}

// An opaque service doesn't even tell what it has applied.
const showsLogs = !run.opaque || run.commands.length > 0;

// `lane.terms`: periods in which a server is up and keeps its role and term.
for (const lane of lanes) {
  const down = lane.faults.filter((period) => period.fault === "down");
  const add = (from, to, { role, term }) => {
    const last = lane.terms.at(-1);
    if (last && last.to === from && last.role === role && last.term === term) last.to = to;
    else if (to > from) lane.terms.push({ from, to, role, term });
  };
  lane.states.forEach((state, position) => {
    let from = state.at;
    const to = lane.states[position + 1]?.at ?? run.end;
    for (const period of down) {
      if (period.to <= from || period.from >= to) continue;
      add(from, period.from, state);
      from = period.to;
    }
    add(from, to, state);
  });
}

// A server's state after an event, or null before its first one.
function stateAfter(lane, event) {
  const next = firstPosition(lane.states.length, (position) => lane.states[position].event > event);
  return lane.states[next - 1] ?? null;
}

function isDown(lane, record) {
  const time = records.at[record];
  return lane.faults.some(({ fault, from, to }) =>
    fault === "down" && from <= time && (time < to || to === run.end));
}

// The log entries from index `low` on, as a map from index to [term, command]. Each state holds only
// the part of the log that changed, so this reads them from the latest to the earliest.
function logFrom(state, low) {
  const entries = new Map();
  let missing = Infinity;
  for (let it = state; it && missing > low; it = it.before) {
    if (!it.log || it.log.from >= missing) continue;
    const { from, entries: flat } = it.log;
    const end = Math.min(missing, from + flat.length / 2);
    for (let index = Math.max(from, low); index < end; index++) {
      entries.set(index, [flat[2 * (index - from)], flat[2 * (index - from) + 1]]);
    }
    missing = from;
  }
  return entries;
}

const COMMANDS_SHOWN = 4;

// The commands of the log entries from `low` to `high`.
function commandTexts(state, low, high) {
  const log = logFrom(state, low);
  const texts = [];
  for (let index = low; index <= high; index++) {
    if (!log.has(index)) continue;
    if (texts.length === COMMANDS_SHOWN) return [...texts, "…"];
    texts.push(`${index}: ${run.commands[log.get(index)[1]]}`);
  }
  return texts;
}

// Describes what changed between two states of a server.
function describeChanges(before, after) {
  const texts = [];
  const compare = (name, key, text = String) => {
    if (before?.[key] === after[key]) return;
    texts.push([name, before && `${text(before[key])} →`, text(after[key])].filter(Boolean).join(" "));
  };
  const nodeText = (node) => (node === NONE ? "none" : `n${node}`);
  compare("role", "role", (role) => ROLES[role]);
  compare("term", "term");
  if (!run.opaque) {
    if (showsVotes) compare("vote", "vote", nodeText);
    compare("leader", "leader", nodeText);
    compare("commit", "commit");
  }
  if (showsLogs) compare("applied", "applied");
  if (before && after.applied > before.applied) {
    texts.push(...commandTexts(after, before.applied + 1, after.applied));
  }
  if (run.opaque) return texts;
  compare("snapshot up to", "snapshot");
  if (after.log) {
    const { from, entries } = after.log;
    const end = from + entries.length / 2 - 1;
    if (before && before.last >= from) texts.push(`log: removed ${from} to ${before.last}`);
    if (end >= from) texts.push(end > from ? `log: added ${from} to ${end}` : `log: added ${from}`);
    texts.push(...commandTexts(after, from, end));
  }
  return texts;
}
