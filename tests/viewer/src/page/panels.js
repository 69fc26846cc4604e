// The panels around the picture: the event at the cursor, the servers with their logs, menus, legend
// and help. Texts of the run are added as text, never as HTML.

// Creates an element. Functions among the attributes become event listeners.
function element(name, attributes = {}, ...children) {
  const it = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (typeof value === "function") it.addEventListener(key, value);
    else if (value !== null && value !== false) it.setAttribute(key, value);
  }
  it.append(...children);
  return it;
}

// ---- the event at the cursor ----------------------------------------------------------------------

const nameOf = (node) => (node === NONE ? "all" : `n${node}`);
const fullNameOf = ({ name, label }) => (label ? `${name}, ${label}` : name);
const millis = (time) => timeText(time, 1000);

function describe(record) {
  const [event, text] = [records.event[record], textOf(record)];
  if (event === "deliver") return `from n${records.from[record]}: ${text}`;
  if (event === "drop") {
    return `lost, from n${records.from[record]} (${run.losses[records.loss[record]]}): ${text}`;
  }
  if (event === "note") return text;
  return text ? `${event}: ${text}` : event;
}

const summaryOf = (record) =>
  `${millis(records.at[record])}  ${nameOf(records.node[record])}  ${describe(record)}`;

// Says when a message was sent, and how long it was in flight.
function transitOf(message) {
  const time = records.at[message] - records.sent[message];
  const words = [`sent at ${millis(records.sent[message])}`];
  if (time) words.push(`took ${millis(time)}`);
  if (isLate(message)) words.push("late");
  if (records.duplicated[message]) words.push("duplicated");
  return words.join(", ");
}

// A button that moves the cursor to a record.
function jump(record, text, className = null) {
  return element("button", { click: () => goTo(record), title: describe(record), class: className }, text);
}

// The events in which a node can send. A trace may show only the notes of a step.
const STEPS = ["boot", "deliver", "wake", "poke", "synced", "connection lost", "note"];

// The events whose steps may have sent a message. There are several if the run doesn't tell which
// of the sender's steps at that time it was, and none if the trace doesn't have the step.
function originsOf(message) {
  const sent = records.sent[message];
  const all = laneOf[records.from[message]].records;
  const events = [];
  let i = firstPosition(all.length, (position) => records.at[all[position]] >= sent);
  for (; all[i] < message && records.at[all[i]] === sent; i++) {
    const [record, event] = [all[i], records.number[all[i]]];
    if (event === records.origin[message]) return [event];
    const isFirstOfEvent = records.number[record - 1] !== event;
    if (isFirstOfEvent && STEPS.includes(records.event[record])) events.push(event);
  }
  const isLostAtOnce = isLost(message) && records.at[message] === sent;
  return isLostAtOnce ? events.slice(-1) : events;
}

// The messages that the step of a record has sent, and those that it may have sent.
function sentIn(record) {
  const [node, at] = [records.node[record], records.at[record]];
  const [surely, perhaps] = [[], []];
  forEachMessage(at, at, (message) => {
    if (records.from[message] !== node || records.sent[message] !== at) return;
    const origins = originsOf(message);
    if (!origins.includes(records.number[record])) return;
    if (origins.length === 1) surely.push(message); else perhaps.push(message);
  });
  return { surely, perhaps };
}

function linkToOrigin(message) {
  const origins = originsOf(message);
  if (!origins.length) return transitOf(message);
  const doubt = origins.length > 1 ? `, in one of the events ${origins.join(", ")}` : "";
  return jump(firstRecordOf(origins[0]), transitOf(message) + doubt, "transit");
}

function linkToArrival(message) {
  const text = `${isLost(message) ? "✕" : "→"} n${records.node[message]}  ${textOf(message)}`;
  return jump(message, text, isLost(message) ? "lost" : null);
}

