// The BullMQ load of `make soak`: bullmq.mjs PORT, or for a cluster bullmq.mjs PORT,... USER PASSWORD CA CERT KEY.
//
// The program adds a job for each number on its input, and ends with its input. tests/src/bin/soak/loads/queues.rs says
// what it prints. Some jobs are delayed, some have a priority, and some fail at first.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const load = createRequire(resolve(process.env.RINGSLOT_NODE_MODULES, "x.js"));
const Redis = load("ioredis");
const { Queue, Worker } = load("bullmq");

// Keys with such a TTL are not evicted.
const DAY_MS = 86_400_000;

const [ports, username, password, ...files] = process.argv.slice(2);
const isCluster = username !== undefined;

const complain = (error) => console.error(new Date().toISOString(), String(error));
const textOf = (number) => `order ${number} `.repeat(1 + (number % 40));

function connect() {
  const nodes = ports.split(",").map((port) => ({ host: "127.0.0.1", port: Number(port) }));
  const [ca, cert, key] = files.map((file) => readFileSync(file));
  const client = isCluster
    ? new Redis.Cluster(nodes, {
        redisOptions: { username, password, tls: { ca, cert, key }, maxRetriesPerRequest: null },
        slotsRefreshTimeout: 10_000,
      })
    : new Redis({ ...nodes[0], maxRetriesPerRequest: null, retryStrategy: () => 200 });
  return client.on("error", complain);
}

const prefix = isCluster ? "{bull}" : "bull";
const queue = new Queue("orders", { connection: connect(), prefix }).on("error", complain);

async function work(job) {
  const { number, text } = job.data;
  if (text !== textOf(number)) console.log(`wrong data in job ${job.id}: ${JSON.stringify(job.data)}`);
  if (number % 10 === 3 && job.attemptsMade === 0) throw new Error("the first attempt fails");
  console.log(`done ${number}`);
  return number;
}

new Worker("orders", work, {
  connection: connect(),
  prefix,
  concurrency: 8,
  lockDuration: DAY_MS,
  stalledInterval: DAY_MS,
  runRetryDelay: 500,
  removeOnComplete: { count: 500 },
  removeOnFail: { count: 500 },
}).on("error", complain);

async function add(number) {
  const options = { jobId: `order-${number}`, attempts: 5, backoff: { type: "fixed", delay: 50 } };
  if (number % 10 === 5) options.delay = 200;
  if (number % 10 === 7) options.priority = 1 + (number % 3);
  for (;;) {
    try {
      await queue.add("order", { number, text: textOf(number) }, options);
      return console.log(`added ${number}`);
    } catch (error) {
      complain(error);
      await sleep(200);
    }
  }
}

/** A job stays active if the reply that brings it is lost. BullMQ would take it back after the day of its lock. */
async function takeBackStalledJobs() {
  let before = new Set();
  for (;;) {
    await sleep(2000);
    try {
      const active = (await queue.getActive()).filter(Boolean);
      for (const job of active.filter(({ id }) => before.has(id))) await job.moveToWait("0");
      before = new Set(active.map(({ id }) => id));
    } catch (error) {
      complain(error);
    }
  }
}

process.on("unhandledRejection", complain);
takeBackStalledJobs();
createInterface({ input: process.stdin })
  .on("line", (line) => add(Number(line)))
  .on("close", () => process.exit(0));
