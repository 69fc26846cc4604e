// Plays the run, and turns clicks, keys and addresses into requests to the simulator.

const state = {
  call: null, menu: null,
  // The simulator's latest answers. `time` is ahead of `now` by less than a millisecond.
  frame: null, plan: null, now: 0, time: 0,
  // Where the slider ends, and where playing pauses.
  horizon: 0, pauseAt: Infinity,
  isPlaying: false,
  lesson: null, step: 0,
  // Whether a click has put the focus where it is, and not the keyboard.
  isFocusClicked: false,
  // What the picture was built for.
  layout: null,
};
const LESSONS = [...document.querySelectorAll("template[data-lesson]")];
const situation = () => state.menu.situations.find((it) => it.name === state.plan.situation);
const options = (values, text = String) => values.map((value) => element("option", { value }, text(value)));

function notify(text) {
  const notice = $("#notice");
  [notice.textContent, notice.hidden] = [text, false];
  clearTimeout(notice.timer);
  notice.timer = setTimeout(() => { notice.hidden = true; }, 8000);
}

// ---- the run ----

// Sends a request, and shows the run after it. Returns whether the request was done.
function request(message) {
  let answer;
  try {
    answer = state.call(message);
  } catch (error) {
    notify(error instanceof Refusal ? error.message : "The simulator has stopped at an assertion. Reload the page.");
    play(false);
    if (error instanceof Refusal) return false;
    throw error;
  }
  Object.assign(state, answer, { time: answer.now });
  const { frame, plan, now } = state;
  if (answer.frame) {
    const layout = `${plan.situation} ${frame.servers.length}`;
    if (layout !== state.layout) rebuild(layout);
    drawPicture(frame);
    drawPanels(frame, now, situation().isSharded);
  }
  if (frame.failure || now >= state.pauseAt || now >= state.menu.end) play(false);
  state.horizon = Math.min(state.menu.end, Math.max(state.horizon, now, plan.lastAction + 1000));
  Object.assign($("#time"), { max: state.horizon, value: now });
  $("#clock").textContent = `${now} ms`;
  animate(frame, now, state.menu.delay, situation().longestTimeout);
  return true;
}

function rebuild(layout) {
  const { isSharded, hasStory } = situation();
  const ids = state.frame.servers.map((_, id) => `n${id}`);
  state.layout = layout;
  buildPicture(state.frame, isSharded);
  $("#client").replaceChildren(...options(state.frame.clients));
  $("#only").replaceChildren(...options(["", ...ids], (id) => `at ${id || "the leader"}`));
  $("#servers").value = ids.length;
  [$("#only").hidden, $("#move").hidden, $("#size").hidden] = [isSharded, !isSharded, hasStory];
}

function openRun(link) {
  closeMenu();
  state.pauseAt = Infinity;
  const horizon = state.horizon;
  state.horizon = 0;
  const isOpen = request({ open: link });
  if (!isOpen) state.horizon = horizon;
  if (!state.plan) return false;
  state.pauseAt = nextPause();
  [$("#situation").value, $("#seed").value] = [state.plan.situation, state.plan.seed];
  for (const box of document.querySelectorAll("#rules input")) box.checked = state.plan.broken.includes(box.value);
  remember();
  return isOpen;
}

// Opens the present run again, without the lines that begin with `old`, and with some new ones.
function change(old, ...lines) {
  const kept = state.call("share").link.split("&").filter((line) => !old.test(line));
  openRun([...kept, ...lines].join("&"));
}

function switchRule(name, isBroken) {
  change(new RegExp(`^break=${name}$`), ...(isBroken ? [`break=${name}`] : []));
}

function showHarm(rule, example) {
  keepRun();
  showLesson(null);
  openRun(`situation=${example}&break=${rule}&until=0`);
  play(true);
}

// Begins a run that no lesson describes.
function beginAnew(old, line) {
  keepRun();
  showLesson(null);
  change(new RegExp(`^(\\d|story|until|${old})`), line, "until=0");
}

function act(...actions) {
  const lines = state.call("share").link.split("&");
  const dropsLaterActions = lines.some((line) => Number.parseInt(line) > state.now);
  if (dropsLaterActions) keepRun();
  actions.every((action) => request({ act: action }));
  remember();
}

