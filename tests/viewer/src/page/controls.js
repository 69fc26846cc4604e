// Mouse, touch, keys and buttons; the layout; and the start of the page.

// ---- the visible period ---------------------------------------------------------------------------

// Sets the visible period. At least a tenth of the picture always shows the run.
function setPeriod(from, span) {
  view.span = Math.min(maxSpan, Math.max(MICROSECOND, span));
  view.from = Math.min(run.end - view.span * 0.1, Math.max(-view.span * 0.9, from));
  if (view.span >= run.end) view.from = Math.max(run.end - view.span, Math.min(0, view.from));
  saveAddress();
  redraw();
}

// Zooms. The moment at `px` stays in place.
function zoom(factor, px = view.width / 2) {
  const time = timeAt(px);
  const span = Math.min(maxSpan, Math.max(MICROSECOND, view.span * factor));
  setPeriod(time - (px / view.width) * span, span);
}

// Shows the whole trace. It begins late if only the last records were kept.
function showAll() {
  const [begin, span] = [records.at[0] ?? 0, run.end - (records.at[0] ?? 0)];
  setPeriod(begin - span * 0.01, span * 1.03);
}
const centre = () => setPeriod(records.at[view.cursor] - view.span / 2, view.span);

// Moves the cursor to a record, and makes it visible.
function goTo(record) {
  if (record === undefined || record === null || !count) return;
  view.cursor = record;
  const time = records.at[record];
  const margin = view.span * 0.08;
  if (time < view.from + margin || time > view.from + view.span - margin) centre();
  const lane = laneOf[records.node[record]];
  const scroller = byId("scroller");
  if (lane && view.lanes.includes(lane)) {
    const top = view.lanes.indexOf(lane) * view.laneHeight;
    if (top < scroller.scrollTop || top + view.laneHeight > scroller.scrollTop + scroller.clientHeight) {
      scroller.scrollTop = top - scroller.clientHeight / 2;
    }
  }
  showEvent();
  showServersAtCursor();
  showHits();
  saveAddress();
  redraw();
}

// Goes to the next event that isn't hidden, or with -1 to the previous one. If `lane` is given,
// stays in this lane.
function step(by, lane = null) {
  const list = lane?.records;
  const [length, at] = [list ? list.length : count, (position) => (list ? list[position] : position)];
  const positionOf = (event) => firstPosition(length, (position) => records.number[at(position)] >= event);
  let event = records.number[view.cursor];
  for (;;) {
    const position = by > 0 ? positionOf(event + 1) : positionOf(event) - 1;
    if (position < 0 || position >= length) return;
    event = records.number[at(position)];
    if (isShown(firstRecordOf(event))) return goTo(firstRecordOf(event));
  }
}

// The first record of the last event. An event has more than one record if its step wrote notes.
const lastEvent = () => firstRecordOf(records.number[count - 1]);

function stepNote(by) {
  const here = firstPosition(notes.length, (i) => notes[i] >= view.cursor);
  let position = by > 0 ? here + (notes[here] === view.cursor ? 1 : 0) : here - 1;
  while (notes[position] !== undefined && !isShown(notes[position])) position += by;
  goTo(notes[position]);
}

// Shows the failure with the 150 records before it, but at least 20 ms and at most 2 s. Leaves out
// the quiet time before the first election.
function showFailure() {
  if (failureRecord === null) return;
  if (openingMark()) return showMark(openingMark());
  const firstTimer = firstPosition(failureRecord, (record) => records.at[record] > 0);
  const before = records.at[Math.max(firstTimer, failureRecord - 150)];
  const span = Math.min(2e9, Math.max(2e7, (run.failure.at - before) * 1.35));
  showMoment(run.failure.at, span, failureRecord);
}

// Shows a period of which `share` lies before `time`, with the cursor at a record. If the run goes
// on, as after a move gets stuck, then what follows matters too.
function showMoment(time, span, record, share = run.end - time > span ? 0.4 : 0.8) {
  setPeriod(time - span * share, span);
  goTo(record);
}

// ---- the address ----------------------------------------------------------------------------------