function showEvent() {
  const record = view.cursor;
  const event = records.number[record];
  const lane = laneOf[records.node[record]];
  const list = element("dl");
  const add = (term, ...details) =>
    list.append(element("dt", {}, term), ...details.map((it) => element("dd", {}, it)));
  for (let it = firstRecordOf(event); it < count && records.number[it] === event; it++) {
    add(records.event[it], element("code", { class: records.event[it] === "drop" ? "lost" : null }, describe(it)));
    if (isMessage(it)) add("in transit", linkToOrigin(it));
  }
  const { surely, perhaps } = sentIn(record);
  if (surely.length) add("sent in this step", ...surely.map(linkToArrival));
  if (perhaps.length) {
    add("sent in this or another step at the same time", ...perhaps.map(linkToArrival));
  }
  const state = lane && stateAfter(lane, event);
  if (state?.event === event) {
    const changes = describeChanges(state.before, state);
    add(`changes at ${lane.name}`, ...changes.map((text) => element("span", { class: "change" }, text)));
  }
  const where = lane ? fullNameOf(lane) : "all nodes";
  byId("event").replaceChildren(
    element("h2", {}, `${where} `, element("small", {}, `event ${event}, ${millis(records.at[record])}`)),
    list,
  );
}

// ---- the servers ----------------------------------------------------------------------------------

const CELL = 28; // The width of a log entry with its gap, as in page.css.
let shownCluster = 0;
let lastShown = null; // The last index to show, or null for the end of the log.

function chooseCluster(cluster) {
  if (cluster !== shownCluster) lastShown = null;
  shownCluster = cluster;
  showServers();
}

function showServersAtCursor() {
  const receiver = laneOf[records.node[view.cursor]];
  const sender = laneOf[records.from[view.cursor]];
  chooseCluster(receiver?.cluster ?? sender?.cluster ?? shownCluster);
}

function showServers() {
  const panel = byId("servers");
  if (!run.states.length) {
    panel.hidden = true;
    return;
  }
  const event = count ? records.number[view.cursor] : 0;
  const servers = run.clusters[shownCluster].nodes.map((node) =>
    ({ lane: laneOf[node], state: stateAfter(laneOf[node], event) }));
  const last = Math.max(0, ...servers.map(({ state }) => Math.max(state?.last ?? 0, state?.snapshot ?? 0)));
  const status = Number.parseFloat(getComputedStyle(panel).getPropertyValue("--status"));
  const room = Math.max(4, Math.floor((panel.clientWidth - 40 - status) / CELL));
  const end = Math.max(Math.min(lastShown ?? last, last), Math.min(room, last));
  const low = Math.max(1, end - room + 1);
  const head = element("div", { class: "head" });
  if (run.clusters.length > 1) {
    run.clusters.forEach(({ name }, number) => head.append(element("button", {
      "aria-pressed": String(number === shownCluster),
      click: () => chooseCluster(number),
    }, name)));
  }
  const scroll = (by) => () => {
    lastShown = end + by < last ? Math.max(room, end + by) : null;
    showServers();
  };
  if (low > 1 || end < last) {
    head.append(
      element("button", { "aria-label": "Earlier entries", click: scroll(-room + 2) }, "‹"),
      element("button", { "aria-label": "Later entries", click: scroll(room - 2) }, "›"),
    );
  }
  const key = run.opaque ? "the applied entries, with their terms · ?: applied as part of a snapshot"
    : "filled: committed · dashed: not committed · underlined: applied";
  if (showsLogs) head.append(element("span", { class: "note" }, `${key} · outlined: new in this step`));
  const indexes = element("div", { class: "cells" });
  for (let index = low; index <= end; index++) {
    indexes.append(element("span", { class: "cell index" }, index < 1000 || index % 2 ? String(index) : ""));
  }
  const rows = [element("div", { class: "row" }, element("span", { class: "status" }), indexes)];
  for (const server of servers) rows.push(serverRow(server, low, end, event));
  panel.replaceChildren(shardTable(event), head, ...rows);
}