function seek(time) {
  request({ seek: Math.max(0, time) });
  rememberSoon();
}

function step() {
  play(false);
  request("step");
  rememberSoon();
}

function play(isOn) {
  if (isOn && state.frame.failure) return notify("The run has stopped. Go back in time, or switch the broken rule off.");
  if (isOn && state.now >= state.menu.end) return notify(`A run ends after ${state.menu.end / 1000} simulated seconds.`);
  if (isOn === state.isPlaying) return;
  state.pauseAt = nextPause();
  state.isPlaying = isOn;
  $("#play").textContent = isOn ? "Pause" : "Play";
  cancelAnimationFrame(play.next);
  let last = performance.now();
  const tick = (stamp) => {
    // A tab in the background gets no frames. The run doesn't jump when it returns.
    const passed = Math.min(100, Math.max(0, stamp - last));
    const time = Math.min(state.pauseAt, state.time + passed * $("#speed").value);
    last = stamp;
    if (Math.floor(time) > state.now) request({ seek: Math.floor(time) });
    if (!state.isPlaying) return;
    state.time = time;
    rememberSoon();
    animate(state.frame, time, state.menu.delay, situation().longestTimeout);
    play.next = requestAnimationFrame(tick);
  };
  if (isOn) play.next = requestAnimationFrame(tick);
  else remember();
}

// ---- the address ----

function openAddress() {
  const [url, link] = [location.href, location.hash.slice(1)];
  const settings = new URLSearchParams(link);
  const lesson = LESSONS.find((it) => it.dataset.lesson === settings.get("lesson"));
  if (settings.has("lesson") && !lesson) notify(`The lessons are ${LESSONS.map((it) => it.dataset.lesson).join(", ")}.`);
  showLesson(lesson, Number.parseInt(settings.get("step")) - 1 || 0);
  play(false);
  if (lesson && !settings.has("situation")) return playStep();
  if (link && openRun(link)) return;
  showLesson(null);
  openRun("until=0");
  // A wrong link stays in the address, where it can be corrected.
  setAddress(url);
  play(!link && !matchMedia("(prefers-reduced-motion)").matches);
}

// ---- lessons ----

function showLesson(lesson, step = 0) {
  const steps = lesson?.content.children ?? [];
  [state.lesson, state.step] = [lesson ?? null, Math.max(0, Math.min(step, steps.length - 1))];
  [$("#lessons").value, $("#pages").hidden] = [lesson?.dataset.lesson ?? "", !lesson];
  if (!lesson) {
    $("#text").replaceChildren($("#welcome").content.cloneNode(true));
    return $("#contents").append(...LESSONS.map(({ dataset }) =>
      element("li", {}, element("a", { href: `#lesson=${dataset.lesson}` }, dataset.title))));
  }
  const title = element("h2", {}, `${lesson.dataset.title} `, element("small", {}, `${state.step + 1} of ${steps.length}`));
  $("#text").replaceChildren(title, steps[state.step].cloneNode(true));
  $("#previous").disabled = state.step === 0 && lesson === LESSONS[0];
  $("#next").textContent = state.step + 1 < steps.length ? "Next ›" : lesson === LESSONS.at(-1) ? "Done" : "Next lesson ›";
}

// Playing pauses at the end of a lesson's step.
function nextPause() {
  const end = Number(state.lesson?.content.children[state.step].dataset.until);
  return state.now < end ? end : Infinity;
}

function playStep() {
  if (!state.lesson) return remember();
  openRun(state.lesson.content.children[state.step].dataset.run);
  // On a narrow screen, the text, the picture and the logs need all the height.
  if (matchMedia("(max-width: 760px)").matches) $("#lesson").scrollIntoView();
  play(true);
}

function goToStep(lesson, step = 0) {
  keepRun();
  showLesson(lesson, step);
  playStep();
}

function turnPage(by) {
  if (!state.lesson) return;
  const [step, at] = [state.step + by, LESSONS.indexOf(state.lesson)];
  if (step >= state.lesson.content.children.length) goToStep(LESSONS[at + 1]);
  else if (step >= 0) goToStep(state.lesson, step);
  else if (at > 0) goToStep(LESSONS[at - 1], LESSONS[at - 1].content.children.length - 1);
}

