// The connection that all examples use: a cluster client that outlasts a failover.
//
// A command whose reply was lost is sent again, so it may run twice. Each example says why that does no harm.

const { once } = require("node:events");
const { setTimeout: sleep } = require("node:timers/promises");
const { Cluster } = require("ioredis");

// How long a command is tried at least. This must be longer than a failover: cluster-node-timeout and a few seconds.
const RETRY_MS = 30_000;
const PAUSE_MS = 200;

// The errors that end when a replica has been promoted or a slot has moved.
const TRANSIENT = /^(MOVED|ASK|TRYAGAIN|CLUSTERDOWN|LOADING|UNBLOCKED|Connection is closed|Command aborted|A replica)/;

/** Connects to the cluster of the nodes in RINGSLOT_ADDRESS: host:port, or several with commas between them. */
async function connect(options = {}) {
  const addresses = process.env.RINGSLOT_ADDRESS ?? "127.0.0.1:7000";
  const cluster = new Cluster(addresses.split(","), {
    // Each retry counts as a redirection, and so does the MOVED that leads back to the dead primary.
    maxRedirections: (2 * RETRY_MS) / PAUSE_MS,
    retryDelayOnFailover: PAUSE_MS,
    retryDelayOnClusterDown: PAUSE_MS,
    // Without timeouts, the client waits for many minutes for a machine that has lost power.
    slotsRefreshTimeout: 5000,
    // The examples read some replies in the shape that RESP2 gives them.
    redisOptions: { password: process.env.RINGSLOT_PASSWORD, connectTimeout: 2000, socketTimeout: 5000, protocol: 2 },
    ...options,
  });
  try {
    await once(cluster, "ready");
  } catch (error) {
    cluster.disconnect();
    throw new Error(`Cannot connect to a cluster at ${addresses}`, { cause: error });
  }
  cluster.on("error", (error) => console.error(`cluster: ${error.message}`));
  return cluster;
}

/** Runs a write, and resolves when the replicas of its primary have it, so that a failover does not undo it. */
async function writeReplicated(cluster, command, key, ...args) {
  const deadline = performance.now() + RETRY_MS;
  for (;;) {
    try {
      // A pipeline goes to the primary of its key, on one connection. EXISTS is only there to lead INFO to that node.
      const [, info] = await run(cluster.pipeline().exists(key).info("replication"));
      // These replicas have answered in the last ten seconds. A dead replica must not stop all writes.
      const replicas = info.match(/state=online,.*lag=\d\b/g)?.length ?? 0;
      // WAIT covers the writes of its own connection. Other commands on that connection queue up behind it.
      const [, confirmed] = await run(cluster.pipeline([[command, key, ...args]]).wait(replicas, 1000));
      if (confirmed < replicas) throw new Error("A replica has not confirmed the write");
      return;
    } catch (error) {
      if (!TRANSIENT.test(error.message) || performance.now() > deadline) throw error;
      cluster.refreshSlotsCache();
      await sleep(PAUSE_MS);
    }
  }
}

/** Returns the replies of a pipeline, or throws its first error. */
async function run(pipeline) {
  return (await pipeline.exec()).map(([error, reply]) => {
    if (error) throw error;
    return reply;
  });
}

module.exports = { connect, writeReplicated };
