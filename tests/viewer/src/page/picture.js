// Draws the lanes: faults, terms, messages and marks.

const NAMES = 112; // The width of the lanes' names, as in page.css.
const MINUTE = 60e9;
const MICROSECOND = 1e3;
const MAX_ARROWS = 900; // If more messages are in view, bars show how many arrive.
const FONT = "system-ui, 'Segoe UI', 'DejaVu Sans', sans-serif";

const ROLE_HEIGHTS = [5, 9, 16]; // Follower, candidate, leader.

const view = {
  from: 0, span: 1e9, cursor: 0, width: 800, laneHeight: 56,
  hiddenLanes: new Set(), hiddenKinds: new Set(), hits: [], lanes: [],
};
const maxSpan = Math.max(MINUTE, run.end);

const byId = (id) => document.getElementById(id);
const picture = byId("picture");
const x = (time) => ((time - view.from) / view.span) * view.width;
const timeAt = (px) => view.from + (px / view.width) * view.span;
const isHiddenMessage = (record) =>
  view.hiddenKinds.has(records.kind[record]) || view.hiddenLanes.has(records.from[record]);
const isShown = (record) =>
  !view.hiddenLanes.has(records.node[record]) && !(isMessage(record) && isHiddenMessage(record));

// The colours of the style sheet, for the light or the dark scheme.
let colours = {};
function readColours() {
  const probe = document.body.appendChild(document.createElement("i"));
  for (const name of ["ground", "raised", "line", "ink", "faint", "bad", "why", "mark", "read", "write"]) {
    probe.style.color = `var(--${name})`;
    colours[name] = getComputedStyle(probe).color;
  }
  probe.remove();
}

// Sets a canvas's size in CSS pixels, clears it, and returns its context.
function prepare(canvas, width, height) {
  const ratio = Math.max(window.devicePixelRatio || 1, view.printing ? 2 : 1);
  const [w, h] = [Math.round(width * ratio), Math.round(height * ratio)];
  if (canvas.width !== w || canvas.height !== h) [canvas.width, canvas.height] = [w, h];
  canvas.style.width = `${width}px`;
  canvas.style.height = `${height}px`;
  const cx = canvas.getContext("2d");
  cx.setTransform(ratio, 0, 0, ratio, 0, 0);
  cx.clearRect(0, 0, width, height);
  cx.textBaseline = "middle";
  return cx;
}

function widthOf(cx, text, { size = 11, weight = 400 }) {
  cx.font = `${weight} ${size}px ${FONT}`;
  return cx.measureText(text).width;
}

// Draws a text, shortened to `maxWidth`, and returns its width.
function label(cx, text, left, middle, style = {}) {
  const { colour = colours.faint, maxWidth = Infinity, halo } = style;
  if (widthOf(cx, text, style) > maxWidth) {
    if (maxWidth < 24) return 0;
    let end = text.length;
    while (end > 1 && cx.measureText(text.slice(0, end) + "…").width > maxWidth) end = Math.floor(end * 0.85);
    text = text.slice(0, end) + "…";
  }
  if (halo) {
    cx.strokeStyle = colours.ground;
    cx.lineWidth = 3;
    cx.lineJoin = "round";
    cx.strokeText(text, left, middle);
    cx.lineWidth = 1;
  }
  cx.fillStyle = colour;
  cx.fillText(text, left, middle);
  return cx.measureText(text).width;
}

function line(cx, x1, y1, x2, y2) {
  cx.beginPath();
  cx.moveTo(x1, y1);
  cx.lineTo(x2, y2);
  cx.stroke();
}

function box(cx, left, top, width, height) {
  if (width < 4) return cx.fillRect(left, top, width, height);
  cx.beginPath();
  cx.roundRect(left, top, width, height, 3);
  cx.fill();
}

// ---- faults ---------------------------------------------------------------------------------------

// Faults differ by pattern, not by colour. A pattern repeats a tile: `tile` is its size, and
// `lines` are the lines in it. Faults are drawn in this order, so later ones cover earlier ones.
const FAULTS = {
  tuned: {},
  partitioned: { text: "partitioned", tile: [12, 8], lines: [[0, 4, 6, 4]] }, // - - -
  cut_off: { text: "cut off", tile: [14, 14], lines: [[3, 3, 10, 10], [3, 10, 10, 3]] }, // × × ×
  paused: { text: "paused", tile: [14, 14], lines: [[3, 0, 3, 14], [7, 0, 7, 14]] }, // || || ||
  down: { text: "down", tile: [6, 6], lines: [[0, 6, 6, 0]] }, // //////
};

