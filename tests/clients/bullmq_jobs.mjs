// Passes JOBS of the environment through a BullMQ queue, for `benches/run jobs`: bullmq_jobs.mjs node PORT.
//
// One producer adds the jobs one by one, and two workers do them. All keys begin with PREFIX of the environment.

import { checkEqual, finish, load, until } from "./checks.mjs";
import { connect } from "./connections.mjs";

const { Queue, Worker } = load("bullmq");

const JOBS = Number(process.env.JOBS);
const options = { connection: connect(), prefix: process.env.PREFIX };
const queue = new Queue("orders", options);
const workers = [1, 2].map(() => new Worker("orders", async (job) => job.data.number, { ...options, concurrency: 4 }));
let completed = 0;
for (const worker of workers) worker.on("completed", () => (completed += 1));

for (let number = 0; number < JOBS; number += 1) await queue.add("order", { number });
await until("all jobs", () => completed >= JOBS);
checkEqual(await queue.getCompletedCount(), JOBS, "completed jobs");
await Promise.all(workers.map((worker) => worker.close()));
finish();
