// Writes, reads and expires keys with the Cluster class of ioredis: node ioredis_cluster.mjs PORT [KEYS [PRIMARIES]].

import { setTimeout as sleep } from "node:timers/promises";

import { check, finish, load, SLOTS_TIMEOUT_MS } from "./checks.mjs";

const Redis = load("ioredis");

const PORT = Number(process.argv[2]);
const KEYS = Number(process.argv[3] ?? 10_000);
const PRIMARIES = Number(process.argv[4] ?? 3);
const BATCH = 500;
const LIFETIME_MS = 1_500;
const EXPIRY_DEADLINE_MS = 30_000;

const cluster = new Redis.Cluster([{ host: "127.0.0.1", port: PORT }], { slotsRefreshTimeout: SLOTS_TIMEOUT_MS });
cluster.on("error", (error) => check(false, `cluster error ${error}`));
await new Promise((ready, broken) => {
  cluster.once("ready", ready);
  setTimeout(() => broken(new Error(`not ready after ${SLOTS_TIMEOUT_MS / 1000} s`)), SLOTS_TIMEOUT_MS).unref();
});

const value = (key) => `value of ${key}`;

// A pipeline of ioredis may only have keys of one node. ioredis finds the node of a key in its slot table, and so does
// this script.
const slotOf = load("cluster-key-slot");

async function pipelined(keys, add) {
  const byNode = new Map();
  for (const key of keys) {
    const node = cluster.slots[slotOf(key)][0];
    if (!byNode.has(node)) byNode.set(node, []);
    byNode.get(node).push(key);
  }
  const replies = new Map();
  for (const nodeKeys of byNode.values()) {
    for (let start = 0; start < nodeKeys.length; start += BATCH) {
      const batch = nodeKeys.slice(start, start + BATCH);
      const pipeline = cluster.pipeline();
      for (const key of batch) add(pipeline, key);
      const results = await pipeline.exec();
      results.forEach(([error, reply], i) => replies.set(batch[i], error ?? reply));
    }
  }
  return replies;
}

check(cluster.nodes("master").length === PRIMARIES, `${PRIMARIES} primaries, not ${cluster.nodes("master").length}`);
const keys = Array.from({ length: KEYS }, (_, i) => `ioredis:${i}`);
const single = keys.slice(0, KEYS / 2);
const piped = keys.slice(KEYS / 2);

// Many commands are sent at once on each connection, and the replies have to come back in order.
await Promise.all(single.map(async (key) => check((await cluster.set(key, value(key))) === "OK", `SET ${key}`)));
for (const [key, reply] of await pipelined(piped, (p, k) => p.set(k, value(k)))) {
  check(reply === "OK", `pipelined SET ${key}: ${reply}`);
}
await Promise.all(piped.map(async (key) => check((await cluster.get(key)) === value(key), `GET ${key}`)));
for (const [key, reply] of await pipelined(single, (p, k) => p.get(k))) {
  check(reply === value(key), `pipelined GET ${key}: ${reply}`);
}

check((await cluster.mset("{tag}a", 1, "{tag}b", 2)) === "OK", "MSET in one slot");
check(JSON.stringify(await cluster.mget("{tag}a", "{tag}b")) === '["1","2"]', "MGET in one slot");
check((await cluster.incrby("{tag}n", 41)) === 41 && (await cluster.incr("{tag}n")) === 42, "INCR");
check((await cluster.append("{tag}s", "abc")) === 3, "APPEND");
const binary = Buffer.from([0, 1, 13, 10, 255]);
await cluster.set("binary", binary);
check(binary.equals(await cluster.getBuffer("binary")), "a binary value");
try {
  await cluster.mset("a", 1, "b", 2);
  check(false, "MSET over slots is refused");
} catch (error) {
  check(/CROSSSLOT/.test(error.message), `MSET over slots: ${error.message}`);
}
const sizes = await Promise.all(cluster.nodes("master").map((node) => node.dbsize()));
check(sizes.reduce((a, b) => a + b) === KEYS + 5, `DBSIZE of all primaries is ${sizes}`);
const found = new Set();
for (const node of cluster.nodes("master")) {
  let cursor = "0";
  do {
    const [next, batch] = await node.scan(cursor, "MATCH", "ioredis:*", "COUNT", 1000);
    batch.forEach((key) => found.add(key));
    cursor = next;
  } while (cursor !== "0");
}
check(found.size === KEYS, `SCAN finds all keys, not ${found.size}`);

for (const [key, reply] of await pipelined(single, (p, k) => p.pexpire(k, LIFETIME_MS))) {
  check(reply === 1, `PEXPIRE ${key}: ${reply}`);
}
for (const [key, reply] of await pipelined(piped, (p, k) => p.set(k, "short", "PX", LIFETIME_MS))) {
  check(reply === "OK", `SET PX ${key}: ${reply}`);
}
const deadline = Date.now() + EXPIRY_DEADLINE_MS;
let left = keys;
while (left.length > 0 && Date.now() < deadline) {
  left = [...(await pipelined(left, (p, k) => p.get(k)))].filter(([, reply]) => reply !== null).map(([key]) => key);
  await sleep(50);
}
const still = new Set(left);
for (const key of keys) check(!still.has(key), `${key} is still there after its time`);

cluster.disconnect();
finish();
