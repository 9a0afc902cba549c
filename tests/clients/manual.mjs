// Runs a line of the manual with the library that it is for, and uses the client that it makes.
//
// Call it with `CLIENT CODE URL`, in the directory that has the certificates.

import { existsSync, readFileSync } from "node:fs";

import { checkEqual, finish, load } from "./checks.mjs";

const Redis = load("ioredis");
const { Queue, QueueEvents, Worker } = load("bullmq");

const [client, code, url] = process.argv.slice(2);
const [ca, cert, key] = ["ca.crt", "alice.crt", "alice.key"].map((file) => existsSync(file) && readFileSync(file));
const names = { Redis, Cluster: Redis.Cluster, load, readFileSync, url, ca, cert, key, host: new URL(url).hostname };
const AsyncFunction = (async () => {}).constructor;
const run = (body) => new AsyncFunction(...Object.keys(names), body)(...Object.values(names));

if (client === "BullMQ") {
  const connection = await run(`return ${code}`);
  const events = new QueueEvents("sums", { connection });
  new Worker("sums", async (job) => job.data.left + job.data.right, { connection });
  await events.waitUntilReady();
  const job = await new Queue("sums", { connection }).add("sum", { left: 2, right: 3 });
  checkEqual(await job.waitUntilFinished(events), 5, "the result of the job");
} else if (client === "cluster") {
  const cluster = await run(`{ ${code.replace(/import (.*) from (.*);/g, "const $1 = load($2);")}; return cluster; }`);
  checkEqual(await cluster.get("greeting"), "hello", "the greeting");
} else {
  checkEqual(await (await run(`return ${code}`)).incr("node"), 1, "the counter");
}
finish();
