// Searches the words that the page shows for a record, and the failure.

const MAX_HITS_LISTED = 300;
let searchTexts = null; // Filled by the first search.

// Replacing single spaces too would make the first search of a long run ten times slower.
const normalise = (text) => text.toLowerCase().replace(/\s\s+|\n/g, " ");
const failureText = () => `${run.failure.property}: ${run.failure.facts}`;

// The row of a record without its time, and the other words that the panels and menus use for it.
function searchTextOf(record) {
  const words = [`${nameOf(records.node[record])} ${describe(record)}`, records.event[record]];
  if (isMessage(record)) {
    words.push(run.kinds[records.kind[record]][0]);
    if (isLate(record)) words.push("late");
    if (records.duplicated[record]) words.push("duplicated");
  }
  if (record === failureRecord) words.push(failureText());
  return normalise(words.join(" · "));
}

// The row of a hit. If the failure has the words that were searched for, its row shows them.
function hitText(record) {
  const query = normalise(byId("search").value.trim());
  if (record !== failureRecord || !normalise(failureText()).includes(query)) {
    return summaryOf(record);
  }
  return `${millis(records.at[record])}  ✕ ${failureText()}`;
}

function search(query) {
  const text = normalise(query.trim());
  searchTexts ??= Array.from({ length: count }, (_, record) => searchTextOf(record));
  view.hits = [];
  if (text) {
    for (let record = 0; record < count; record++) {
      if (searchTexts[record].includes(text)) view.hits.push(record);
    }
  }
  showHits();
  redraw();
}

// The position of the first hit at or after the cursor.
const hitAtCursor = () => firstPosition(view.hits.length, (i) => view.hits[i] >= view.cursor);

// Goes to the next hit, or with -1 to the previous one. After the last hit, starts again with the
// first.
function nextHit(by) {
  const { hits } = view;
  if (!hits.length) return;
  const here = hitAtCursor();
  const position = by > 0 ? here + (hits[here] === view.cursor ? 1 : 0) : here - 1;
  goTo(hits[(position + hits.length) % hits.length]);
}

function showHits() {
  const { hits } = view;
  const isSearching = byId("search").value.trim() !== "";
  const here = hitAtCursor();
  const number = hits[here] === view.cursor ? here + 1 : "–";
  const total = hits.length.toLocaleString("en");
  byId("found").textContent = isSearching ? `${number} / ${total}` : "";
  if (!isSearching) return byId("hits").replaceChildren();
  const first = Math.max(0, Math.min(here - 20, hits.length - MAX_HITS_LISTED));
  const listed = hits.slice(first, first + MAX_HITS_LISTED);
  const rest = hits.length - listed.length;
  byId("hits").replaceChildren(
    element("h2", {}, hits.length === 1 ? "1 hit" : `${total} hits`),
    ...listed.map((it) => jump(it, hitText(it), it === view.cursor ? "here" : null)),
    rest ? element("p", { class: "note" }, `and ${rest.toLocaleString("en")} more; n goes to the next hit`) : "",
  );
  const list = byId("hits");
  const row = list.querySelector(".here");
  list.scrollTop = row ? row.offsetTop - (list.clientHeight - row.offsetHeight) / 2 : 0;
}
