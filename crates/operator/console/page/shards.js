// Groups nodes into shards. A shard keeps its place and its colour through failovers and moves of slots.

import { sum } from "./parts.js";

export const SLOTS = 16384;

/** Neighbours are far apart. Red is left for failures. */
const HUES = [220, 170, 38, 275, 100, 195, 320, 58];

/** The number of the shard in which each node was seen last. */
let numbers = new Map();

/** Returns the `shards`, each with its `primary`, `nodes`, `slots` and `colour`, and the `others`: nodes without slots. */
export function group({ nodes, is_cluster }) {
  const leads = (node) => (is_cluster ? node.slots.length > 0 : node.primary === null);
  const follows = (node, primary) => (is_cluster ? node.primary === primary.id : node !== primary);
  const shards = nodes
    .filter(leads)
    .sort((a, b) => position(a) - position(b))
    .map((primary) => ({
      primary,
      nodes: [primary, ...nodes.filter((node) => follows(node, primary))],
      slots: sum(primary.slots.map(([first, last]) => last - first + 1)),
    }));
  number(shards);
  const members = new Set(shards.flatMap((shard) => shard.nodes));
  return { shards: shards.sort((a, b) => a.number - b.number), others: nodes.filter((node) => !members.has(node)) };
}

/** Returns where a node's longest range begins. A move of some slots does not change that much. */
function position(node) {
  return node.slots.reduce((best, range) => (range[1] - range[0] > best[1] - best[0] ? range : best), [0, -1])[0];
}

function number(shards) {
  const taken = new Set();
  for (const shard of shards) {
    shard.number = shard.nodes.map((node) => numbers.get(node.id)).find((number) => number && !taken.has(number));
    taken.add(shard.number);
  }
  const tone = getComputedStyle(document.documentElement).getPropertyValue("--shard-tone");
  let free = 1;
  for (const shard of shards) {
    while (taken.has(free)) free++;
    taken.add((shard.number ??= free));
    shard.colour = `hsl(${hue(shard.number - 1)} ${tone})`;
  }
  numbers = new Map(shards.flatMap((shard) => shard.nodes.map((node) => [node.id, shard.number])));
}

function hue(index) {
  const round = Math.floor(index / HUES.length);
  return HUES[index % HUES.length] + [0, 14, -12][round % 3];
}