// ---- servers and links ----

function toggleLink(a, b) {
  act(`${isCut(state.frame, a, b) ? "mend" : "cut"} n${a} n${b}`);
}

function openMenu(id) {
  const [menu, { servers, cuts }] = [$("#menu"), state.frame];
  const { role, isPaused } = servers[id];
  const links = (verb) => servers.flatMap((_, other) => (other === id ? [] : [`${verb} n${id} n${other}`]));
  const choices = [
    role === "down" ? ["Restart", `restart n${id}`] : ["Crash", `crash n${id}`],
    role !== "down" && (isPaused ? ["Resume", `resume n${id}`] : ["Pause", `pause n${id}`]),
    ["follower", "candidate"].includes(role) && !isPaused && ["Time out now", `timeout n${id}`],
    ["Cut all its links", ...links("cut")],
    cuts.some((cut) => cut.includes(id)) && ["Mend all its links", ...links("mend")],
  ];
  menu.replaceChildren(...choices.filter(Boolean).map(([name, ...actions]) =>
    element("button", { onclick: () => (closeMenu(), act(...actions)) }, name)));
  menu.setAttribute("aria-label", `What to do with n${id}`);
  [menu.hidden, menu.opener] = [false, picture.servers[id].shape];
  const [frame, server] = [$("#frame"), picture.servers[id].body].map((it) => it.getBoundingClientRect());
  menu.style.left = `${Math.min(server.right - frame.left, frame.width - menu.offsetWidth)}px`;
  menu.style.top = `${server.top + server.height / 2 - frame.top}px`;
  menu.firstChild.focus({ preventScroll: true });
}

function closeMenu() {
  const menu = $("#menu");
  if (menu.contains(document.activeElement)) menu.opener.focus({ preventScroll: true });
  menu.hidden = true;
}

function ask(isWrite) {
  const [client, key, value, only] = ["#client", "#key", "#value", "#only"].map((it) => $(it).value.trim());
  if (![key, ...(isWrite ? [value] : [])].every((it) => /^[\w-]{1,12}$/.test(it))) {
    return notify("Keys and values have 1 to 12 of the characters a-z, A-Z, 0-9, - and _.");
  }
  act(isWrite ? `put ${client} ${key} ${value} ${only}` : `get ${client} ${key} ${only}`);
  // Different values show which write a read has seen.
  if (isWrite && /^\d{1,9}$/.test(value)) $("#value").value = Number(value) + 1;
}

// ---- dialogs ----

function share() {
  const texts = { ...state.call("share"), link: address(), fingerprint: state.frame.fingerprint };
  for (const [id, text] of Object.entries(texts)) $(`#${id}`).textContent = text;
  for (const button of document.querySelectorAll("[data-copy]")) button.textContent = "Copy";
  showDialog("#share-dialog");
}

async function copy({ target }) {
  const text = $(`#${target.dataset.copy}`);
  getSelection().selectAllChildren(text);
  // Without a secure address or a permission, the text is only selected.
  const isCopied = await navigator.clipboard?.writeText(text.textContent).then(() => true, () => false);
  target.textContent = isCopied ? "Copied" : "Selected";
}

function showTimeline() {
  URL.revokeObjectURL($("#save").href);
  const src = URL.createObjectURL(new Blob([state.call("timeline")], { type: "text/html" }));
  $("#save").href = src;
  // A new address in the same frame would add an entry to the history.
  $("iframe").replaceWith(element("iframe", { title: "Timeline", src }));
  showDialog("#timeline-dialog");
}

// Returns whether a key is meant for the control that has the focus. A control keeps the focus
// after a click, but then the space bar should still play and pause.
function isForControl({ key, target }) {
  if (target.matches("input:not([type=range], [type=checkbox])")) return true;
  if (key !== " ") return key === "0" && target.id === "shard";
  if ($("#menu").contains(target)) return true;
  const pressable = "button, select, summary, input[type=checkbox], [role=button]";
  return !state.isFocusClicked && target.matches(pressable);
}

