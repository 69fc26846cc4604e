// Keeps the run in the page's address, and earlier runs in the browser's history.

/* global $, state, play, openAddress */
/* exported rememberSoon, keepRun, showDialog, connectHistory */

const RELOAD_KEY = "playground run";
// `hash` is the part of the address that the page has written last.
const written = { hash: null, timer: null };

function address() {
  const { lesson, step } = state;
  const text = lesson ? `lesson=${lesson.dataset.lesson}&step=${step + 1}&` : "";
  return `${location.href.split("#")[0]}#${text}${state.call("share").link}`;
}

function setAddress(url) {
  clearTimeout(written.timer);
  written.timer = null;
  try {
    if (url !== location.href) history.replaceState(null, "", url);
  } catch { /* Safari refuses if a held key changes the address too often. */ }
  written.hash = location.hash;
}

function remember() {
  setAddress(address());
}

// Remembers a time that keeps changing. Browsers limit how often a page may change its address.
function rememberSoon() {
  written.timer ??= setTimeout(remember, 1000);
}

function catchUp() {
  if (written.timer !== null) remember();
}

// Leaves the run in the history, so that Back returns to it. Call this before replacing the run.
function keepRun(entryState = null) {
  remember();
  try {
    history.pushState(entryState, "");
  } catch { /* As in `setAddress`. */ }
}

// A dialog has its own entry in the history, so that Back closes it.
function showDialog(selector) {
  play(false);
  keepRun("dialog");
  $(selector).showModal();
}

function onPopState() {
  $("dialog[open]")?.close();
  if (location.hash !== written.hash) openAddress();
}

// A reload has chosen its address before the page learns of it, so the run goes through storage.
function saveForReload() {
  try {
    sessionStorage.setItem(RELOAD_KEY, written.timer === null ? location.href : address());
  } catch { /* If storage is blocked, the time is up to a second behind. */ }
}

function restoreAfterReload() {
  const isReload = performance.getEntriesByType("navigation")[0]?.type === "reload";
  try {
    const url = sessionStorage.getItem(RELOAD_KEY);
    sessionStorage.removeItem(RELOAD_KEY);
    if (isReload && url) setAddress(url);
  } catch { /* As in `saveForReload`. */ }
}

function connectHistory() {
  restoreAfterReload();
  addEventListener("pagehide", saveForReload);
  addEventListener("popstate", onPopState);
  // The user may be about to copy the address, or to follow a link.
  addEventListener("blur", catchUp);
  addEventListener("click", catchUp, true);
  for (const dialog of document.querySelectorAll("dialog")) {
    dialog.addEventListener("close", () => {
      if (history.state === "dialog" && !$("dialog[open]")) history.back();
    });
  }
}
