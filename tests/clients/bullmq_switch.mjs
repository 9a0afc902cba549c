// The application of tests/deploy/production.py: adds and runs jobs of BullMQ and increments a counter, until SIGTERM.
//
//     old SENTINEL-HOST    also adds jobs to a queue that has no worker, so that they wait during the switch
//     new URL CA-FILE      runs the jobs of both queues, and ends when all are done
//
// The last line is JSON: the acknowledged rounds, and the increments that ioredis may have sent twice.

import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { load, until } from "./checks.mjs";

const Redis = load("ioredis");
const { Queue, Worker } = load("bullmq");

const [side, place, caFile] = process.argv.slice(2);
const report = (error) => console.log(String(error));

function connect() {
  const options = { maxRetriesPerRequest: null };
  const client =
    side === "old"
      ? new Redis({ ...options, sentinels: [{ host: place, port: 26379 }], name: "mymaster" })
      : new Redis(place, { ...options, tls: { ca: readFileSync(caFile) } });
  return client.on("error", report);
}

const [connection, counter] = [connect(), connect()];
const queues = ["now", "later"].map((name) => new Queue(name, { connection }).on("error", report));
// A job that was taken just as the primary crashed runs again when its lock has expired.
const options = { connection, concurrency: 8, lockDuration: 4000, stalledInterval: 1000, maxStalledCount: 100 };
const workers = queues
  .slice(0, side === "old" ? 1 : 2)
  .map(({ name }) => new Worker(name, (job) => connection.sadd(`done:${name}`, job.id), options).on("error", report));

let [rounds, repeated, isStopped] = [0, -1, false];
counter.on("ready", () => (repeated += 1));
process.on("SIGTERM", () => (isStopped = true));

while (!isStopped) {
  const added = queues.map((queue) => queue.add("job", { rounds }, { jobId: `${side}-${rounds}` }));
  await Promise.all([...added, counter.incr("count")]);
  rounds += 1;
  await sleep(20);
}
for (const queue of side === "new" ? queues : []) {
  await until("all jobs are done", async () => (await queue.getJobCountByTypes("waiting", "active")) === 0);
}
await Promise.all(workers.map((worker) => worker.close()));
console.log(JSON.stringify({ rounds, repeated }));
process.exit(0);