function fillFault(cx, fault, left, top, width, height) {
  const { tile, lines } = FAULTS[fault];
  if (!tile) return;
  cx.save();
  cx.beginPath();
  cx.rect(left, top, width, height);
  cx.clip();
  cx.fillStyle = colours.raised;
  cx.fillRect(left, top, width, height);
  cx.strokeStyle = colours.faint;
  cx.globalAlpha = fault === "partitioned" ? 0.28 : 0.45;
  cx.beginPath();
  for (let px = left - (left % tile[0]); px < left + width; px += tile[0]) {
    for (let py = top; py < top + height; py += tile[1]) {
      for (const [x1, y1, x2, y2] of lines) {
        cx.moveTo(px + x1, py + y1);
        cx.lineTo(px + x2, py + y2);
      }
    }
  }
  cx.stroke();
  cx.restore();
}

// The visible faults of a lane with their left and right ends, in drawing order.
function visibleFaults(lane) {
  const visible = lane.faults.filter(({ from, to }) => to >= view.from && from <= view.from + view.span);
  return Object.keys(FAULTS).flatMap((fault) => visible.filter((it) => it.fault === fault).map((it) =>
    ({ ...it, left: Math.max(0, x(it.from)), right: Math.min(view.width, x(it.to)) })));
}

function drawFaults(cx, lane) {
  const top = lane.y - view.laneHeight / 2 + 3;
  for (const { fault, left, right } of visibleFaults(lane)) {
    fillFault(cx, fault, left, top, Math.max(1, right - left), view.laneHeight - 6);
  }
}

// Writes the names of the faults above the messages. Where faults overlap, only the worst is named.
function nameFaults(cx, lane) {
  const named = [];
  const middle = lane.y + view.laneHeight / 2 - 9;
  const style = { size: 10.5, weight: 500 };
  for (const { fault, text, left: start, right } of visibleFaults(lane).reverse()) {
    const left = start + 5;
    if (right - left < 34 || named.some(([from, to]) => left < to && right > from)) continue;
    const name = ["partitioned", "tuned"].includes(fault) ? text : FAULTS[fault].text;
    const width = Math.min(right - left, widthOf(cx, name, style));
    cx.fillStyle = colours.ground;
    cx.globalAlpha = 0.8;
    cx.fillRect(left - 3, middle - 7, width + 6, 14);
    cx.globalAlpha = 1;
    label(cx, name, left, middle, { ...style, maxWidth: right - left });
    named.push([left, left + width + 8]);
  }
}

// ---- servers and clients --------------------------------------------------------------------------

function drawTerms(cx, { terms, y }) {
  let drawn = -1;
  for (let i = firstPosition(terms.length, (i) => terms[i].to >= view.from); i < terms.length; i++) {
    const { from, to, role, term } = terms[i];
    if (from > view.from + view.span) break;
    const [left, right] = [Math.max(-4, x(from)), Math.min(view.width + 4, x(to))];
    if (right - drawn < 0.7) continue;
    drawn = right;
    drawRole(cx, role, term, left, y, Math.max(0.8, right - left - (right - left > 6 ? 1 : 0)));
    const start = Math.max(3, left + 5);
    const style = role === 2
      ? { weight: 650, colour: termTextColour(term) }
      : { size: 10.5, weight: role ? 650 : 400, halo: true };
    const texts = role ? [`${ROLE_LETTERS[role]} t${term}`, ROLE_LETTERS[role]] : [`t${term}`];
    const text = texts.find((it) => widthOf(cx, it, style) <= right - start - 2);
    if (!text) continue;
    // In a low lane, the notes take the room above the bar, so the text gets a gap in the bar.
    const isInGap = role !== 2 && view.laneHeight < 60;
    if (isInGap) cx.clearRect(start - 1, y - 5, widthOf(cx, text, style) + 2, 10);
    label(cx, text, start, role === 2 || isInGap ? y + 0.5 : y - 11, style);
  }
}