function serverRow({ lane, state }, low, end, event) {
  const status = element("span", { class: "status" }, element("b", {}, lane.name));
  const row = element("div", { class: "row", "data-node": lane.node }, status);
  if (!state) {
    status.append("not started");
    return row;
  }
  const isNew = state.event === event;
  const down = isDown(lane, view.cursor);
  if (down) row.classList.add("down");
  const field = (key, text, className) => element("span", {
    class: `${isNew && state.before && state.before[key] !== state[key] ? "changed" : ""} ${className}`,
  }, text);
  status.append(
    element("span", {
      class: "chip", title: down ? "down" : ROLES[state.role],
      style: down ? null : `background:${termColour(state.term)};color:${termTextColour(state.term)}`,
    }, `${down ? "down" : ROLE_LETTERS[state.role] || (showsVotes ? "F" : "")} t${state.term}`),
  );
  if (!run.opaque) {
    const vote = state.vote === NONE ? "no vote" : `vote n${state.vote}`;
    status.append(
      field("vote", showsVotes ? vote : "vote ?", "vote"),
      field("commit", `commit ${state.commit}`, "count"),
    );
  }
  if (showsLogs) status.append(field("applied", `applied ${state.applied}`, "count"));
  const cells = element("div", { class: "cells" });
  const entries = logFrom(state, low);
  const changed = isNew && state.log ? state.log.from : Infinity;
  for (let index = low; index <= end; index++) {
    if (index <= state.snapshot) cells.append(snapshotCell(state, index));
    else if (entries.has(index)) cells.append(entryCell(state, index, entries.get(index), index >= changed));
    else if (index <= state.last) cells.append(unknownCell(index));
    else break;
  }
  row.append(cells);
  return row;
}

const snapshotCell = ({ snapshot, snapshotTerm }, index) => element("span", {
  class: "cell snapshot",
  title: `entry ${index}: in the snapshot, which ends at ${snapshot}@t${snapshotTerm}`,
}, index === snapshot ? "S" : "");

const unknownCell = (index) =>
  element("span", { class: "cell open", title: `entry ${index}: this server doesn't show its log` }, "?");

function entryCell(state, index, [term, command], isNew) {
  const isCommitted = index <= state.commit;
  const isApplied = index <= state.applied;
  const status = `${isCommitted ? "committed" : "not committed"}${isApplied ? ", applied" : ""}`;
  return element("span", {
    class: `cell${isCommitted ? "" : " open"}${isApplied ? " applied" : ""}${isNew ? " new" : ""}`,
    style: `background:${termColour(term)};color:${termTextColour(term)};border-color:${termColour(term)}`,
    title: `entry ${index}, term ${term}, ${status}\n${run.commands[command]}`,
  }, String(term));
}

// ---- lanes, menus, legend, help -------------------------------------------------------------------

function showNames() {
  const names = view.lanes.map((lane) => element("button", {
    style: `height:${view.laneHeight}px`, title: `${fullNameOf(lane)}: go to its next event`,
    click: () => step(1, lane),
  }, element("b", {}, lane.name), element("small", {}, lane.label)));
  byId("names").replaceChildren(...names);
  const hidden = view.hiddenLanes.size;
  byId("lanes").querySelector("summary").textContent = hidden ? `Lanes (${hidden} hidden)` : "Lanes";
}

// A checkbox that hides or shows a member of `hidden`.
function choice(text, details, hidden, member, onChange) {
  const box = element("input", { type: "checkbox" });
  box.checked = !hidden.has(member);
  box.addEventListener("change", () => {
    if (box.checked) hidden.delete(member); else hidden.add(member);
    onChange();
  });
  return element("label", {}, box, element("span", {}, text), element("span", {}, details));
}

function showChoices() {
  const kinds = run.kinds.map(([name, number], kind) =>
    choice(name, number.toLocaleString("en"), view.hiddenKinds, kind, redraw));
  byId("kinds").querySelector(".choices").replaceChildren(...kinds);
  const groups = new Map();
  for (const lane of lanes) {
    const name = lane.cluster === null ? "clients" : run.clusters[lane.cluster].name;
    if (!groups.has(name)) groups.set(name, [element("h2", {}, name)]);
    groups.get(name).push(choice(lane.name, lane.label, view.hiddenLanes, lane.node, layOut));
  }
  byId("lanes").querySelector(".choices").replaceChildren(...[...groups.values()].flat());
}

const heartbeats = run.kinds.flatMap(([name], kind) => (/heartbeat/i.test(name) ? [kind] : []));