function onKey(event) {
  if (event.key === "Escape") return closeMenu();
  if (["Tab", "Enter"].includes(event.key)) state.isFocusClicked = false;
  const hasModifier = event.ctrlKey || event.metaKey || event.altKey;
  if (hasModifier || isForControl(event) || $("dialog[open]")) return;
  const speed = $("#speed");
  const faster = (by) => { speed.selectedIndex = Math.max(0, Math.min(speed.length - 1, speed.selectedIndex + by)); };
  const run = {
    " ": () => play(!state.isPlaying), j: step, k: () => (play(false), seek(state.now - state.menu.delay)), 0: () => seek(0),
    "+": () => faster(1), "-": () => faster(-1), n: () => turnPage(1), p: () => turnPage(-1), "?": () => $("#help").click(),
  }[event.key];
  if (!run) return;
  event.preventDefault();
  event.stopPropagation();
  run();
}

function connect({ situations, rules, servers, shards }) {
  $("#situation").append(...situations.map((it) => element("option", { value: it.name }, it.title)));
  $("#lessons").append(...LESSONS.map(({ dataset }, at) => element("option", { value: dataset.lesson }, `${at + 1}. ${dataset.title}`)));
  $("#servers").append(...options(servers));
  $("#shard").append(...options([...Array(shards).keys()]));
  $("#rules").append(...rules.map(([name, title, where, example]) => element("li", {},
    element("label", {}, element("input", { type: "checkbox", value: name, onchange: ({ target }) => switchRule(name, target.checked) }),
    element("span", {}, `${title} `, element("span", { class: "note" }, `(${where})`))),
    element("button", { "data-rule": name, "aria-label": `Show the harm: ${title}`,
      onclick: () => showHarm(name, example) }, "Show"))));
  const clicks = {
    play: () => play(!state.isPlaying), step, rewind: () => seek(0), read: () => ask(false), share, timeline: showTimeline,
    previous: () => turnPage(-1), next: () => turnPage(1),
    again: () => goToStep(state.lesson, state.step),
    help: () => showDialog("#help-dialog"), labs: () => showDialog("#labs-dialog"),
  };
  const changes = {
    lessons: (name) => goToStep(LESSONS.find((it) => it.dataset.lesson === name)),
    situation: (name) => (beginAnew("situation|servers", `situation=${name}`), play(true)),
    servers: (count) => beginAnew("servers", `servers=${count}`),
    seed: (seed) => (/^\d+$/.test(seed.trim()) ? beginAnew("seed", `seed=${seed.trim()}`) : notify("A seed is a whole number such as 7.")),
  };
  for (const [id, onclick] of Object.entries(clicks)) $(`#${id}`).onclick = onclick;
  for (const [id, run] of Object.entries(changes)) $(`#${id}`).onchange = ({ target }) => run(target.value);
  for (const button of document.querySelectorAll("[data-copy]")) button.onclick = copy;
  $("#time").oninput = ({ target: { valueAsNumber } }) => (play(false), seek(valueAsNumber));
  $("#ask").onsubmit = (event) => (event.preventDefault(), ask(true));
  $("#move").onsubmit = (event) => (event.preventDefault(), act(`move ${$("#shard").value} ${$("#group").value}`));
  addEventListener("pointerdown", ({ target }) => $("#menu").contains(target) || closeMenu());
  addEventListener("pointerdown", () => { state.isFocusClicked = true; });
  addEventListener("keydown", onKey, true);
  addEventListener("resize", closeMenu);
  addEventListener("message", ({ source, data }) => {
    if (source === $("iframe").contentWindow && data === "escape") $("#timeline-dialog").close();
  });
  addEventListener("securitypolicyviolation", ({ effectiveDirective, disposition }) => {
    if (effectiveDirective === "frame-src" && disposition === "enforce") $("#no-frame").hidden = false;
  });
}

const ready = loadSimulator().then((call) => {
  Object.assign(state, { call, menu: call("menu") });
  drawLegend();
  connect(state.menu);
  connectHistory();
  openAddress();
  return performance.now();
}, (error) => {
  // Browsers have no type of error for this, but all name the policy.
  if (/Content.Security.Policy|CSP/i.test(error.message)) {
    $("#blocked strong").textContent = "The playground can't run: WebAssembly is blocked.";
  } else {
    $("#blocked").textContent = `This page needs WebAssembly and a browser of 2024 or later: ${error.message}`;
  }
  $("#blocked").hidden = false;
});