function drawRole(cx, role, term, left, y, width) {
  const height = ROLE_HEIGHTS[role];
  cx.fillStyle = termColour(term);
  box(cx, left, y - height / 2, width, height);
  if (role !== 1) return;
  cx.fillStyle = colours.ground; // A candidate's bar has stripes.
  for (let px = left + 3; px < left + width - 1; px += 6) cx.fillRect(px, y - height / 2 + 2, 2, height - 4);
}

// Draws a line while a node is up, if its state is unknown.
function drawUptime(cx, lane) {
  const down = visibleFaults(lane).filter(({ fault }) => fault === "down");
  let start = Math.max(0, x(0));
  cx.fillStyle = termColour(0);
  for (const { left, right } of [...down, { left: Math.min(view.width, x(run.end)) }]) {
    cx.fillRect(start, lane.y - 1, left - start, 2);
    start = right;
  }
}

function drawCalls(cx, { calls, y }) {
  cx.strokeStyle = colours.line;
  line(cx, 0, y, view.width, y);
  let drawn = -1;
  for (const { from, to, text, is_read: isRead } of calls) {
    const [left, right] = [Math.max(-4, x(from)), Math.min(view.width + 4, x(to ?? run.end))];
    if (left > view.width) break;
    if (right - drawn < 2) continue;
    drawn = right;
    const width = Math.max(1.5, right - left - 1);
    cx.fillStyle = isRead ? colours.read : colours.write;
    cx.strokeStyle = colours.faint;
    cx.lineWidth = 0.6;
    box(cx, left, y - 9, width, 18);
    if (to !== null && width > 4) cx.stroke();
    cx.lineWidth = 1;
    const start = Math.max(3, left + 5);
    if (right - start > 30) label(cx, text, start, y + 0.5, { colour: colours.ink, maxWidth: right - start - 4 });
  }
}

// ---- messages -------------------------------------------------------------------------------------

// The ends of a message's arrow. A message that was lost at the moment it was sent gets a short
// arrow.
function endsOf(record) {
  const [from, to] = [laneOf[records.from[record]], laneOf[records.node[record]]];
  const direction = Math.sign(to.y - from.y) || 1;
  const [y1, y2] = [from.y + direction * 8, to.y - direction * 8];
  const [x1, x2] = [x(records.sent[record]), x(records.at[record])];
  if (records.sent[record] === records.at[record]) {
    const short = Math.min(26, Math.abs(y2 - y1) / 2);
    return [x1, y1, x1 + short / 3, y1 + direction * short];
  }
  return [x1, y1, x2, y2];
}

// The visible part of a line: when zoomed in, its ends may be millions of pixels away.
function clip([x1, y1, x2, y2]) {
  if (x1 > -99 && x2 < view.width + 99) return [x1, y1, x2, y2];
  const at = (px) => y1 + ((px - x1) / (x2 - x1)) * (y2 - y1);
  const [left, right] = [Math.max(x1, -99), Math.min(x2, view.width + 99)];
  return [left, at(left), right, at(right)];
}

function drawMessage(cx, record, isChosen = false) {
  drawArrow(cx, clip(endsOf(record)), {
    isLost: isLost(record), isLate: isLate(record), isDuplicated: records.duplicated[record], isChosen,
  });
}

// A lost message ends in a cross, a late one is dashed, and a duplicated one is a double line.
function drawArrow(cx, [x1, y1, x2, y2], { isLost, isLate, isDuplicated, isChosen }) {
  const colour = isChosen ? colours.mark : isLost ? colours.bad : isLate ? colours.why : colours.faint;
  cx.globalAlpha = isChosen || isLost || isLate ? 1 : 0.55;
  cx.strokeStyle = cx.fillStyle = colour;
  cx.setLineDash(isLate ? [6, 4] : []);
  cx.lineWidth = (isChosen ? 2.2 : 1) + (isDuplicated ? 2.6 : 0);
  line(cx, x1, y1, x2, y2);
  if (isDuplicated) {
    cx.strokeStyle = colours.ground;
    cx.lineWidth = isChosen ? 2 : 1.4;
    cx.globalAlpha = 1;
    line(cx, x1, y1, x2, y2);
    cx.strokeStyle = colour;
  }
  cx.setLineDash([]);
  if (isLost) {
    cx.lineWidth = 1.6;
    line(cx, x2 - 3.5, y2 - 3.5, x2 + 3.5, y2 + 3.5);
    line(cx, x2 - 3.5, y2 + 3.5, x2 + 3.5, y2 - 3.5);
  } else {
    const angle = Math.atan2(y2 - y1, x2 - x1);
    cx.beginPath();
    cx.moveTo(x2, y2);
    for (const side of [angle + 2.75, angle - 2.75]) {
      cx.lineTo(x2 + 7 * Math.cos(side), y2 + 7 * Math.sin(side));
    }
    cx.fill();
  }
  cx.globalAlpha = cx.lineWidth = 1;
}

