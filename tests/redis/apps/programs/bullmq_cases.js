// The calls of BullMQ whose cost grows with a backlog. Each case runs with and without a hash tag.

import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";

import { FlowProducer, Queue, Worker } from "bullmq";

import { inBatches, range, required, url } from "./support.js";

const allNodes = [url, ...required("OTHER_REDIS_URLS").split(" ")];

/**
 * @param {Queue} queue
 * @param {number} count
 * @param {import("bullmq").BulkJobOptions} opts
 */
function add(queue, count, opts = {}) {
  return inBatches(count, (numbers) => queue.addBulk(numbers.map((data) => ({ name: "job", data, opts }))));
}

/**
 * @param {Queue} queue
 * @param {number} count
 */
async function addDue(queue, count) {
  await add(queue, count, { delay: 1 });
  await setTimeout(10);
  assert.equal(await queue.getDelayedCount(), count);
}

/**
 * Runs a worker on each of the nodes until a number of jobs have completed. Any error fails the case.
 * @param {Queue} queue
 * @param {number} count
 */
async function complete(queue, count, urls = allNodes) {
  const workers = urls.map((url) => new Worker(queue.name, async () => 1, { connection: { url }, prefix: queue.opts.prefix, concurrency: 16 }));
  await new Promise((resolve, reject) => {
    for (const worker of workers) {
      worker.on("error", reject).on("failed", (_, error) => reject(error));
      worker.on("completed", () => --count || resolve(null));
    }
  });
  await Promise.all(workers.map((worker) => worker.close()));
}

/**
 * @param {Queue} queue
 * @param {() => Promise<unknown>} remove
 */
async function removesWaitingJobs(queue, remove) {
  await add(queue, 10_000);
  console.time("the removal");
  await remove();
  console.timeEnd("the removal");
  assert.equal(await queue.getJobCountByTypes("waiting"), 0);
  for (const id of ["1", "5000", "10000"]) assert.equal(await queue.getJob(id), undefined);
}

/** @type {Record<string, (queue: Queue) => Promise<void>>} */
const cases = {
  async due(queue) {
    await addDue(queue, 1500);
    await complete(queue, 1500);
    assert.deepEqual(await queue.getJobCounts("completed", "delayed"), { completed: 1500, delayed: 0 });
  },
  async fetch(queue) {
    await addDue(queue, 1000);
    const worker = new Worker(queue.name, null, { connection: { url }, prefix: queue.opts.prefix });
    assert.ok(await worker.getNextJob("token", { block: false }));
    assert.equal(await queue.getWaitingCount(), 999);
  },
  async removeOnComplete(queue) {
    await add(queue, 10_000);
    await complete(queue, 10_000, [url]);
    await add(queue, 3, { removeOnComplete: { count: 100 } });
    await complete(queue, 3);
    assert.deepEqual(await queue.getJobCounts("completed", "failed"), { completed: 100, failed: 0 });
    assert.equal(await queue.getJob("1"), undefined);
  },
  drain: (queue) => removesWaitingJobs(queue, () => queue.drain()),
  clean: (queue) => removesWaitingJobs(queue, () => queue.clean(0, 0, "wait")),
  obliterate: (queue) => removesWaitingJobs(queue, () => queue.obliterate()),
  async flow(queue) {
    const job = { queueName: queue.name, name: "job" };
    const producer = new FlowProducer({ connection: { url }, prefix: queue.opts.prefix });
    const flow = await producer.add({ ...job, children: range(2000).map((data) => ({ ...job, data })) });
    assert.equal(await queue.getWaitingCount(), 2000);
    await complete(queue, 2001);
    assert.equal(Object.keys(await flow.job.getChildrenValues()).length, 2000);
  },
};

for (const prefix of ["{bull}", "bull"]) {
  console.log("with the prefix", prefix);
  await cases[process.argv[2]](new Queue("jobs", { connection: { url }, prefix }));
}
process.exit();
