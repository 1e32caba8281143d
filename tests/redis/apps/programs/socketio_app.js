// Three Socket.IO servers that are joined by the Redis adapter. ../doc.go describes the roles.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";

import { createAdapter } from "@socket.io/redis-adapter";
import { Redis } from "ioredis";
import { Server } from "socket.io";
import { io } from "socket.io-client";

import { required, url, waitUntil } from "./support.js";

/**
 * @param {import("socket.io-client").Socket} client
 * @param {string} event
 */
const next = (client, event) => new Promise((resolve) => client.once(event, resolve));

/**
 * Starts a server with one client.
 * @param {string} redisURL
 * @param {number} index
 */
async function start(redisURL, index) {
  const http = createServer().listen(0, "127.0.0.1");
  await once(http, "listening");
  const server = new Server(http, { adapter: createAdapter(new Redis(redisURL), new Redis(redisURL)) });
  server.on("identify", (reply) => reply(index));
  const { port } = /** @type {import("node:net").AddressInfo} */ (http.address());
  const client = io(`ws://127.0.0.1:${port}`, { transports: ["websocket"] });
  client.on("identify", (reply) => reply(index));
  await next(client, "connect");
  return { server, client };
}

const pairs = await Promise.all([url, ...required("OTHER_REDIS_URLS").split(" ")].map(start));
const { server } = pairs[0];
const clients = pairs.map(({ client }) => client);
await waitUntil("the first server sees all clients", async () => (await server.fetchSockets()).length === 3);

const payload = Buffer.from([0, 255, 13, 10]);
server.emit("news", payload);
assert.deepEqual(await Promise.all(clients.map((client) => next(client, "news"))), [payload, payload, payload]);
assert.deepEqual((await server.timeout(30_000).emitWithAck("identify")).sort(), [0, 1, 2]);
assert.deepEqual((await server.serverSideEmitWithAck("identify")).sort(), [1, 2]);

server.in(String(clients[2].id)).socketsJoin("room");
assert.deepEqual(await server.to("room").timeout(30_000).emitWithAck("identify"), [2]);
server.in("room").disconnectSockets();
assert.equal(await next(clients[2], "disconnect"), "io server disconnect");
process.exit();