function drawMessages(cx) {
  const drawn = new Set();
  for (const record of view.arrows) {
    // Arrows that would cover each other are drawn once.
    const [x1, , x2] = endsOf(record).map(Math.round);
    const key = [x1, x2, records.from[record], records.node[record], isLost(record)].join(" ");
    if (drawn.has(key)) continue;
    drawn.add(key);
    drawMessage(cx, record);
  }
}

// Calls `visit` for each visible message, until it returns true.
function forEachVisible(visit) {
  const hiddenKinds = Uint8Array.from(run.kinds, (_, kind) => view.hiddenKinds.has(kind));
  const hiddenNodes = Uint8Array.from(laneOf, (_, node) => view.hiddenLanes.has(node));
  forEachMessage(view.from, view.from + view.span, (record) => {
    const isHidden = hiddenKinds[records.kind[record]]
      || hiddenNodes[records.from[record]] || hiddenNodes[records.node[record]];
    return !isHidden && visit(record);
  });
}

// Sets `view.arrows` to the visible messages, or to null if there are too many to draw.
function chooseArrows() {
  const arrows = [];
  forEachVisible((record) => arrows.push(record) > MAX_ARROWS);
  view.visible = arrows.length;
  view.arrows = arrows.length > MAX_ARROWS ? null : arrows;
}

// Draws bars for the number of messages that arrive at each lane, or are lost on the way.
function drawMessageCounts(cx) {
  const width = 3;
  const bins = Math.ceil(view.width / width);
  for (const lane of view.lanes) lane.bins = [new Uint16Array(bins), new Uint16Array(bins)];
  let most = 1;
  view.visible = 0;
  const scale = view.width / view.span / width;
  forEachVisible((record) => {
    view.visible++;
    const bin = Math.floor((records.at[record] - view.from) * scale);
    if (bin >= 0 && bin < bins) {
      most = Math.max(most, ++laneOf[records.node[record]].bins[isLost(record) ? 1 : 0][bin]);
    }
  });
  const room = Math.max(8, view.laneHeight / 2 - 26);
  const height = (number) => (room * Math.log2(1 + number)) / Math.log2(1 + most);
  for (const lane of view.lanes) {
    const floor = lane.y + view.laneHeight / 2 - 4;
    for (let bin = 0; bin < bins; bin++) {
      const [arrived, lost] = [lane.bins[0][bin], lane.bins[1][bin]];
      cx.fillStyle = colours.faint;
      cx.globalAlpha = 0.5;
      if (arrived) cx.fillRect(bin * width, floor - height(arrived), width - 1, height(arrived));
      cx.fillStyle = colours.bad;
      cx.globalAlpha = 1;
      if (lost) cx.fillRect(bin * width, floor, width - 1, -Math.max(2, height(lost) / 2));
    }
  }
  cx.globalAlpha = 1;
}

// ---- marks ----------------------------------------------------------------------------------------

// A triangle for newly committed entries, a dot for newly applied ones.
function drawProgress(cx, { states, y }) {
  const marks = [];
  for (let i = firstPosition(states.length, (i) => states[i].at >= view.from); i < states.length; i++) {
    const { at, before, commit, applied } = states[i];
    if (at > view.from + view.span) break;
    const px = x(at);
    const [commits, applies] = [commit > (before?.commit ?? 0), applied > (before?.applied ?? 0)];
    if ((commits || applies) && px - (marks.at(-1)?.px ?? -9) >= 9) {
      marks.push({ px, commits, applies, upTo: String(Math.max(commit, applied)) });
    }
  }
  const style = { size: 10, halo: true };
  marks.forEach(({ px, commits, applies, upTo }, position) => {
    cx.fillStyle = colours.ink;
    if (commits && !run.opaque) triangle(cx, px, y + 10);
    if (applies) dot(cx, px, y + 19);
    const room = (marks[position + 1]?.px ?? Infinity) - px - 12;
    if (widthOf(cx, upTo, style) <= room) label(cx, upTo, px + 6, y + 14, style);
  });
}

