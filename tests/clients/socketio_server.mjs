// One of several Socket.IO servers that share the rooms of a chat. socketio_adapter.mjs starts it, with its own
// arguments, and gets the port as a message.
//
// The servers reach each other through the package @socket.io/redis-adapter. ADAPTER of the environment is `classic`, for
// one channel of all servers, or `sharded`, for a sharded channel for each room.

import { once } from "node:events";
import { createServer } from "node:http";

import { load } from "./checks.mjs";
import { connect } from "./connections.mjs";

const { Server } = load("socket.io");
const { createAdapter, createShardedAdapter } = load("@socket.io/redis-adapter");

const sharded = process.env.ADAPTER === "sharded";
const publisher = connect();
// On a cluster, ioredis needs this option for sharded channels. It changes nothing on a single node.
const subscriber = publisher.isCluster ? publisher.duplicate([], { shardedSubscribers: sharded }) : publisher.duplicate();
// ioredis sends no other command after SSUBSCRIBE, and it has some to send first.
await once(subscriber, "ready");

const http = createServer();
const io = new Server(http, { adapter: (sharded ? createShardedAdapter : createAdapter)(publisher, subscriber) });

io.on("connection", (socket) => {
  socket.on("join", async (room, done) => {
    await socket.join(room);
    done();
  });
  socket.on("say", (room, number) => io.to(room).emit("said", room, socket.id, number));
  // The next calls ask all servers.
  socket.on("ask", async (room, done) => done(await io.to(room).timeout(10_000).emitWithAck("asked")));
  socket.on("members", async (room, done) => done((await io.in(room).fetchSockets()).map(({ id }) => id)));
  socket.on("move", (room, other) => io.in(room).socketsJoin(other));
  socket.on("servers", async (done) => done([process.pid, ...(await io.serverSideEmitWithAck("server"))]));
});
io.on("server", (done) => done(process.pid));

http.listen(0, "127.0.0.1", () => process.send(http.address().port));
process.on("disconnect", () => process.exit());
