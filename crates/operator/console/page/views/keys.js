// Hot keys, big keys and slow commands.

import { h } from "../dom.js";
import { bytes, clock, count, micros, plural } from "../format.js";
import { card, gaps, hint, loaded, meter, table } from "../parts.js";
import { keyAddress } from "./browser.js";

/** The text of an empty list to which some nodes have not contributed. */
const NONE_KNOWN = "None is known.";

export const TITLE = "Keys";
export const needs = () => ["keys"];

export function show(cluster, _, result) {
  const place = (key) => (cluster.is_cluster ? `slot ${key.slot} · ${key.node}` : `db ${key.db}`);
  const name = (key) => h("code", null, key.name || '""');
  const keyTable = ({ rows, gaps }, empty, title, format) =>
    table(rows, gaps.length > 0 ? NONE_KNOWN : empty, [
      ["Key", "long", (key) => (key.link ? h("a", { href: keyAddress(key.db, key.link) }, name(key)) : name(key))],
      ["Where", "optional.muted.small", (key) => [key.kind && `${key.kind} · `, place(key)]],
      ["", "optional", (key) => meter(key.figure / rows[0].figure)],
      [title, "number", (key) => format(key.figure)],
    ]);
  return loaded(result, ({ hot, big, slow, needs_login }) => [
    h(
      "div.columns.wide",
      null,
      card("Hot keys", "estimated from a sample", keyTable(hot, "No key is used often.", "Uses/s", count), gaps(hot.gaps)),
      card("Big keys", "above 1 KB", keyTable(big, "No key is big.", "Size", bytes), gaps(big.gaps)),
    ),
    card("Slow commands", "the latest in the slow logs", slowTable(slow), needs_login && login(), gaps(slow.gaps)),
  ]);
}

function login() {
  return h("p.muted", null, h("a", { href: `login${location.hash}` }, "Log in"), " to see the arguments.");
}

function slowTable({ rows, gaps }) {
  const command = ({ words, left_out }) => [
    words.map((word) => h("code.word", null, word === "" ? '""' : word)),
    left_out > 0 && hint(`and ${plural(left_out, "argument")}`),
  ];
  return table(rows, gaps.length > 0 ? NONE_KNOWN : "No command was slow.", [
    ["Time", "muted", (row) => clock(row.ended_s * 1000)],
    ["Command", "long", command],
    ["User", "optional.small.name", (row) => row.user && h("code", null, row.user)],
    ["Client", "optional.muted.small.name", (row) => (row.client_name ? h("code", null, row.client_name) : row.client)],
    ["Node", "optional.muted.small", (row) => row.node],
    ["Took", "number", (row) => micros(row.took_us)],
  ]);
}
