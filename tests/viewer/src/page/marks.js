// What explains a failure: marked operations, their lanes, and the moves of an adversary.

/* global run, records, lanes, laneOf, notes, view, colours, NONE, failureRecord, firstRecordOf,
   stateAfter, textOf, noteOf, x, box, label, drawMoment, element, showMoment, layOut, showChoices */
/* exported openingMark, arrangeLanes, drawMarkedCalls, drawAdversary, markButtons */

const MAX_CLIENT_LANES = 50; // A browser draws nothing on a canvas that is too high.
const MARK_STYLES = {
  WrongReply: { word: "wrong reply", colour: "bad", dash: [] },
  Conflict: { word: "conflicts", colour: "why", dash: [5, 3] },
  Stuck: { word: "stuck", colour: "bad", dash: [] },
};

// The record that tells most about an operation: its reply. If it never returned, the last message
// from a leader, or else its beginning. Returns undefined if the trace doesn't have the operation.
function recordOfCall({ node, from, to }) {
  const during = laneOf[node].records
    .filter((record) => records.at[record] >= from && records.at[record] <= (to ?? run.end));
  const received = during
    .filter((record) => records.event[record] === "deliver" && records.at[record] > from);
  if (to !== null) return received.at(-1) ?? during.at(-1);
  const isFromLeader = (record) =>
    stateAfter(laneOf[records.from[record]], records.number[record])?.role === 2;
  const beginning = during.find((record) => records.event[record] === "poke") ?? during[0];
  return received.findLast(isFromLeader) ?? beginning;
}

const markedCalls = run.marks.flatMap(({ kind, call: position }) => {
  const call = run.calls[position];
  if (!laneOf[call?.node]) return [];
  return [{ ...call, ...MARK_STYLES[kind], kind, record: recordOfCall(call) }];
});

// The mark at which the page opens, if any. The beginning of a stuck move says more than a client
// that waits because of it.
function openingMark() {
  const [first] = markedCalls;
  if (first?.record === undefined) return null;
  const isMoveStuck = notes.some((record) => noteOf(record) === "stuck from here");
  return isMoveStuck ? null : first;
}

// Moves the marked clients to the top, followed by the cluster at the failure. Of many clients,
// hides those that have been quiet for the longest time.
function arrangeLanes() {
  if (failureRecord === null) return;
  const record = openingMark()?.record ?? failureRecord;
  const marked = markedCalls.map(({ node }) => laneOf[node]);
  if (marked.length) {
    const cluster = laneOf[records.node[record]]?.cluster ?? laneOf[records.from[record]]?.cluster;
    const servers = run.clusters[cluster]?.nodes.map((node) => laneOf[node]) ?? [];
    lanes.splice(0, lanes.length, ...new Set([...marked, ...servers, ...lanes]));
  }
  const others = lanes.filter((lane) => lane.cluster === null && !marked.includes(lane));
  const latest = (lane) => lane.records.findLast((it) => it <= record) ?? NONE;
  others.sort((a, b) => latest(b) - latest(a));
  for (const { node } of others.slice(MAX_CLIENT_LANES)) view.hiddenLanes.add(node);
}

// Shows the record of a mark, with the other marked operations if they are near.
function showMark({ node, record, from, kind }) {
  if (view.hiddenLanes.delete(node)) {
    showChoices();
    layOut();
  }
  const at = records.at[record];
  const cursor = firstRecordOf(records.number[record]);
  if (kind === "Stuck") return showMoment(at, 2e9, cursor);
  const near = markedCalls.map((it) => it.to ?? it.from).filter((time) => at - time < 5e9);
  const span = Math.min(7e9, Math.max(2e7, (at - Math.min(from, ...near)) * 1.6));
  showMoment(at, span, cursor, 0.75);
}

function markButtons() {
  return markedCalls.map((mark) => element("button", {
    click: () => showMark(mark), disabled: mark.record === undefined, title: mark.text,
    style: `color:var(--${mark.colour})`,
  }, `${mark.word}: client n${mark.node}, ${mark.text}`));
}

// Frames and names the marked operations of a lane. An arrow points to those that are out of view.
function drawMarkedCalls(cx, { node, y }) {
  markedCalls.filter((it) => it.node === node).forEach((mark, position) => {
    const [left, right] = [Math.max(-9, x(mark.from)), Math.min(view.width + 9, x(mark.to ?? run.end))];
    const colour = colours[mark.colour];
    let text = mark.word;
    if (right < 0) text = `← ${text}`;
    else if (left > view.width) text = `${text} →`;
    else {
      cx.save();
      cx.fillStyle = "transparent";
      cx.strokeStyle = colour;
      cx.lineWidth = 2.5;
      cx.setLineDash(mark.dash);
      box(cx, left - 3, y - 11, right - left + 6, 22);
      cx.stroke();
      cx.restore();
    }
    const start = Math.max(3, Math.min(left, view.width - 95));
    label(cx, text, start, y + (position % 2 ? 20 : -20), { colour, weight: 650, halo: true });
  });
}

const adversaryNotes = notes.filter((record) => noteOf(record) === "adversary");

// Draws each move of an adversary as a line across all lanes, with its text at the top.
function drawAdversary(cx, height) {
  const xOf = (record) => x(records.at[record]);
  const visible = adversaryNotes.filter((record) => xOf(record) >= 0 && xOf(record) <= view.width);
  visible.forEach((record, position) => {
    const end = position + 1 < visible.length ? xOf(visible[position + 1]) : view.width;
    const style = { colour: colours.ink, halo: true, maxWidth: end - xOf(record) - 8 };
    drawMoment(cx, records.at[record], colours.faint, height, [1, 4]);
    label(cx, textOf(record).replace("adversary: ", ""), xOf(record) + 4, view.laneHeight, style);
  });
}
