// The slots: their map by owner, by keys or by load, and the share of each shard.

import { h } from "../dom.js";
import { count, micros, percent, plural, some, whole } from "../format.js";
import { card, gaps, hint, meter, nodeLink, sum, swatch, table } from "../parts.js";
import { SLOTS } from "../shards.js";
import { heat, slotMap, themeColour } from "../slot_map.js";

const MOST_RANKED = 10;
const FIGURES = new Map([
  ["keys", { title: "Keys", ranking: "Slots with most keys", format: count }],
  ["load", { title: "CPU time/s", ranking: "Busiest slots", format: micros }],
]);

export const TITLE = "Slots";
export const needs = (by) => (FIGURES.has(by) ? ["slots"] : []);

export function show(cluster, by, stats) {
  if (!cluster.is_cluster) return h("p.card.muted", null, "A standalone node has no slots.");
  const owners = new Array(SLOTS).fill(null);
  for (const shard of cluster.shards) for (const [first, last] of shard.primary.slots) owners.fill(shard, first, last + 1);
  const open = new Set(cluster.nodes.flatMap((node) => node.open_slots));
  const [figure, values] = [FIGURES.get(by), stats?.data?.[by]];
  const isKnown = (slot) => stats?.data && !stats.data.gaps.some((gap) => gap.node === owners[slot]?.primary.address);
  const describe = (slot) => [
    h("strong", null, `Slot ${slot}`),
    owners[slot] ? ` · shard ${owners[slot].number}, ${owners[slot].primary.address}` : " · no owner",
    open.has(slot) && " · being moved",
    isKnown(slot) && ` · ${plural(stats.data.keys[slot], "key")}`,
    by === "load" && values && isKnown(slot) && ` · ${micros(values[slot])} of CPU time per second`,
  ];
  const [colourOf, legend] = figure ? byFigure(figure, values, stats) : byOwner(owners, open, cluster.service.unserved);
  const shards = shardTable(cluster.shards, figure, values, stats?.data?.gaps);
  return [
    card("Map of the slots", choices(figure ? by : ""), slotMap(colourOf, describe), legend, by === "load" && uncounted(stats.data)),
    values ? h("div.columns.wide", null, shards, ranking(figure, values, owners)) : shards,
  ];
}

function choices(by) {
  const choice = ([name, text]) => h("a", { href: `#slots/${name}`, "aria-current": name === by && "true" }, text);
  return h("div.choices", { role: "group", "aria-label": "Colour by" }, [["", "Owner"], ["keys", "Keys"], ["load", "Load"]].map(choice));
}

function byOwner(owners, open, unserved) {
  const [moving, failed] = [themeColour("text"), themeColour("critical")];
  const isLost = (shard) => shard !== null && shard.primary.id in unserved;
  const marks = [
    open.size > 0 && [moving, `being moved: ${some([...open], 5)}`],
    owners.some(isLost) && [failed, "not served"],
    owners.includes(null) && [themeColour("track"), "no owner"],
  ];
  return [
    (slot) => (open.has(slot) ? moving : isLost(owners[slot]) ? failed : (owners[slot]?.colour ?? null)),
    marks.filter(Boolean).map(([colour, text]) => hint(swatch(colour), text)),
  ];
}

function byFigure({ title, format }, values, { data, error }) {
  if (!values) return [() => null, hint(error ?? "Measuring…")];
  const most = Math.max(...values);
  const shade = heat(most);
  const scale = most > 0 && hint(`${title}: 0`, h("span.scale"), format(most));
  return [(slot) => shade(values[slot]), [scale, error && hint(error), gaps(data.gaps)]];
}

function uncounted(data) {
  if (!data?.uncounted.length) return null;
  const command = h("code", null, "CONFIG SET cluster-slot-stats-enabled yes");
  return h("p", null, `Load by slot is not counted on ${some(data.uncounted, 3)}. To count it, send each node `, command);
}

function shardTable(shards, figure, values, gaps) {
  const isKnown = (shard) => !values || !gaps.some((gap) => gap.node === shard.primary.address);
  const ranges = (shard) => shard.primary.slots.map(([first, last]) => (first === last ? first : `${first}–${last}`));
  const amount = (shard) => (values ? sum(shard.primary.slots.map(([first, last]) => sum(values.slice(first, last + 1)))) : shard.slots);
  const rows = shards.map((shard) => ({ ...shard, id: shard.number, amount: isKnown(shard) ? amount(shard) : null }));
  const total = values ? sum(values) : SLOTS;
  const columns = [
    ["Shard", "", (shard) => [!values && swatch(shard.colour), String(shard.number)]],
    ["Primary", "", (shard) => nodeLink(shard.primary)],
    ["Ranges", "long.optional.muted", (shard) => some(ranges(shard), values ? 1 : 6)],
    [values ? figure.title : "Slots", "number", (shard) => (values ? figure.format : whole)(shard.amount)],
    ["Share", "number", (shard) => percent(total && shard.amount !== null ? shard.amount / total : null)],
  ];
  return card("Shards", null, table(rows, "No node has slots.", columns));
}

function ranking({ ranking, title, format }, values, owners) {
  const slots = [...values.keys()].filter((slot) => values[slot] > 0).sort((a, b) => values[b] - values[a]);
  const columns = [
    ["Slot", "", String],
    ["Primary", "", (slot) => owners[slot] && nodeLink(owners[slot].primary)],
    ["", "long.optional", (slot) => meter(values[slot] / values[slots[0]])],
    [title, "number", (slot) => format(values[slot])],
  ];
  return card(ranking, null, table(slots.slice(0, MOST_RANKED), "None.", columns));
}
