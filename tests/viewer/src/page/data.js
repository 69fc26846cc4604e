"use strict";
// The run from the page's JSON, and indexes to search it quickly.
// A record is identified by its position in the trace. Times are in nanoseconds.

const run = JSON.parse(document.getElementById("data").textContent);
const records = run.records;
const count = records.number.length;
const NONE = -1;

records.event = records.event.map((event) => run.events[event]);
for (const column of ["number", "at", "sent", "origin"]) {
  records[column] = Float64Array.from(records[column]);
}
for (const column of ["node", "from", "kind", "loss", "duplicated", "text"]) {
  records[column] = Int32Array.from(records[column]);
}

const isMessage = (record) => record < count && records.from[record] !== NONE;
const isLost = (record) => records.loss[record] !== NONE;
const isLate = (record) => records.at[record] - records.sent[record] > run.late;
const textOf = (record) => run.texts[records.text[record]];
const noteOf = (record) => textOf(record).split(": ")[0];

// Binary search: the first position in [0, length) for which `test` is true. `test` must stay true
// from there on.
function firstPosition(length, test) {
  let [low, high] = [0, length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (test(middle)) high = middle; else low = middle + 1;
  }
  return low;
}

const firstRecordOf = (event) => firstPosition(count, (record) => records.number[record] >= event);

// Messages in the order of their arrival. `earliestSent[i]` is the earliest send time from position
// `i` on, so that a search can stop early.
const messages = Int32Array.from({ length: count }, (_, record) => record).filter(isMessage);
const earliestSent = new Float64Array(messages.length + 1).fill(Infinity);
for (let i = messages.length - 1; i >= 0; i--) {
  earliestSent[i] = Math.min(earliestSent[i + 1], records.sent[messages[i]]);
}

// Calls `visit` for each message in flight at any time in [from, to], until it returns true.
function forEachMessage(from, to, visit) {
  let i = firstPosition(messages.length, (position) => records.at[messages[position]] >= from);
  for (; i < messages.length && earliestSent[i] <= to; i++) {
    if (records.sent[messages[i]] <= to && visit(messages[i]) === true) return;
  }
}

// Each node has a lane: servers first, cluster by cluster, then clients.
const clusterOf = new Array(run.nodes.length).fill(null);
run.clusters.forEach(({ nodes }, number) => nodes.forEach((node) => { clusterOf[node] = number; }));

const lanes = run.nodes.map((label, node) => ({
  node, name: `n${node}`, label, cluster: clusterOf[node],
  records: [], notes: [], states: [], terms: [], faults: [], calls: [],
}));
lanes.sort((a, b) => (a.cluster ?? 1e9) - (b.cluster ?? 1e9) || a.node - b.node);
const laneOf = new Array(run.nodes.length);
for (const lane of lanes) laneOf[lane.node] = lane;

const notesWithoutLane = [];
for (let record = 0; record < count; record++) {
  const lane = laneOf[records.node[record]];
  if (!lane && records.event[record] === "note") notesWithoutLane.push(record);
  if (!lane) continue;
  lane.records.push(record);
  const isMark = ["note", "boot", "crash", "disk lost"].includes(records.event[record]);
  if (isMark && !run.hidden_notes.includes(noteOf(record))) lane.notes.push(record);
}
for (const period of run.faults) laneOf[period.node].faults.push(period);
for (const call of run.calls) laneOf[call.node]?.calls.push(call);

const notes = lanes.flatMap((lane) => lane.notes).concat(notesWithoutLane).sort((a, b) => a - b);

// The first record of the step after which the run failed. Messages that were lost or duplicated when
// that step sent them have later numbers.
function findFailure() {
  if (!run.failure || !count) return null;
  let record = Math.max(0, firstRecordOf(run.failure.event + 1) - 1);
  while (record > 0 && ["drop", "copy"].includes(records.event[record])) record--;
  return firstRecordOf(records.number[record]);
}
const failureRecord = findFailure();

// Formats a time with enough digits to show differences of `precision`.
function timeText(time, precision = 1000) {
  const [unit, size] = precision >= 1e8 ? ["s", 1e9] : precision >= 1e3 ? ["ms", 1e6] : ["µs", 1e3];
  const digits = Math.max(0, Math.ceil(Math.log10(size / precision) - 1e-9));
  return `${(time / size).toLocaleString("en", {
    minimumFractionDigits: digits, maximumFractionDigits: digits,
  })} ${unit}`;
}

const durationText = (time) => timeText(time, Math.max(1, 10 ** Math.floor(Math.log10(time) - 1)));
