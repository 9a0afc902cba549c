// Parts that several views have.

import { h } from "./dom.js";
import { plural, some } from "./format.js";

/** Returns a card with a title, and something at its right. */
export function card(title, aside, ...content) {
  const head = h("div.spread", null, h("h2", null, title), typeof aside === "string" ? hint(aside) : aside);
  return h("section.card.stack", { "data-key": title }, head, content);
}

export const hint = (...text) => h("p.muted.small", null, text);
export const status = (tone, text) => h(`span.status.${tone}`, null, text);
export const swatch = (colour) => h("span.swatch", { style: { "--tone": colour } });
export const sum = (values) => values.reduce((total, value) => total + (value ?? 0), 0);

/** Returns a bar that is filled to a part between 0 and 1. */
export function meter(part, tone = "") {
  const width = `${(100 * Math.min(part || 0, 1)).toFixed(1)}%`;
  return h(`span.meter.${tone}`, { "aria-hidden": "true" }, h("span", { style: { width } }));
}

/**
 * Returns a table, or the text `empty`. A column is its title, its classes, and a function from a row to its cell. `below` may
 * give a row a second line, which has the whole width.
 */
export function table(rows, empty, columns, below) {
  if (rows.length === 0) return h("p.muted", null, empty);
  const head = columns.map(([title, classes]) => h(`th.${classes}`, { scope: "col" }, title));
  const second = (row, content) => content && h("tr.below", { "data-key": `below ${row.id}` }, h("td", { colspan: columns.length }, content));
  const line = (row) => [h("tr", { "data-key": row.id }, columns.map(([, classes, cell]) => h(`td.${classes}`, null, cell(row)))), second(row, below?.(row))];
  return h("div.scroller", null, h("table", null, h("thead", null, h("tr", null, head)), h("tbody", null, rows.map(line))));
}

/** Returns a line for each reason for which nodes have not told something. */
export function gaps(list) {
  const reasons = [...new Set(list.map((gap) => gap.reason))];
  const nodes = (reason) => list.filter((gap) => gap.reason === reason).map((gap) => gap.node);
  return reasons.map((reason) => hint(`Nothing from ${some(nodes(reason), 3)}: ${reason}`));
}

/** Returns how many of these nodes a sum lacks, in words, or false. `noun` says what a node stands for. */
export function lack(nodes, noun) {
  const silent = nodes.filter((node) => !node.figures && node.silence).length;
  return silent > 0 && `without ${silent} of ${plural(nodes.length, noun)}`;
}

/** Returns what `show` makes of the data of a result of the feed, or why there is none. */
export function loaded(result, show) {
  if (!result.data) return h("p.card.muted", null, result.error ?? "Loading…");
  return [result.error && hint(`These figures are not renewed. ${result.error}`), show(result.data)];
}

/** Returns a link to the figures of a node. */
export function nodeLink(node) {
  return node.figures ? h("a", { href: `#nodes/${encodeURIComponent(node.id)}` }, node.address) : node.address;
}

/** Returns the host name and the zone of a node, if it has any. */
export function whereabouts({ hostname, zone }) {
  return (hostname || zone) && h("p.muted.small.whereabouts", null, hostname && h("span", { title: hostname }, hostname), zone && h("span", null, `zone ${zone}`));
}

/** Returns the part of the lookups that were hits, or null if there were none. */
export function hitRate(counts) {
  const [hits, misses] = ["hits", "misses"].map((name) => sum(counts.map((one) => one?.[name])));
  return hits + misses > 0 ? hits / (hits + misses) : null;
}

/** Returns a list from which a node is chosen for a view. `all` is the text of the choice of no node, if there is one. */
export function nodeChoice(view, nodes, chosen, all) {
  const options = nodes.filter((node) => node.figures || node.id === chosen).map((node) => [node.id, node.address]);
  const select = h(
    "select",
    {
      onchange: (event) => (location.hash = `${view}/${encodeURIComponent(event.target.value)}`),
      update: (element) => element.value === chosen || (element.value = chosen),
    },
    [...(all ? [["", all]] : []), ...options].map(([value, text]) => h("option", { value, "data-key": value }, text)),
  );
  return h("label", null, h("span.muted", null, "Node "), select);
}

/** Returns the state of a node in a word or two, or null if all is well. */
export function trouble(node) {
  if (node.health === "failed") return status("critical", "failed");
  if (node.health === "loading") return status("warning", "loading");
  if (node.health === "suspected" || node.silence) return status("warning", "no answer");
  return { stopped: status("critical", "stopped"), down: status("warning", "link down"), syncing: status("note", "full sync") }[node.link];
}
