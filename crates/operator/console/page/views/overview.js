// The overview: what is wrong, the totals, the charts, and each shard with its nodes.

import { h } from "../dom.js";
import { bytes, count, percent, plural, whole } from "../format.js";
import { charts } from "../history.js";
import { card, hint, hitRate, lack, loaded, meter, nodeLink, status, sum, swatch, table, trouble, whereabouts } from "../parts.js";
import { eventList } from "./timeline.js";

const MOST_PLACES = 8;

export const TITLE = "Overview";
export const needs = () => ["history"];

export function show(cluster, _, history) {
  const others = cluster.others.length > 0 && group("others", "Nodes without slots", "", cluster.others);
  return [
    cluster.findings.map(finding),
    totals(cluster),
    migrations(cluster.nodes),
    loaded(history, charts),
    h("div.tiles", { "data-key": "shards" }, cluster.shards.map((one) => shard(one, cluster)), others),
    card("Latest events", h("a.small", { href: "#timeline" }, "Timeline"), eventList(cluster.events)),
  ];
}

function finding({ severity, title, advice, places }) {
  const shown = places.length > MOST_PLACES ? [...places.slice(0, MOST_PLACES), `and ${places.length - MOST_PLACES} more`] : places;
  return h(
    `section.card.stack.finding.${severity}`,
    { "data-key": title },
    h("h3", null, title),
    h("p", null, advice),
    h("ul.places", null, shown.map((place) => h("li", null, place))),
  );
}

function totals({ nodes, shards, is_cluster, service, isStale }) {
  const total = (some, figure) => sum(some.map((node) => node.figures?.[figure]));
  const owners = is_cluster ? shards.map((shard) => shard.primary) : nodes;
  const rates = nodes.map((node) => node.figures?.rates).filter(Boolean);
  const [ofShards, ofNodes] = [lack(owners, is_cluster ? "shard" : "node"), lack(nodes, "node")];
  const served = () => h(`span${service.state === "up" ? "" : ".critical.toned"}`, null, whole(service.slots_served));
  const facts = [
    is_cluster && ["Shards", whole(shards.length)],
    ["Nodes online", `${nodes.filter((node) => node.health === "online").length} of ${nodes.length}`],
    is_cluster && ["Slots served", isStale ? "unknown" : served()],
    ["Keys", count(total(owners, "keys")), ofShards],
    ["Memory", bytes(total(nodes, "memory")), ofNodes],
    ["Clients", count(total(nodes, "clients")), ofNodes],
    ["Hit rate", percent(hitRate(rates)), ofShards],
    ["Evictions/s", count(rates.length > 0 ? sum(rates.map((rate) => rate.evictions)) : null), ofShards],
  ];
  const fact = ([name, value, lacks]) => h("div", null, h("dt", null, name), h("dd", null, value), lacks && h("dd.lack.warning.toned", null, lacks));
  return h("dl.card.facts", null, facts.filter(Boolean).map(fact));
}

/** Returns the running migrations, each as its source sees it. Only the target tells of one that comes from Valkey. */
function migrations(nodes) {
  const jobs = new Map();
  for (const node of nodes) {
    for (const job of node.migrations) if (job.source === node.id || !jobs.has(job.name)) jobs.set(job.name, { ...job, id: job.name });
  }
  if (jobs.size === 0) return null;
  const link = (id) => nodes.filter((node) => node.id === id).map(nodeLink);
  const keys = (job) => count(job.keys_done) + (job.keys_expected > 0 ? ` of ${count(job.keys_expected)}` : "");
  return card(
    "Moving slots",
    "",
    table([...jobs.values()], "", [
      ["From", "long", (job) => link(job.source)],
      ["To", "long", (job) => link(job.target)],
      ["Slots", "number", (job) => whole(job.slots)],
      ["State", "optional", (job) => job.state],
      ["Keys", "number", keys],
      ["Progress", "optional", (job) => job.keys_expected > 0 && meter(job.keys_done / job.keys_expected)],
    ]),
  );
}

function shard({ number, colour, slots, primary, nodes }, { is_cluster, service }) {
  if (!is_cluster) return group(number, "Replication", "", nodes);
  const isServed = !(primary.id in service.unserved);
  const keys = isServed ? primary.figures && ` · ${count(primary.figures.keys)} keys` : h("span.critical.toned", null, " · not served");
  return group(number, [swatch(colour), `Shard ${number}`], [plural(slots, "slot"), keys], nodes);
}

function group(key, title, aside, nodes) {
  const role = (node) => trouble(node) ?? (node.is_witness ? "witness" : node.primary === null ? "primary" : h("span.muted", null, "replica"));
  const lag = ["Lag", "number", (node) => (node.primary === null ? "" : bytes(node.lag))];
  // Without its primary, a shard is shown as its replicas know it.
  const members = nodes.map((node) => node.sync_commit).find((sync) => sync?.is_on)?.members;
  const inSet = ({ id }) => members && key !== "others" && hint(members.includes(id) ? "in-sync set" : status("warning", "outside the set"));
  const product = ({ figures }) => figures && figures.product !== "Ringslot" && hint(`${figures.product} ${figures.version}`);
  return h(
    "section.card.stack.shard",
    { "data-key": key },
    h("div.spread", null, h("h2", null, title), hint(aside)),
    table(nodes, "", [
      ["Node", "long", (node) => [nodeLink(node), product(node), inSet(node), node.votes && hint("voter")]],
      ["Role", "", role],
      ["Ops/s", "number", (node) => count(node.figures?.ops_per_s)],
      ["Memory", "number.optional", (node) => bytes(node.figures?.memory)],
      ...(nodes.some((node) => node.primary !== null) ? [lag] : []),
    ], whereabouts),
  );
}
