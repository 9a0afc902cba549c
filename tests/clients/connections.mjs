// The clients of a program that is called with `node PORT...` for single nodes, or with `cluster PORT` for a cluster.

import { check, load, SLOTS_TIMEOUT_MS } from "./checks.mjs";

const Redis = load("ioredis");

const [kind, ...ports] = process.argv.slice(2);
if (!["node", "cluster"].includes(kind) || ports.length === 0) {
  console.error("Call this program with `node PORT...` or `cluster PORT`.");
  process.exit(2);
}

/**
 * Returns a new client of the cluster, or of the single node that has this number in the arguments. Commands wait as
 * long as they need, because BullMQ asks for that.
 */
export function connect(number = 0) {
  const options = { host: "127.0.0.1", port: Number(ports[number]), maxRetriesPerRequest: null };
  const ofCluster = { slotsRefreshTimeout: SLOTS_TIMEOUT_MS, redisOptions: { maxRetriesPerRequest: null } };
  const client =
    kind === "cluster" ? new Redis.Cluster([{ host: options.host, port: options.port }], ofCluster) : new Redis(options);
  client.on("error", (error) => check(false, `a connection reports ${error}`));
  return client;
}

/** Returns one client for each node in the arguments. */
export function connectAll() {
  return ports.map((_, number) => connect(number));
}
