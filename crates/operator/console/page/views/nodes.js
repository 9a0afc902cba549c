// The nodes: the charts of one or of all, the load of each core, and the directives that differ.

import { h } from "../dom.js";
import { bytes, count, duration, percent, plural, some } from "../format.js";
import { charts } from "../history.js";
import { card, gaps, hint, hitRate, loaded, meter, nodeChoice, nodeLink, table, trouble, whereabouts } from "../parts.js";

/** From this percentage on, a core is busy. */
const BUSY = 90;

/** The amounts of memory for which a node estimates its misses, as multiples of maxmemory. */
const SIZES = [0.5, 1, 2, 4];

export const TITLE = "Nodes";
export const needs = (id) => [id ? `history?node=${encodeURIComponent(id)}` : "history"];

export function show(cluster, id, history) {
  const ordered = [...cluster.shards.flatMap((shard) => shard.nodes), ...cluster.others];
  const shown = ordered.filter((node) => !id || node.id === id);
  return [
    h("div.spread", null, nodeChoice("nodes", cluster.nodes, id, "all nodes"), hint("A core's load is the part of the last second in which it did not sleep.")),
    loaded(history, charts),
    h("div.tiles", { "data-key": "nodes" }, shown.map((node) => nodeCard(node, cluster.nodes))),
    cluster.is_cluster && directives(cluster.directives, cluster.nodes),
  ];
}

function directives({ differences, gaps: missing }, nodes) {
  const value = (one) => [h("code", null, one.value === "" ? '""' : one.value), hint(some(one.nodes, 6))];
  const columns = [
    ["Directive", "directive", (row) => h("code", null, row.name)],
    ["Values, with their nodes", "long", (row) => row.values.map(value)],
  ];
  const empty = nodes.length - missing.length < 2 ? "Nothing can be compared." : "No directive differs.";
  const relative = differences.filter((one) => one.may_be_relative).map((one) => hint(`${one.name} is shown in bytes. The nodes may have the same percentage.`));
  return card("Directives that differ", "without secrets and those of one node, such as addresses", table(differences, empty, columns), relative, gaps(missing));
}

function nodeCard(node, nodes) {
  const primary = nodes.find((other) => other.id === node.primary);
  const role = node.is_witness ? "witness" : node.primary === null ? "primary" : `replica of ${primary?.address ?? "another node"}`;
  return h(
    "section.card.stack",
    { "data-key": node.id },
    h("div.spread", null, h("h2", null, nodeLink(node)), trouble(node) ?? hint(role)),
    whereabouts(node),
    node.figures ? figures(node.figures) : hint(`No figures: ${node.silence ?? "outside of a cluster, a console asks only its own node"}.`),
  );
}

function figures({ product, version, uptime_s, memory, maxmemory, compression, miss_ratios, keys, clients, ops_per_s, cores, active_cores, lookups, waits, stops }) {
  const core = ({ busy, ops_per_s }, number) => [
    h("span.muted", null, `Core ${number}`),
    meter(busy / 100, busy >= BUSY ? "warning" : ""),
    h("span.number", null, `${Math.round(busy)} %`),
    h("span.number.muted", null, `${count(ops_per_s)} ops/s`),
  ];
  const rate = hitRate([lookups]);
  const waited = waits.filter((wait) => wait.last_minute_ms >= 1000).map((wait) => `${duration(wait.last_minute_ms / 1000)} for ${wait.reason}`);
  const cause = (one) => [h("br"), `${Math.round(one.percent)} % for ${one.kind} `, h("code", null, one.name)];
  const limit = maxmemory > 0 ? ` of ${bytes(maxmemory)}` : "";
  return [
    cores.length > 0 ? h("div.cores.small", null, cores.slice(0, active_cores).map(core)) : h("p.small", null, `${count(ops_per_s)} ops/s. ${product} does not tell the load of cores.`),
    active_cores < cores.length ? hint(`Active cores: ${active_cores} of ${cores.length}. The others are parked until the load needs them.`) : null,
    stops?.percent >= 1 ? hint(`All cores stood still for ${Math.round(stops.percent)} % of the last ten seconds.`, stops.causes.map(cause)) : null,
    waited.length > 0 ? hint(`In the last minute, clients have waited in sum: ${waited.join(", ")}.`) : null,
    compression && hint(`Compression keeps ${bytes(compression.plain)} of values in ${bytes(compression.stored)}. It has taken ${duration(compression.cpu_s)} of CPU time.`),
    miss_ratios && missCurve(miss_ratios, maxmemory),
    hint(
      `${bytes(memory)}${limit} · ${count(keys)} keys · ${plural(clients, "client")}`,
      h("br"),
      `Since the start: ${rate === null ? "no lookups" : `hit rate ${percent(rate)}`} · ${count(lookups.evictions)} keys evicted`,
      h("br"),
      `${product} ${version} · up for ${duration(uptime_s)}`,
    ),
  ];
}

function missCurve(ratios, maxmemory) {
  const most = Math.max(0.001, ...ratios);
  const points = ratios.map((ratio, step) => `${step + 0.5},${(100 - (100 * ratio) / most).toFixed(1)}`);
  const label = (ratio, step) => h("div", null, h("dt", null, bytes(SIZES[step] * maxmemory), SIZES[step] === 1 && " (now)"), h("dd", null, percent(ratio)));
  return h(
    "figure.stack.chart.curve",
    null,
    h("figcaption.muted.small", null, "Misses by maxmemory, estimated"),
    h(
      "div.plot",
      null,
      h("svg", { viewBox: "0 0 4 100", preserveAspectRatio: "none", "aria-hidden": "true" }, h("path.grid", { d: "M0 100H4M1.5 0V100" }), h("path.note", { d: `M${points.join(" ")}` })),
    ),
    h("dl.legend", null, ratios.map(label)),
  );
}
