// Prints how many empty jobs BullMQ adds and then completes per second. The arguments are the queue, its
// prefix, the milliseconds of each phase, and addresses. Each address gets a producer and a worker.

import { setTimeout } from "node:timers/promises";

import { Queue, Worker } from "bullmq";

import { range } from "./support.js";

const [name, prefix, milliseconds, ...addresses] = process.argv.slice(2);
const clients = addresses.map((address) => ({ connection: { url: `redis://${address}` }, prefix }));
const queues = clients.map((options) => new Queue(name, options));
const concurrency = 16;

/** @param {unknown} error */
const report = (error) => console.error(String(error));

/** @param {number} duration */
async function add(duration) {
  let jobs = 0;
  const began = performance.now();
  /** @param {Queue} queue */
  const produce = async (queue) => {
    while (performance.now() - began < duration) await queue.add("job", jobs).then(() => jobs++, report);
  };
  await Promise.all(queues.flatMap((queue) => range(concurrency).map(() => produce(queue))));
  return (1000 * jobs) / (performance.now() - began);
}

/** @param {number} duration */
async function complete(duration) {
  const waiting = await queues[0].getWaitingCount();
  const workers = clients.map((options) => new Worker(name, async (job) => job.data, { ...options, concurrency, autorun: false }));
  await Promise.all(workers.map((worker) => worker.on("error", report).waitUntilReady()));
  let jobs = 0;
  const began = performance.now();
  const emptied = new Promise((resolve, reject) => {
    for (const worker of workers) {
      worker.on("completed", () => ++jobs === waiting && resolve(null));
      worker.run().catch(reject);
    }
  });
  await Promise.race([emptied, setTimeout(duration)]);
  // Jobs that have begun are finished and counted, since a slow store has spent much of the time on them.
  let ended = performance.now();
  await Promise.all(workers.map((worker) => worker.on("completed", () => (ended = performance.now())).close()));
  return (1000 * jobs) / (ended - began);
}

const duration = Number(milliseconds);
const warmUp = duration / 3;
await add(warmUp);
await complete(warmUp);
console.log(await add(duration), await complete(duration));
process.exit();
