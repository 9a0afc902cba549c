// Chat rooms by Pub/Sub, each with a short history.
//
// - A script stores and publishes a message on the primary of its room, so all members get the same order. The cluster
//   passes the message to all nodes, so a member can subscribe on any node.
// - Each message has an id, so a script that is sent twice publishes once.
// - Pub/Sub delivers at most once: a member misses what is said while it reconnects. The history has the last messages,
//   except those that a failover has lost. If no message may be missed, use a stream, as jobs.cjs does.

const { randomUUID } = require("node:crypto");
const { EventEmitter, on } = require("node:events");
const { connect } = require("./connection.cjs");

const HISTORY_LENGTH = 100;
const HISTORY_TTL_S = 7 * 24 * 3600;

// The channel has the same name as the list.
const SAY = `
if redis.call('LPOS', KEYS[1], ARGV[1]) then return end
redis.call('RPUSH', KEYS[1], ARGV[1])
redis.call('LTRIM', KEYS[1], -ARGV[2], -1)
redis.call('EXPIRE', KEYS[1], ARGV[3])
redis.call('PUBLISH', KEYS[1], ARGV[1])
`;

class Room {
  constructor(cluster, name) {
    this.cluster = cluster;
    this.key = `chat:${name}`;
  }

  async say(user, text) {
    const message = JSON.stringify({ id: randomUUID(), user, text });
    await this.cluster.eval(SAY, 1, this.key, message, HISTORY_LENGTH, HISTORY_TTL_S);
  }

  /** Returns the last messages, the oldest first. Join before you call this, and drop ids that you get twice. */
  async history() {
    return (await this.cluster.lrange(this.key, 0, -1)).map((text) => JSON.parse(text));
  }
}

/** A subscription to a room, on a client of its own. It emits "message" for what is said after `join` resolves. */
class Member extends EventEmitter {
  async join(room) {
    // If the node fails, ioredis subscribes on another one. A machine that has lost power closes no connection, so the
    // client only notices that when the node is missing from a new map of slots.
    this.subscriber = await connect({ slotsRefreshInterval: 5000 });
    this.subscriber.on("message", (_channel, text) => this.emit("message", JSON.parse(text)));
    await this.subscriber.subscribe(room.key);
  }

  leave() {
    this.subscriber.disconnect();
  }
}

async function main() {
  const cluster = await connect();
  const room = new Room(cluster, randomUUID());
  await room.say("ada", "Is anybody here?");
  const bob = new Member();
  const messages = on(bob, "message");
  await bob.join(room);
  const history = await room.history();
  for (const { user, text } of history) console.log(`Bob reads in the history: <${user}> ${text}`);
  await room.say("ada", "Hello, Bob!");
  for await (const [message] of messages) {
    // A message of the history may still have been on its way to Bob's node when he joined.
    if (history.some(({ id }) => id === message.id)) continue;
    console.log(`Bob receives: <${message.user}> ${message.text}`);
    break;
  }
  bob.leave();
  await cluster.del(room.key);
  cluster.disconnect();
}

module.exports = { Member, Room };
if (require.main === module) main();
