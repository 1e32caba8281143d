// Connects ioredis and node-redis with their default options, and sends commands through them.

import { Cluster, Redis } from "ioredis";
import { createClient, createCluster } from "redis";

/** @import { RedisClientType, RedisClusterType } from "redis" */
/** @import { Operations } from "./driver.js" */

/** @typedef {[name: string, key: string, ...args: string[]]} Command */
/** @typedef {RedisClientType | RedisClusterType} NodeRedis */

/**
 * Both libraries need a listener for errors of connections, which they then open again.
 * @param {Error} error
 */
function report(error) {
  console.error(String(error));
}

/**
 * @param {boolean} cluster
 * @param {string[]} addresses
 */
export function connectIoredis(cluster, addresses) {
  const urls = addresses.map((address) => `redis://${address}`);
  return cluster ? new Cluster(urls).on("error", report) : new Redis(urls[0]).on("error", report);
}

/**
 * Uses the timeouts that docs/redis/sentinel.md recommends.
 * @param {string[]} addresses
 * @param {boolean} [failoverDetector] whether to subscribe to the events of the sentinels
 */
export function connectIoredisToSentinels(addresses, failoverDetector = false) {
  const sentinels = addresses.map((address) => address.split(":")).map(([host, port]) => ({ host, port: Number(port) }));
  return new Redis({ sentinels, name: "mymaster", sentinelCommandTimeout: 2000, socketTimeout: 15000, failoverDetector }).on("error", report);
}

/**
 * @param {boolean} cluster
 * @param {string[]} addresses
 * @returns {Promise<NodeRedis>}
 */
export async function connectNodeRedis(cluster, addresses) {
  const rootNodes = addresses.map((address) => ({ url: `redis://${address}` }));
  /** @type {NodeRedis} */
  const client = cluster ? createCluster({ rootNodes }) : createClient(rootNodes[0]);
  client.on("error", report);
  await client.connect();
  return client;
}

/**
 * @param {AsyncIterable<string[]>} pages
 */
async function collect(pages) {
  const keys = [];
  for await (const page of pages) {
    keys.push(...page);
  }
  return keys;
}

/**
 * @param {Redis | Cluster} client
 * @returns {Operations}
 */
export function ioredisCommands(client) {
  /** @param {Command[]} commands */
  const methods = (commands) => commands.map(([name, ...args]) => [name.toLowerCase(), ...args]);
  /** @param {[Error | null, unknown][] | null} results */
  const replies = (results) =>
    results?.map(([error, reply]) => {
      if (error) {
        throw error;
      }
      return String(reply);
    });
  return {
    /** @param {Command} command */
    send: async ([name, ...args]) => String(await client.call(name, args)),
    pipeline: async (commands) => replies(await client.pipeline(methods(commands)).exec()),
    transaction: async (commands) => replies(await client.multi(methods(commands)).exec()),
    /** @param {string} match */
    async scan(match) {
      const nodes = client instanceof Cluster ? client.nodes("master") : [client];
      return (await Promise.all(nodes.map((node) => collect(node.scanStream({ match }))))).flat();
    },
  };
}

/**
 * @param {NodeRedis} client
 * @returns {Operations}
 */
export function nodeRedisCommands(client) {
  /** @param {Command} command */
  const send = async (command) => String(await ("masters" in client ? client.sendCommand(command[1], false, command) : client.sendCommand(command)));
  return {
    send,
    // Commands that are issued in the same tick share a pipeline.
    pipeline: (commands) => Promise.all(commands.map(send)),
    /** @param {Command[]} commands */
    async transaction(commands) {
      const multi =
        "masters" in client
          ? commands.reduce((multi, command) => multi.addCommand(command[1], false, command), client.multi())
          : commands.reduce((multi, command) => multi.addCommand(command), client.multi());
      return (await multi.exec()).map(String);
    },
    /** @param {string} MATCH */
    scan: (MATCH) => collect("masters" in client ? client.scanIterator({ MATCH }) : client.scanIterator({ MATCH })),
  };
}
