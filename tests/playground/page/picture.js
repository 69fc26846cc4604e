// Draws servers, links and messages.

const RADIUS = 25;
const RING = RADIUS + 6;
const circle = (r) => `M${-r} 0a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`;
// Each kind of message has a shape of its own.
const MESSAGES = {
  vote: ["asks for a vote", circle(6.5)],
  append: ["entries", "M-7-7h14v14h-14z"],
  heartbeat: ["heartbeat or probe", circle(4)],
  snapshot: ["snapshot or shard", "M0-11 11 0 0 11-11 0z"],
  yes: ["yes", `${circle(6)}M-3 0l2 2.5 4-5`],
  no: ["no", "M-5-5 5 5M5-5-5 5"],
  request: ["request", "M0-7 6 5H-6z"],
  answer: ["answer", "M0 7 6-5H-6z"],
};
const CLUSTERS = ["master", "group 1", "group 2"];

const picture = { places: [], servers: [], links: [], flights: [] };

// Returns the size of the picture, and the place of each node: the servers, the clients, and the client of the master.
function layOut(servers, isSharded) {
  const around = (count, x, y, r) => Array.from({ length: count }, (_, at) => {
    const angle = 2 * Math.PI * at / count;
    return { x: x + r * Math.sin(angle), y: y - r * Math.cos(angle) };
  });
  if (isSharded) {
    const groups = [[240, 112], [115, 345], [365, 345]].flatMap(([x, y]) => around(3, x, y, 68));
    return [480, 450, [...groups, { x: 30, y: 120 }, { x: 450, y: 120 }, { x: 420, y: 25 }]];
  }
  const height = { 3: 345, 5: 395 }[servers] ?? 430;
  return [480, height, [...around(servers, 240, 210, 150), { x: 28, y: 28 }, { x: 452, y: 28 }]];
}

function buildPicture(frame, isSharded) {
  const [width, height, places] = layOut(frame.servers.length, isSharded);
  const button = (attributes, click, ...children) => element("svg:g", {
    ...attributes, role: "button", tabindex: 0, onclick: click,
    onkeydown: (event) => ["Enter", " "].includes(event.key) && (event.preventDefault(), click(event)),
  }, ...children);
  const at = ({ x, y }) => `translate(${x} ${y})`;
  $("#cluster").setAttribute("viewBox", `0 0 ${width} ${height}`);
  picture.places = places;
  picture.links = frame.servers.flatMap((_, b) => frame.servers.slice(0, b).map((_, a) => {
    const [one, other] = [places[a], places[b]];
    const ends = { x1: one.x, y1: one.y, x2: other.x, y2: other.y };
    const middle = { x: (one.x + other.x) / 2, y: (one.y + other.y) / 2 };
    const angle = Math.atan2(other.y - one.y, other.x - one.x) * 180 / Math.PI;
    const isFar = isSharded && Math.floor(a / 3) !== Math.floor(b / 3);
    return { a, b, shape: button({ id: `link-${a}-${b}`, class: isFar ? "link far" : "link" }, () => toggleLink(a, b),
      element("svg:line", { ...ends, class: "wire" }), element("svg:line", { ...ends, class: "reach" }),
      element("svg:path", { class: "gap", transform: `${at(middle)} rotate(${angle})` })) };
  }));
  picture.servers = frame.servers.map((_, id) => {
    // The label of the uppermost server is above it, away from the links.
    const isAbove = !isSharded && id === 0;
    const parts = {
      rim: element("svg:circle", { class: "rim", r: RING + 2 }),
      ring: element("svg:circle", { class: "ring", r: RING, pathLength: 1, transform: "rotate(-90)" }),
      body: element("svg:circle", { class: "body", r: RADIUS }),
      name: element("svg:text", { class: "name", y: -2 }, `n${id}`),
      term: element("svg:text", { y: 13 }),
      role: element("svg:text", { class: "role halo", y: isAbove ? -RING - 9 : RING + 17 }),
    };
    return { ...parts, shape: button({ id: `server-${id}`, transform: at(places[id]) }, () => openMenu(id), ...Object.values(parts)) };
  });
  const clients = places.slice(frame.servers.length).map((place, number) => {
    const [name, half] = frame.clients[number] ? [frame.clients[number], 17] : ["admin", 30];
    return element("svg:g", { class: "client", transform: at(place) },
      element("svg:rect", { x: -half, y: -15, width: 2 * half, height: 30, rx: 5 }), element("svg:text", { y: 5 }, name));
  });
  const titles = [[140, 40], [48, 236], [432, 236]].filter(() => isSharded)
    .map(([x, y], number) => element("svg:text", { x, y, "font-weight": 700 }, CLUSTERS[number]));
  $("#links").replaceChildren(...picture.links.map((it) => it.shape));
  $("#nodes").replaceChildren(...titles, ...clients, ...picture.servers.map((it) => it.shape));
}

