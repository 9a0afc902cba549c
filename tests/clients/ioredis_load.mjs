// Reads and writes all the time with the Cluster class of ioredis. Lines of standard input are orders: node
// ioredis_load.mjs PORT KEYS [CA CERT KEY].
//
// The orders and the answers are those of redis_py_load.py. Here WORKERS keys are read and written at a time, and the
// gap is the longest one of a single worker. RINGSLOT_NODE_MODULES is the node_modules directory that has ioredis.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { createInterface } from "node:readline";

const modules = process.env.RINGSLOT_NODE_MODULES;
const Redis = createRequire(resolve(modules ?? "node_modules", "x.js"))("ioredis");

const PORT = Number(process.argv[2]);
const KEYS = Number(process.argv[3]);
const WORKERS = 16;
const IN_A_ROW = 1_000;

const [ca, cert, key] = process.argv.slice(4).map((file) => readFileSync(file));
const redisOptions = ca ? { tls: { ca, cert, key } } : {};
// `redis-cli --cluster del-node` resets a node. If ioredis then asks that one for the slots, it drops all nodes and begins again
// with those of its start, which a test may have replaced. So it begins with all that it has ever known.
const ports = new Set([PORT]);
const startupNodes = () => [...ports].map((port) => ({ host: "127.0.0.1", port }));
function clusterRetryStrategy() {
  this.startupNodes = startupNodes();
  return 100;
}
const cluster = new Redis.Cluster(startupNodes(), { redisOptions, clusterRetryStrategy });
cluster.on("+node", (node) => ports.add(Number(node.options.port)));
// This event also reports connection errors. Errors of commands reach the code that sent them.
cluster.on("error", () => {});

// For each key the last acknowledged write, and the last one that was tried.
const acknowledged = new Array(KEYS).fill(0);
const tried = new Array(KEYS).fill(0);
const name = (number) => `ioredis:${number}`;
let [next, writes, errors, lost, gap, inARow, last] = [0, 0, 0, 0, 0, 0, "-"];
let running = false;
let increments = false;
let whenSteady = null;
let workers = [];

// Counts a key as lost if its value is too low or too high. A write without an answer may have happened or not.
function compare(number, text) {
  const value = Number(text ?? -1);
  if (value < acknowledged[number] || value > tried[number]) {
    lost += 1;
    last = `key ${number} holds ${value}, not ${acknowledged[number]}`;
    acknowledged[number] = value;
  }
}

async function work() {
  let wroteAt = null;
  while (running) {
    const number = next;
    next = (next + 1) % KEYS;
    try {
      compare(number, await cluster.get(name(number)));
      tried[number] += 1;
      await (increments ? cluster.incr(name(number)) : cluster.set(name(number), tried[number]));
    } catch (error) {
      errors += 1;
      inARow = 0;
      last = String(error);
      continue;
    }
    acknowledged[number] = tried[number];
    const now = performance.now();
    gap = Math.max(gap, now - (wroteAt ?? now));
    wroteAt = now;
    writes += 1;
    inARow += 1;
    if (whenSteady && inARow >= IN_A_ROW) {
      whenSteady();
      whenSteady = null;
    }
  }
}

// Calls `what` for all keys, for many at a time.
async function every(what) {
  let number = 0;
  const worker = async () => {
    while (number < KEYS) await what(number++);
  };
  await Promise.all(Array.from({ length: 500 }, worker));
}

const orders = {
  fill: () => every(async (number) => {
    await cluster.set(name(number), 0);
    writes += 1;
  }),
  verify: () => every(async (number) => compare(number, await cluster.get(name(number)))),
  count: () => (increments = true),
  run() {
    running = true;
    workers = Array.from({ length: WORKERS }, work);
  },
  steady() {
    inARow = 0;
    return new Promise((steady) => (whenSteady = steady));
  },
  async rest() {
    running = false;
    await Promise.all(workers);
  },
};

for await (const order of createInterface({ input: process.stdin })) {
  await orders[order]();
  const text = last.replaceAll("\n", " ");
  console.log(`${order} writes=${writes} errors=${errors} lost=${lost} gap_ms=${gap.toFixed(0)} last=${text}`);
}
cluster.disconnect();
process.exit(0);