// Keeps the cursor and the visible period in the page's address.
let saving = 0;
function saveAddress() {
  clearTimeout(saving);
  saving = setTimeout(() => {
    const [from, span] = [Math.round(view.from), Math.round(view.span)];
    const event = count ? records.number[view.cursor] : 0;
    try {
      history.replaceState(null, "", `#event=${event}&from=${from}&span=${span}${isDebug() ? "&debug" : ""}`);
    } catch { /* Some browsers don't allow this for files. */ }
  }, 150);
}

const isDebug = () => /(^#|&)debug/.test(location.hash);

// Restores the cursor and the visible period from the page's address. Returns whether the address
// names an event.
function loadAddress() {
  const words = new URLSearchParams(location.hash.slice(1));
  const number = (name) => {
    const value = Number.parseFloat(words.get(name));
    return Number.isFinite(value) ? value : null;
  };
  const [event, span] = [number("event"), number("span")];
  byId("speed").hidden = !isDebug();
  if (event === null || !count) return false;
  const record = Math.min(count - 1, firstRecordOf(event));
  if (span !== null) setPeriod(number("from") ?? records.at[record] - span / 2, span);
  else showAll();
  goTo(record);
  return true;
}

// ---- mouse and touch ------------------------------------------------------------------------------

// The record drawn at a point: a message, or an event in the lane.
function recordAt(px, py) {
  let [best, distance] = [null, 7];
  for (const record of view.arrows ?? []) {
    const [x1, y1, x2, y2] = endsOf(record);
    const length = (x2 - x1) ** 2 + (y2 - y1) ** 2 || 1;
    const along = Math.min(1, Math.max(0, ((px - x1) * (x2 - x1) + (py - y1) * (y2 - y1)) / length));
    const away = Math.hypot(x1 + along * (x2 - x1) - px, y1 + along * (y2 - y1) - py);
    if (away < distance) [best, distance] = [record, away];
  }
  const lane = view.lanes[Math.floor(py / view.laneHeight)];
  if (!lane || (best !== null && distance < Math.abs(py - lane.y) - 8)) return best;
  const near = nearestIn(lane, timeAt(px));
  const isNear = near !== null && Math.abs(x(records.at[near]) - px) < 7;
  return best !== null && !(isNear && Math.abs(py - lane.y) < 10) ? best : isNear ? near : best;
}

function nearestIn(lane, time) {
  const list = lane.records;
  const after = firstPosition(list.length, (i) => records.at[list[i]] >= time);
  const candidates = [after - 1, after].filter((i) => list[i] !== undefined);
  candidates.sort((a, b) => Math.abs(records.at[list[a]] - time) - Math.abs(records.at[list[b]] - time));
  return candidates.length ? list[candidates[0]] : null;
}

function showTip(event, text) {
  const tip = byId("tip");
  tip.hidden = !text;
  if (!text) return;
  tip.textContent = text;
  const { width, height } = tip.getBoundingClientRect();
  tip.style.left = `${Math.max(4, Math.min(event.clientX + 14, innerWidth - width - 10))}px`;
  const below = event.clientY + 18;
  tip.style.top = `${below + height < innerHeight ? below : event.clientY - height - 12}px`;
}

function tipOf(px, py) {
  const record = recordAt(px, py);
  if (record !== null) {
    return summaryOf(record) + (isMessage(record) ? `\n${transitOf(record)}` : "");
  }
  const lane = view.lanes[Math.floor(py / view.laneHeight)];
  if (!lane) return null;
  const time = timeAt(px);
  const call = lane.calls.find((it) => it.from <= time && time <= (it.to ?? run.end));
  const faults = lane.faults.filter((it) => it.from <= time && time < it.to).map((it) => it.text);
  const period = lane.terms.find((it) => it.from <= time && time < it.to);
  const lines = [call?.text, period && `${ROLES[period.role]} in term ${period.term}`, ...faults];
  return lines.filter(Boolean).join("\n") || null;
}

// The position of the mouse in the picture.
const pointOf = (event) => {
  const box = picture.getBoundingClientRect();
  return [event.clientX - box.left, event.clientY - box.top];
};

const pointers = new Map(); // The position of each finger or mouse that is pressed down.
let moved = 0; // How far they have moved, in pixels.
let apart = 0; // The distance between two pointers.

picture.addEventListener("pointerdown", (event) => {
  pointers.set(event.pointerId, pointOf(event));
  moved = 0;
  picture.setPointerCapture(event.pointerId);
});

picture.addEventListener("pointermove", (event) => {
  const [px, py] = pointOf(event);
  const before = pointers.get(event.pointerId);
  if (!before) return showTip(event, tipOf(px, py));
  const others = [...pointers].filter(([id]) => id !== event.pointerId).map(([, point]) => point);
  pointers.set(event.pointerId, [px, py]);
  moved += Math.abs(px - before[0]) + Math.abs(py - before[1]);
  if (others.length === 1) {
    const distance = Math.max(8, Math.abs(px - others[0][0]));
    if (apart) zoom(apart / distance, (px + others[0][0]) / 2);
    apart = distance;
  } else if (moved > 3) {
    showTip(event, null);
    setPeriod(view.from - ((px - before[0]) / view.width) * view.span, view.span);
    byId("scroller").scrollTop -= py - before[1];
  }
});

function release(event) {
  const wasDown = pointers.delete(event.pointerId);
  apart = 0;
  if (!wasDown || event.type !== "pointerup" || moved > 3) return;
  const [px, py] = pointOf(event);
  const lane = view.lanes[Math.floor(py / view.laneHeight)];
  goTo(recordAt(px, py) ?? (lane ? nearestIn(lane, timeAt(px)) : null));
}
picture.addEventListener("pointerup", release);
picture.addEventListener("pointercancel", release);
picture.addEventListener("pointerleave", (event) => showTip(event, null));

// The wheel zooms. With shift, or over the names, it scrolls the lanes.
byId("timeline").addEventListener("wheel", (event) => {
  if (byId("names").contains(event.target)) return;
  event.preventDefault();
  const isSideways = Math.abs(event.deltaX) > Math.abs(event.deltaY);
  if (event.shiftKey) byId("scroller").scrollTop += event.deltaY || event.deltaX;
  else if (isSideways) setPeriod(view.from + (event.deltaX / view.width) * view.span, view.span);
  else zoom(Math.exp(event.deltaY / 400), event.clientX - picture.getBoundingClientRect().left);
}, { passive: false });

const overview = byId("overview");
function moveFromOverview(event) {
  if (!(event.buttons & 1)) return;
  const time = ((event.clientX - overview.getBoundingClientRect().left - NAMES) / view.width) * run.end;
  setPeriod(time - view.span / 2, view.span);
}
overview.addEventListener("pointerdown", (event) => {
  overview.setPointerCapture(event.pointerId);
  moveFromOverview(event);
});
overview.addEventListener("pointermove", moveFromOverview);

byId("servers").addEventListener("wheel", (event) => {
  const buttons = byId("servers").querySelectorAll(".head button[aria-label]");
  if (!event.shiftKey || buttons.length < 2) return;
  event.preventDefault();
  buttons[(event.deltaY || event.deltaX) > 0 ? 1 : 0].click();
}, { passive: false });

// ---- keys and buttons -----------------------------------------------------------------------------

const laneAtCursor = () => laneOf[records.node[view.cursor]] ?? view.lanes[0];
const ACTIONS = {
  j: () => step(1), k: () => step(-1),
  J: () => step(1, laneAtCursor()), K: () => step(-1, laneAtCursor()),
  "]": () => stepNote(1), "[": () => stepNote(-1), f: showFailure,
  Home: () => goTo(0), End: () => goTo(lastEvent()),
  ArrowLeft: () => setPeriod(view.from - view.span / 8, view.span),
  ArrowRight: () => setPeriod(view.from + view.span / 8, view.span),
  "+": () => zoom(1 / 1.5), "=": () => zoom(1 / 1.5), "-": () => zoom(1.5), 0: showAll,
  c: centre, h: toggleHeartbeats, n: () => nextHit(1), N: () => nextHit(-1), "?": showHelp,
  "/": () => byId("search").focus(),
};

document.addEventListener("keydown", (event) => {
  const field = byId("search");
  if (event.key === "Escape") {
    if (byId("help").open) return;
    event.preventDefault(); // Otherwise, browsers clear the search field.
    const menus = document.querySelectorAll(".menu[open]");
    for (const menu of menus) menu.open = false;
    if (document.activeElement === field) picture.focus();
    // The playground shows this page in a frame of a dialog, and gets no keys from there.
    else if (!menus.length) parent.postMessage("escape", "*");
    return;
  }
  if (event.target === field && event.key === "Enter") nextHit(event.shiftKey ? -1 : 1);
  const isTyping = event.target === field || byId("help").open;
  const action = ACTIONS[event.key];
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey || !action) return;
  event.preventDefault();
  action();
});

