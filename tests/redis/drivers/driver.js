// Lets the Go tests operate a JavaScript library. ../clients/driver_test.go describes the protocol.

import { AssertionError } from "node:assert";
import { createInterface } from "node:readline";

import { connectIoredis, connectIoredisToSentinels, connectNodeRedis, ioredisCommands, nodeRedisCommands } from "./clients.js";
import { limiter } from "./limiter.js";
import { sessions } from "./sessions.js";

/** @typedef {Record<string, (...args: any[]) => Promise<unknown>>} Operations */

const [library, mode, ...addresses] = process.argv.slice(2);
const cluster = mode === "cluster";

/** @type {Record<string, () => Promise<Operations>>} */
const libraries = {
  ioredis: async () => ioredisCommands(mode === "sentinel" ? connectIoredisToSentinels(addresses) : connectIoredis(cluster, addresses)),
  "ioredis-detector": async () => ioredisCommands(connectIoredisToSentinels(addresses, true)),
  "node-redis": async () => nodeRedisCommands(await connectNodeRedis(cluster, addresses)),
  "limiter-ioredis": async () => limiter({ storeClient: connectIoredis(cluster, addresses) }),
  "limiter-node-redis": async () => limiter({ storeClient: await connectNodeRedis(cluster, addresses), useRedisPackage: true }),
  "connect-redis": async () => sessions(await connectNodeRedis(cluster, addresses)),
};

const operations = await libraries[library]();
for await (const line of createInterface({ input: process.stdin })) {
  /** @type {[string, ...unknown[]]} */
  const [name, ...args] = JSON.parse(line);
  const response = await operations[name](...args).then(
    (result) => ({ result }),
    (error) => ({ error: String(error), violation: error instanceof AssertionError }),
  );
  console.log(JSON.stringify(response));
}
process.exit();