function toggleHeartbeats() {
  const areHidden = heartbeats.some((kind) => view.hiddenKinds.has(kind));
  for (const kind of heartbeats) view.hiddenKinds[areHidden ? "delete" : "add"](kind);
  showChoices();
  redraw();
}

function showLegend() {
  const sample = (text, paint) => {
    const canvas = element("canvas", { "aria-hidden": "true" });
    const cx = prepare(canvas, 34, 16);
    cx.fillStyle = colours.ink;
    paint(cx);
    return element("span", {}, canvas, text);
  };
  const hasStates = run.states.length > 0;
  const hasCandidates = lanes.some((lane) => lane.terms.some(({ role }) => role === 1));
  const roles = showsVotes || hasCandidates ? [2, 1, 0] : [2, 0];
  const arrow = (style) => (cx) => drawArrow(cx, [0, 8, style.isLost ? 28 : 32, 8], style);
  byId("legend").replaceChildren(
    sample("delivered", arrow({})),
    sample("lost", arrow({ isLost: true })),
    sample(`late (over ${run.late / 1e6} ms)`, arrow({ isLate: true })),
    sample("duplicated", arrow({ isDuplicated: true })),
    ...["down", "paused", "cut_off", "partitioned"].map((fault) =>
      sample(FAULTS[fault].text, (cx) => fillFault(cx, fault, 0, 0, 34, 16))),
    ...(hasStates && !run.opaque ? [sample("committed", (cx) => triangle(cx, 24, 5))] : []),
    ...(hasStates && showsLogs ? [sample("applied", (cx) => dot(cx, 24, 8))] : []),
    sample("many messages: arrived, lost", drawSampleBars),
    ...(hasStates ? roles : []).map((role) => sample(ROLES[role], (cx) => {
      drawRole(cx, role, 3 - role, 0, 8, 34);
      if (role === 2) label(cx, "L t1", 6, 8.5, { size: 10, weight: 650, colour: termTextColour(1) });
    })),
  );
}

function drawSampleBars(cx) {
  [5, 9, 7, 11, 8, 6, 10].forEach((height, position) => {
    cx.globalAlpha = 0.5;
    cx.fillStyle = colours.faint;
    cx.fillRect(5 + position * 4, 16 - height, 3, height);
    cx.globalAlpha = 1;
    cx.fillStyle = colours.bad;
    if (position > 3) cx.fillRect(5 + position * 4, 13, 3, 3);
  });
}

const KEYS = [
  ["j  k", "next event, previous event"], ["J  K", "next, previous event in this lane"],
  ["]  [", "next note, previous note"], ["f", "the failure"],
  ["Home  End", "first event, last event"], ["←  →", "move in time"],
  ["+  −", "zoom in, zoom out"], ["0", "the whole run"],
  ["c", "centre the cursor"], ["h", "hide or show heartbeats"],
  ["/", "search"], ["n  N", "next hit, previous hit"],
  ["?", "this help"], ["Esc", "close, leave the search"],
];

function showHelp() {
  const keys = KEYS.filter(([key]) => key !== "h" || heartbeats.length);
  const rows = keys.map(([keys, action]) => element("tr", {},
    element("td", {}, ...keys.split("  ").flatMap((key) => [element("kbd", {}, key), " "])),
    element("td", {}, action)));
  const half = Math.ceil(rows.length / 2);
  byId("help").replaceChildren(
    element("h2", {}, "Keys"),
    element("div", { class: "columns" },
      element("table", {}, ...rows.slice(0, half)), element("table", {}, ...rows.slice(half))),
    element("p", {}, "Drag the picture to move in time. Turn the wheel to zoom. Click an arrow or a lane to "
      + "move the cursor there. The strip below shows the whole run: click or drag in it to move. The "
      + "page's address contains the cursor and the visible period, so you can bookmark or share it."),
    element("p", { class: "note" },
      ...(run.command ? ["Replay this run: ", element("code", {}, run.command), " · "] : []),
      `fingerprint ${run.fingerprint}`),
    element("p", { class: "note" }, speedText()),
    element("p", {}, element("button", { click: () => byId("help").close() }, "Close")),
  );
  byId("help").showModal();
}
