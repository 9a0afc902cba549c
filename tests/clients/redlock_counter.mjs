// Counts up a shared number under a lock of the package redlock: redlock_counter.mjs node PORT..., or
// redlock_counter.mjs cluster PORT.
//
// With several single nodes, the lock belongs to the client that gets it from most of them. The number is on the first
// node. Each client reads it, waits, and writes it back, so that two clients at once would lose a step.

import { setTimeout as sleep } from "node:timers/promises";

import { check, checkEqual, finish, load, until, waitFor } from "./checks.mjs";
import { connectAll } from "./connections.mjs";

const Redlock = load("redlock");

const CLIENTS = 6;
const STEPS = 20;
const LOCK_MS = 10_000;
const LOCK = "{counter}:lock";
const NUMBER = "{counter}:number";

/** Returns the connections of a new client, and its locks. */
function newClient(retryCount) {
  const nodes = connectAll();
  const locks = new Redlock(nodes, { retryCount, retryDelay: 15, retryJitter: 15 });
  locks.on("clientError", (error) => check(false, `a script of redlock fails: ${error}`));
  return { nodes, locks };
}

/** Returns whether the promise is rejected with an error of redlock. */
async function isRefused(promise) {
  try {
    await promise;
    return false;
  } catch (error) {
    check(error.name === "LockError", `redlock refuses with ${error}`);
    return true;
  }
}

let holders = 0;

async function countUp({ nodes, locks }) {
  for (let step = 0; step < STEPS; step += 1) {
    const lock = await locks.lock(LOCK, LOCK_MS);
    holders += 1;
    check(holders === 1, `${holders} clients hold the lock`);
    const number = Number(await nodes[0].get(NUMBER));
    await sleep(Math.random() * 3);
    await nodes[0].set(NUMBER, number + 1);
    holders -= 1;
    await lock.unlock();
  }
}

const clients = Array.from({ length: CLIENTS }, () => newClient(-1));
const [{ nodes }] = clients;
await waitFor("the clients that count", Promise.all(clients.map(countUp)));
checkEqual(Number(await nodes[0].get(NUMBER)), CLIENTS * STEPS, "the shared number");

// A lock that has expired belongs to the next client. The old owner can neither release nor extend it.
const [old, next] = [newClient(0), newClient(0)];
const expired = await old.locks.lock(LOCK, LOCK_MS);
check(await isRefused(next.locks.lock(LOCK, LOCK_MS)), "a lock has one owner");
for (const node of nodes) checkEqual(await node.pexpire(LOCK, 50), 1, "locks that expire soon");
await until("the end of a lock", async () => {
  const found = await Promise.all(nodes.map((node) => node.exists(LOCK)));
  return found.every((count) => count === 0);
});
const current = await next.locks.lock(LOCK, LOCK_MS);
check(await isRefused(old.locks.unlock(expired)), "the old owner cannot release the lock");
// With a slow clock, the old owner would not notice by itself that its time is over.
expired.expiration = Date.now() + LOCK_MS;
check(await isRefused(old.locks.extend(expired, LOCK_MS)), "the old owner cannot extend the lock");
for (const node of nodes) checkEqual(await node.get(LOCK), current.value, "the owner of the lock");

const extended = await current.extend(2 * LOCK_MS);
for (const node of nodes) check((await node.pttl(LOCK)) > LOCK_MS, "an extended lock lives longer");
await extended.unlock();
for (const node of nodes) checkEqual(await node.exists(LOCK), 0, "locks after the release");

finish();