function triangle(cx, px, top) {
  cx.beginPath();
  for (const [dx, dy] of [[0, 0], [-3.5, 6], [3.5, 6]]) cx.lineTo(px + dx, top + dy);
  cx.fill();
}

function dot(cx, px, py) {
  cx.beginPath();
  cx.arc(px, py, 2, 0, 7);
  cx.fill();
}

function drawNotes(cx, lane) {
  const top = lane.y - view.laneHeight / 2 + 9;
  const marks = [];
  const all = lane.notes;
  for (let i = firstPosition(all.length, (i) => records.at[all[i]] >= view.from); i < all.length; i++) {
    const [record, px] = [all[i], x(records.at[all[i]])];
    if (px > view.width) break;
    const isNote = records.event[record] === "note";
    const last = marks.at(-1);
    if (px - (last?.px ?? -9) >= 9) marks.push({ px, isNote, record });
    else if (last.isNote && !isNote) Object.assign(last, { px, isNote, record }); // A crash or a boot replaces a note.
    else if (last.isNote && noteOf(record) === "shards") last.record = record;
  }
  const style = { size: 10.5, halo: true };
  marks.forEach(({ px, isNote, record }, position) => {
    const event = records.event[record];
    cx.fillStyle = cx.strokeStyle = isNote || event === "boot" ? colours.faint : colours.bad;
    diamond(cx, px, top, isNote);
    const room = (marks[position + 1]?.px ?? view.width) - px - 13;
    const text = isNote ? labelOf(record) : event;
    if (widthOf(cx, text, style) <= room) label(cx, text, px + 7, top, style);
  });
}

function diamond(cx, px, py, isHollow) {
  cx.beginPath();
  for (const [dx, dy] of [[0, -3.5], [3.5, 0], [0, 3.5], [-3.5, 0]]) cx.lineTo(px + dx, py + dy);
  cx.closePath();
  if (isHollow) cx.stroke(); else cx.fill();
}

// ---- everything -----------------------------------------------------------------------------------

function drawMoment(cx, time, colour, height, dash = []) {
  cx.strokeStyle = colour;
  cx.lineWidth = 1.5;
  cx.setLineDash(dash);
  line(cx, x(time), 0, x(time), height);
  cx.setLineDash([]);
  cx.lineWidth = 1;
}

function drawCursor(cx, height) {
  const time = records.at[view.cursor];
  drawMoment(cx, time, colours.mark, height);
  const lane = laneOf[records.node[view.cursor]];
  if (!lane || view.hiddenLanes.has(lane.node)) return;
  if (isMessage(view.cursor) && isLost(view.cursor)) return; // A lost message already has a cross.
  cx.lineWidth = 2;
  cx.strokeStyle = colours.mark;
  cx.fillStyle = colours.ground;
  cx.beginPath();
  cx.arc(x(time), lane.y, 5.5, 0, 7);
  cx.fill();
  cx.stroke();
  cx.lineWidth = 1;
}

function drawPicture() {
  const height = view.lanes.length * view.laneHeight;
  const cx = prepare(picture, view.width, height);
  view.lanes.forEach((lane, position) => {
    lane.y = (position + 0.5) * view.laneHeight;
    const above = view.lanes[position - 1];
    cx.strokeStyle = above && above.cluster !== lane.cluster ? colours.faint : colours.line;
    cx.globalAlpha = 0.8;
    if (position) line(cx, 0, position * view.laneHeight, view.width, position * view.laneHeight);
    cx.globalAlpha = 1;
    drawFaults(cx, lane);
  });
  chooseArrows();
  if (view.arrows) drawMessages(cx); else drawMessageCounts(cx);
  for (const lane of view.lanes) {
    if (lane.cluster === null) drawCalls(cx, lane);
    else if (count && !lane.states.length) drawUptime(cx, lane);
    drawTerms(cx, lane);
    nameFaults(cx, lane);
    drawProgress(cx, lane);
    drawNotes(cx, lane);
    drawMarkedCalls(cx, lane);
  }
  drawAdversary(cx, height);
  if (run.failure) drawMoment(cx, run.failure.at, colours.bad, height, [5, 3]);
  drawCursor(cx, height);
  if (isMessage(view.cursor) && isShown(view.cursor)) drawMessage(cx, view.cursor, true);
}
