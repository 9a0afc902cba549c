// The card of the browser that shows the beginning of one value.

import { h, redraw } from "../dom.js";
import { get } from "../feed.js";
import { bytes, duration, plural, whole } from "../format.js";
import { hint, table } from "../parts.js";
import { series } from "./series.js";

/** The key of the list that is open, with the result of the request for its value. */
let chosen = null;

export const isChosen = (key) => chosen?.key.id === key.id;
export const ttl = (key) => (key.ttl_ms === null ? h("span.muted", null, "none") : duration(key.ttl_ms / 1000));
export const length = (key) => key.unit && plural(key.length, key.unit);

/** Opens a key, or none. */
export async function choose(key) {
  const own = (chosen = key && { key });
  if (!key) return;
  redraw();
  Object.assign(own, await get(`value?db=${key.db}&key=${key.hex}`));
  redraw();
  // In a narrow window the card is above the list.
  requestAnimationFrame(() => document.querySelector(".value")?.scrollIntoView({ block: "nearest" }));
}

export function valueCard() {
  if (!chosen) return h("section.card.value.empty.muted", null, "Choose a key to see its value.");
  const { key, data, error, status } = chosen;
  const again = h("button", { type: "button", onclick: () => choose(key) }, "Reload");
  const login = status === 403 && error.includes("login") && h("p", null, h("a", { href: `login${location.hash}` }, "Log in"));
  return h(
    "section.card.stack.value",
    { "data-key": key.id, "aria-label": "Value" },
    h("div.spread", null, h("h2", null, h("code", null, (key.name ?? data?.key?.name ?? "…") || '""')), again),
    data ? [data.key && facts(data.key), data.note ? h("p.muted", null, data.note) : [contents(data), escapes(data)]] : [h("p.muted", null, error ?? "Loading…"), login],
  );
}

function facts(key) {
  const expiry = key.ttl_ms === null ? "no TTL" : `TTL ${ttl(key)}`;
  return hint([key.kind, length(key), `${bytes(key.memory)} of memory`, expiry, `db ${key.db} on ${key.node}`].filter(Boolean).join(" · "));
}

function escapes({ rows }) {
  return rows.flat().some((cell) => cell.has_escapes) && hint("Bytes that are no text are shown as ", h("code", null, "\\xff"), ".");
}

function cell({ text, left_out }) {
  const isEmpty = text === "" && left_out === 0;
  return [h("code", null, text), isEmpty && h("span.muted.small", null, "empty"), left_out > 0 && h("span.muted.small", null, ` … and ${bytes(left_out)} more`)];
}

/** Returns the cell of the last column. If pairs of a field and a value follow it, it has their number. */
function lastCell([first, ...rest]) {
  if (rest.length === 0) return cell(first);
  const pairs = rest.flatMap((field, at) => (at % 2 === 0 && rest[at + 1] ? [h("span.pair", null, h("span.muted", null, cell(field), " "), cell(rest[at + 1]))] : []));
  const more = Number(first.text) - pairs.length;
  return [pairs, more > 0 && hint(`and ${plural(more, "more field")}`)];
}

function contents({ key, columns, rows }) {
  if (key.kind === "TSDB-TYPE") return series(key, rows[0]?.[0]?.text ?? "");
  if (columns.length === 0) return rows.map(([text]) => text && [text.left_out > 0 && hint("Only the beginning is shown."), h("div.text", null, cell(text))]);
  const column = (title, at) => (at === columns.length - 1 ? [title, "long", (row) => lastCell(row.slice(at))] : [title, "name", (row) => cell(row[at])]);
  const shown = rows.filter((row) => row.length >= columns.length);
  return [
    shown.length < key.length && hint(`${whole(shown.length)} of ${length(key)} are shown.`),
    table(shown, "The value is empty.", columns.map(column)),
  ];
}