const isCut = (frame, a, b) => frame.cuts.some((cut) => cut.includes(a) && cut.includes(b));

function drawPicture(frame) {
  for (const { a, b, shape } of picture.links) {
    const cut = shape.classList.toggle("cut", isCut(frame, a, b));
    const works = (from, to) => !frame.cuts.some((it) => it[0] === from && it[1] === to);
    shape.lastChild.setAttribute("d", works(a, b) ? "M-8 0H8M3-5 8 0 3 5" : works(b, a) ? "M8 0H-8M-3-5-8 0-3 5" : "M-5 6-1-6M1 6 5-6");
    shape.setAttribute("aria-label", `${cut ? "Mend" : "Cut"} the link between n${a} and n${b}`);
  }
  frame.servers.forEach((server, id) => {
    const { shape, body, name, term, role } = picture.servers[id];
    const isDown = server.role === "down";
    const voted = server.role === "follower" && server.vote !== null && frame.servers.length < 9;
    const text = server.isPaused && !isDown ? "paused" : voted ? `voted for n${server.vote}` : server.role;
    if (!refill(role, [text, server.term], () => [text])) return;
    shape.setAttribute("class", `server ${server.role}`);
    shape.setAttribute("aria-label", `n${id}, ${text}, term ${server.term}`);
    body.style.fill = isDown ? "var(--ground)" : termColour(server.term);
    name.style.fill = term.style.fill = isDown ? "var(--faint)" : termTextColour(server.term);
    term.textContent = `t${server.term}`;
  });
  picture.flights = frame.flights.map((flight) => {
    const shape = element("svg:path", { class: `message ${flight.kind}`, d: MESSAGES[flight.kind][1] }, element("svg:title", {}, flight.text));
    return { ...flight, shape };
  });
  $("#flights").replaceChildren(...picture.flights.map((it) => it.shape));
}

// Moves messages and timers to where they are at a time.
function animate(frame, time, delay, longestTimeout) {
  for (const { from, to, sent, isLost, shape } of picture.flights) {
    const [one, other] = [picture.places[from], picture.places[to]];
    const [dx, dy] = [other.x - one.x, other.y - one.y];
    const [length, done] = [Math.hypot(dx, dy), Math.max(0, time - sent) / delay];
    const way = (RING + (length - 2 * RING) * done) / length;
    // Messages keep to the right, so that the two directions don't cover each other.
    const [x, y] = [one.x + dx * way - 5 * dy / length, one.y + dy * way + 5 * dx / length];
    shape.setAttribute("transform", `translate(${x.toFixed(1)} ${y.toFixed(1)})`);
    shape.style.display = done >= (isLost ? 0.5 : 1) ? "none" : "";
  }
  frame.servers.forEach((server, id) => {
    const waits = ["follower", "candidate"].includes(server.role);
    const left = waits ? Math.max(0, server.timeout - time) / longestTimeout : 0;
    picture.servers[id].ring.setAttribute("stroke-dasharray", `${left.toFixed(3)} 1`);
  });
}

function drawLegend() {
  $("#legend").replaceChildren(...Object.entries(MESSAGES).map(([kind, [name, d]]) => element("span", {},
    element("svg:svg", { viewBox: "-13 -13 26 26", "aria-hidden": true }, element("svg:path", { class: `message ${kind}`, d })), name)));
}
