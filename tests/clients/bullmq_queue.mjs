// Runs jobs in a BullMQ queue: bullmq_queue.mjs node PORT, or bullmq_queue.mjs cluster PORT.
//
// Three workers share the jobs of one queue. The program notes each run of a job, and compares the runs with what the
// options of the job ask for. All keys begin with PREFIX of the environment. On a cluster it has to be a hash tag.

import { setTimeout as sleep } from "node:timers/promises";

import { check, checkEqual, finish, load, until, waitFor } from "./checks.mjs";
import { connect } from "./connections.mjs";

const { FlowProducer, Queue, QueueEvents, Worker } = load("bullmq");

const PREFIX = process.env.PREFIX ?? "{shop}";
const WORKERS = 3;
const PLAIN = 200;
const DELAYED = 20;
const RETRIED = 20;
const TICKS = 5;

const runs = new Map();
const prioritized = [];

/** Does a job as its name says. Each run is noted with its time. */
async function work(job) {
  const times = runs.get(job.id) ?? [];
  runs.set(job.id, [...times, Date.now()]);
  switch (job.name) {
    case "add":
      if (job.data.pause) await sleep(job.data.pause);
      return { sum: job.data.a + job.data.b };
    case "fail-twice":
      if (times.length < 2) throw new Error(`run ${times.length + 1} fails`);
      return "done at last";
    case "fail-always":
      throw new Error("never works");
    case "order":
      prioritized.push(job.data.place);
      return null;
    case "total": {
      const parts = Object.values(await job.getChildrenValues());
      return parts.reduce((total, part) => total + part.sum, 0);
    }
    default:
      return null;
  }
}

const connection = connect();
const options = { connection, prefix: PREFIX };
const queue = new Queue("orders", options);
const events = new QueueEvents("orders", { connection: connect(), prefix: PREFIX });
await events.waitUntilReady();
const finished = { completed: 0, failed: 0 };
events.on("completed", () => (finished.completed += 1));
events.on("failed", () => (finished.failed += 1));

// The worker of this job dies. Another worker finds the job when its lock has expired.
const stalled = await queue.add("add", { a: 3, b: 4 });
let taken = false;
const dying = new Worker("orders", () => new Promise(() => (taken = true)), {
  ...options,
  lockDuration: 300,
  skipLockRenewal: true,
  skipStalledCheck: true,
});
await until("the job of the worker that dies", () => taken);
await dying.close(true);

// A paused queue keeps its jobs, so that the workers find them all in the order of their priorities.
await queue.pause();
const places = [5, 3, 1, 4, 2];
await queue.addBulk(places.map((place) => ({ name: "order", data: { place }, opts: { priority: place } })));
checkEqual((await queue.getJobCounts("prioritized")).prioritized, places.length, "jobs with a priority");
const first = new Worker("orders", work, { ...options, concurrency: 1, stalledInterval: 500 });
await first.waitUntilReady();
check(prioritized.length === 0, "a paused queue runs no jobs");
await queue.resume();
await until("the jobs with a priority", () => prioritized.length === places.length);
checkEqual(prioritized, [1, 2, 3, 4, 5], "the order of priorities");

const workers = [first];
while (workers.length < WORKERS) workers.push(new Worker("orders", work, { ...options, concurrency: 4 }));
for (const worker of workers) worker.on("error", (error) => check(false, `a worker reports ${error}`));

const numbers = Array.from({ length: PLAIN }, (_, i) => i);
const plain = await queue.addBulk(numbers.map((i) => ({ name: "add", data: { a: i, b: 1000 } })));
const delayed = await Promise.all(
  numbers.slice(0, DELAYED).map((i) => queue.add("add", { a: i, b: 0 }, { delay: 300 + 50 * i })),
);
const backoff = { type: "exponential", delay: 50 };
const retried = await Promise.all(
  numbers.slice(0, RETRIED).map(() => queue.add("fail-twice", {}, { attempts: 5, backoff })),
);
const hopeless = await queue.add("fail-always", {}, { attempts: 3, backoff: { type: "fixed", delay: 20 } });
const twins = await Promise.all([1, 2, 3].map(() => queue.add("add", { a: 1, b: 1 }, { jobId: "only-once" })));
const flow = await new FlowProducer({ connection, prefix: PREFIX }).add({
  name: "total",
  queueName: "orders",
  children: [1, 2, 3].map((a) => ({ name: "add", queueName: "orders", data: { a, b: 10, pause: 50 } })),
});
await queue.upsertJobScheduler("clock", { every: 100, limit: TICKS }, { name: "tick" });

/** Waits for the result of a job, and compares it. */
async function checkResult(job, expected, what) {
  checkEqual(await waitFor(what, job.waitUntilFinished(events)), expected, what);
}

await checkResult(stalled, { sum: 7 }, "the result of a job whose worker died");
await checkResult(flow.job, 36, "the sum of the results of child jobs");
await checkResult(retried[0], "done at last", "the result of a retried job");
try {
  await waitFor("the job that always fails", hopeless.waitUntilFinished(events));
  check(false, "a job that always fails is reported as done");
} catch (error) {
  checkEqual(error.message, "never works", "the reason of a failed job");
}

// One job was stalled, three had the same name, and four were a flow.
const completed = places.length + PLAIN + DELAYED + RETRIED + 1 + 1 + 4 + TICKS;
let counts;
await until("the end of all jobs", async () => {
  counts = await queue.getJobCounts();
  return counts.completed + counts.failed >= completed + 1;
});
await until("the events of all jobs", () => finished.completed + finished.failed >= completed + 1);

// A job that ran twice by mistake may be the last one.
await sleep(200);
counts = await queue.getJobCounts();
checkEqual([counts.completed, counts.failed], [completed, 1], "completed and failed jobs");
for (const state of ["waiting", "active", "delayed", "prioritized", "waiting-children", "paused"]) {
  checkEqual(counts[state] ?? 0, 0, `${state} jobs at the end`);
}
checkEqual(finished, { completed, failed: 1 }, "events of completed and failed jobs");

for (const job of plain) {
  const { returnvalue } = await queue.getJob(job.id);
  checkEqual([runs.get(job.id)?.length, returnvalue], [1, { sum: job.data.a + 1000 }], `job ${job.id}`);
}
for (const job of delayed) {
  const times = runs.get(job.id) ?? [];
  checkEqual(times.length, 1, `runs of the delayed job ${job.id}`);
  check(times[0] >= job.timestamp + job.delay, `job ${job.id} ran ${job.timestamp + job.delay - times[0]} ms too early`);
}
for (const job of retried) {
  const { attemptsMade } = await queue.getJob(job.id);
  const [one, two, three, ...more] = runs.get(job.id) ?? [];
  checkEqual([attemptsMade, more.length], [3, 0], `attempts of job ${job.id}, and runs beyond the third`);
  check(two - one >= 50 && three - two >= 100, `job ${job.id} waits longer before each retry`);
}
checkEqual(runs.get(hopeless.id)?.length, 3, "runs of the job that always fails");
checkEqual([...new Set(twins.map((job) => job.id))], ["only-once"], "jobs with the same name");
checkEqual(runs.get("only-once")?.length, 1, "runs of a job that was added three times");

await waitFor("the end of the workers", Promise.all(workers.map((worker) => worker.close())));
await waitFor("an empty queue", queue.obliterate());
checkEqual(await queue.getJobCountByTypes("completed", "failed", "delayed", "waiting"), 0, "jobs of an emptied queue");
finish();
