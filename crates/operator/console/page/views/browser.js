// The browser for keys: a search by the pattern behind the slash, and the value of one key. An address may also name that key:
// #browse/PATTERN/DB/ID.

import { h, redraw } from "../dom.js";
import { bytes, percent, plural, whole } from "../format.js";
import { card, hint, table } from "../parts.js";
import { Search } from "../search.js";
import { SLOTS } from "../shards.js";
import { choose, isChosen, length, ttl, valueCard } from "./value.js";

const MOST_GAPS = 8;

export const TITLE = "Browse";
export const needs = () => [];

/** Returns the address that searches for a key, and opens it at once if it has an id. */
export const keyAddress = (db, { pattern, id }) => `#browse/${encodeURIComponent(pattern)}${id === null ? "" : `/${db}/${id}`}`;

let search = null;
/** The address whose key has been opened. */
let followed = null;

/** Opens the key that the address names, once for each time that the user comes to it. */
function follow() {
  const [, db, hex] = location.hash.match(/^#browse\/[^/]*\/(\d+)\/([0-9a-f]*)$/) ?? [];
  if (db && followed !== location.hash) choose({ id: `${db} ${hex}`, db, hex });
  followed = location.hash;
}
addEventListener("hashchange", () => (followed = null));

function begin(pattern) {
  search?.stop();
  search = new Search(pattern);
  choose(null);
}

export function show(_, pattern) {
  if (search?.pattern !== pattern) begin(pattern);
  follow();
  return [form(pattern), missing([...search.gaps.values()]), h("div.columns.wide", { "data-key": "browser" }, list(search), valueCard())];
}

function form(pattern) {
  const onsubmit = (event) => {
    event.preventDefault();
    const typed = event.currentTarget.elements.pattern.value.toWellFormed();
    if (typed === pattern) begin(typed);
    location.hash = `browse/${encodeURIComponent(typed)}`;
    redraw();
  };
  // What the user is typing stays until the address names another pattern.
  const update = (input) => input.shown === pattern || (input.value = input.shown = pattern);
  const input = h("input", { name: "pattern", "aria-label": "Pattern", placeholder: "A pattern, such as user:*", autocomplete: "off", spellcheck: "false", update });
  return h("form.search", { role: "search", onsubmit }, input, h("button", null, "Search"));
}

function missing(gaps) {
  if (gaps.length === 0) return null;
  const lines = gaps.slice(0, MOST_GAPS).map((gap) => `${gap.node}: ${gap.reason}`);
  if (gaps.length > MOST_GAPS) lines.push(`and ${gaps.length - MOST_GAPS} more`);
  return h(
    "section.card.stack.finding.warning",
    { "data-key": "missing" },
    h("h3", null, "Keys may be missing from this list"),
    h("ul.places", null, lines.map((line) => h("li", null, line))),
  );
}

function list({ keys, dropped, gaps, reached, error, isBusy }) {
  const rows = [...keys.values()];
  const hasDatabases = reached?.[0] > 0 || rows.some((key) => key.db > 0);
  const name = (key) =>
    key.hex === null
      ? [h("code", null, key.name), hint(`The name has ${bytes(key.name_bytes)}, which is too long to open the key.`)]
      : h("button.key", { type: "button", "aria-current": isChosen(key) && "true", onclick: () => choose(key) }, h("code", null, key.name || '""'));
  const columns = [
    ["Key", "long", name],
    ...(hasDatabases ? [["DB", "number", (key) => String(key.db)]] : []),
    ["Type", "", (key) => key.kind],
    ["Length", "number.optional.muted.small", length],
    ["TTL", "number", ttl],
    ["Size", "number", (key) => bytes(key.memory)],
  ];
  const progress = reached ? `${percent(reached[1] / SLOTS)}${hasDatabases ? ` of database ${reached[0]}` : ""} searched` : gaps.size > 0 ? "incomplete" : "complete";
  const empty = reached ? "No key has been found yet." : gaps.size > 0 ? "No key has been found." : "No key that you may read matches.";
  return card(
    "Keys",
    `${plural(dropped + rows.length, "key")} · ${progress}`,
    dropped > 0 && hint(`The first ${whole(dropped)} are no longer listed.`),
    (rows.length > 0 || !error) && table(rows, empty, columns),
    error && h("p.warning.toned", null, error),
    reached && h("div", null, h("button", { type: "button", onclick: () => search.goOn() }, isBusy ? "Searching…" : error ? "Try again" : "Search on")),
  );
}
