// Fills the panels around the picture: logs, operations, events and promises.

// How many indexes of the logs are shown.
const COLUMNS = 40;

const PROMISES = {
  "election safety": "A term has at most one leader.",
  "leader append-only": "A leader never changes or deletes its own entries.",
  "log matching": "Two logs with the same entry are equal up to that entry.",
  "leader completeness": "A leader has all entries that were committed in earlier terms.",
  "state machine safety": "No two servers apply different commands at the same index.",
  "linearizability": "To its clients, the store looks like a single server.",
};

function logRows(servers, firstId, title) {
  const last = Math.max(3, ...servers.map((it) => it.entries.at(-1)?.[0] ?? it.snapshot));
  const first = Math.max(1, last - COLUMNS + 1);
  const indexes = Array.from({ length: last - first + 1 }, (_, at) => first + at);
  const cell = (server, index) => {
    const [, term, command] = server.entries.find((entry) => entry[0] === index) ?? [];
    if (index <= server.snapshot) {
      return element("span", { class: "cell snapshot", title: `entry ${index} is in the snapshot` }, index === server.snapshot ? "snap" : "");
    }
    if (!term) return element("span", { class: "cell" });
    const isCommitted = index <= server.commit;
    const fill = isCommitted ? `background:${termColour(term)};color:${termTextColour(term)}` : "";
    return element("span", {
      class: isCommitted ? "cell entry" : "cell entry open", style: `border-color:${termColour(term)};${fill}`,
      title: `entry ${index}, term ${term}, ${isCommitted ? "" : "not known to be "}committed: ${command}`,
    }, `t${term}\n${command}`);
  };
  const rows = servers.map((server, at) => element("div", { class: `row ${server.role}` },
    element("b", {}, `n${firstId + at}`), ...indexes.map((index) => cell(server, index)),
    element("span", { class: "state", title: "what the server has applied" }, server.state.join(", "))));
  return [element("div", { class: "row" }, element("b"), ...indexes.map((index) => element("span", { class: "cell index" }, String(index))),
    element("span", { class: "state" }, title)), ...rows];
}

function drawLogs({ servers }, isSharded) {
  const logs = $("#logs");
  logs.classList.toggle("compact", isSharded);
  const wasAtEnd = logs.scrollLeft + logs.clientWidth >= logs.scrollWidth - 2;
  const data = servers.map((it) => [it.role === "down", it.commit, it.snapshot, it.entries, it.state]);
  const hasChanged = refill(logs, data, () => isSharded
    ? CLUSTERS.flatMap((name, at) => logRows(servers.slice(3 * at, 3 * at + 3), 3 * at, name))
    : logRows(servers, 0, "applied"));
  if (hasChanged && wasAtEnd) logs.scrollLeft = logs.scrollWidth;
}

function drawPromises({ failure, isUndecided }, now) {
  const names = new Set([...Object.keys(PROMISES), ...(failure ? [failure.property] : [])]);
  refill($("#promises"), [failure?.property, isUndecided], () => [...names].map((name) => {
    const isViolated = failure?.property === name;
    const title = isViolated ? `✕ ${name} is violated`
      : isUndecided && name === "linearizability" ? `? ${name}: too many open writes to check` : `✓ ${name}`;
    return element("li", { class: isViolated ? "violated" : null }, element("details", { open: isViolated ? "" : null },
      element("summary", {}, title), element("p", {}, PROMISES[name] ?? "A further check of the simulator.")));
  }));
  $("#banner").hidden = !failure;
  if (!failure) return;
  $("#banner strong").textContent = `At ${now} ms, ${failure.property} is violated:`;
  // The monitor quotes the bytes of commands.
  $("#banner span").textContent = failure.facts.replace(/the command .* at index (\d+), but .* was applied there before/s,
    "another command at index $1 than other servers") + ".";
}

function drawPanels(frame, now, isSharded) {
  const line = (at, ...rest) => element("li", {}, element("time", {}, at.toFixed(0)), ...rest);
  drawLogs(frame, isSharded);
  drawPromises(frame, now);
  refill($("#story"), frame.story, () => [frame.story ?? ""]);
  refill($("#events"), frame.events, () => frame.events.map(([at, text]) =>
    line(at, element("span", { class: text.includes("broke a rule") ? "violated" : null }, text))));
  refill($("#calls"), frame.calls, () => frame.calls.map((call) => line(call.began, call.what, element("i", {}, call.state))));
}