const BUTTONS = {
  in: ACTIONS["+"], out: ACTIONS["-"], all: showAll, "help-button": showHelp, "to-failure": showFailure,
  back: ACTIONS.k, forth: ACTIONS.j, "lane-back": ACTIONS.K, "lane-forth": ACTIONS.J,
};
for (const [id, action] of Object.entries(BUTTONS)) byId(id).addEventListener("click", action);
byId("search").addEventListener("input", (event) => search(event.target.value));
document.addEventListener("click", (event) => {
  for (const menu of document.querySelectorAll(".menu")) if (!menu.contains(event.target)) menu.open = false;
});

// ---- layout, colour scheme, printing --------------------------------------------------------------

function layOut() {
  view.lanes = lanes.filter((lane) => !view.hiddenLanes.has(lane.node));
  const scroller = byId("scroller");
  const room = scroller.clientHeight;
  const roomy = markedCalls.length ? 60 : 72; // Marked clients must leave room for their servers.
  const least = Math.min(roomy, Math.max(46, room / 6)); // Two groups of three should be in view.
  view.laneHeight = Math.floor(Math.min(140, Math.max(least, room / Math.max(1, view.lanes.length))));
  scroller.style.overflowY = view.lanes.length * view.laneHeight > room ? "scroll" : "hidden";
  const width = view.printing ? 1040 : scroller.clientWidth;
  view.width = Math.max(200, width - NAMES - 1);
  showNames();
  readColours();
  showLegend();
  draw();
  showServers();
}

new ResizeObserver(layOut).observe(byId("timeline"));
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", layOut);
function print(isOn) {
  view.printing = isOn;
  document.documentElement.style.colorScheme = isOn ? "light" : "";
  layOut();
}
addEventListener("beforeprint", () => print(true));
addEventListener("afterprint", () => print(false));
addEventListener("hashchange", loadAddress);

const NO_TRACE = {
  property: "The trace is empty",
  facts: "Turn it on before the run: world.set_trace(Trace::all())",
};

function start() {
  if (document.querySelector("style").sheet) byId("blocked").remove();
  byId("title").replaceChildren(`${run.title} `, element("small", {}, run.failure ? "failed" : ""));
  byId("about").textContent = [run.seed && `seed ${run.seed}`, run.about].filter(Boolean).join(" · ");
  byId("about").title = run.about;
  byId("command").textContent = `${run.command ?? ""}   fingerprint ${run.fingerprint}`;
  const problem = run.failure ?? (count ? null : NO_TRACE);
  if (problem) {
    byId("banner").hidden = false;
    byId("property").textContent = problem.property;
    byId("facts").textContent = problem.facts;
    byId("to-failure").hidden = !run.failure;
    byId("marks").append(...markButtons());
    const isLong = markedCalls.length > 0 || problem.facts.split("\n").length > 3;
    document.body.classList.toggle("long-failure", isLong);
  }
  picture.setAttribute("aria-label", `${run.nodes.length} nodes, ${count} records in ${durationText(run.end)}. `
    + "Press j and k to step from event to event, and ? to see all keys.");
  arrangeLanes();
  showChoices();
  view.cursor = count ? lastEvent() : 0;
  layOut();
  if (!loadAddress()) {
    if (failureRecord === null) {
      goTo(view.cursor);
      showAll();
      byId("scroller").scrollTop = 0;
    } else {
      showFailure();
    }
  }
  draw();
  speed.loaded = performance.now();
  byId("speed").textContent = speedText();
}
start();
