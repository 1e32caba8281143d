// BullMQ with its default prefix, which has no hash tag. ../doc.go describes the roles.

import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

import { FlowProducer, Queue, QueueEvents, Worker } from "bullmq";

import { inBatches, required, url, waitUntil } from "./support.js";

const options = { connection: { url } };
const queueName = "jobs";

/** @type {Record<string, (job: import("bullmq").Job) => Promise<unknown>>} */
const handlers = {
  double: async (job) => 2 * job.data,
  sum: async (job) => Object.values(await job.getChildrenValues()).reduce((a, b) => a + b),
  async flaky(job) {
    await job.log("started");
    if (job.attemptsMade < job.data) throw new Error("planned failure");
    return job.attemptsMade;
  },
  instant: async (job) => console.log("ran", job.data),
  async counted(job) {
    await setTimeout(25);
    console.log("ran", job.data);
  },
};

async function work() {
  // The short intervals bring back a job sooner if the reply to its fetch was lost.
  const recovery = { lockDuration: 15_000, stalledInterval: 5000, maxStalledCount: 10 };
  const worker = new Worker(queueName, (job) => handlers[job.name](job), { ...options, ...recovery, concurrency: 4, autorun: false });
  await worker.on("error", (error) => console.error(String(error))).run();
}

async function check() {
  const queue = new Queue(queueName, options);
  const events = new QueueEvents(queueName, { ...options, lastEventId: "0" });
  /** @param {import("bullmq").Job} job */
  const resultOf = (job) => job.waitUntilFinished(events);

  const later = await queue.add("double", 7, { delay: 3_600_000 });
  const jobs = await queue.addBulk([1, 2, 3, 4].map((n) => ({ name: "double", data: n, opts: { priority: n % 2 } })));
  assert.deepEqual(await Promise.all(jobs.map(resultOf)), [2, 4, 6, 8]);
  assert.equal(await resultOf(await queue.add("double", 5, { delay: 500 })), 10);
  const children = [1, 2].map((data) => ({ queueName, name: "double", data }));
  const flow = await new FlowProducer(options).add({ queueName, name: "sum", children });
  assert.equal(await resultOf(flow.job), 6);

  assert.equal(await resultOf(await queue.add("flaky", 2, { attempts: 3, backoff: 100 })), 2);
  const failed = await queue.add("flaky", 1, { jobId: "revived" });
  await assert.rejects(resultOf(failed), /planned failure/);
  await failed.retry();
  await waitUntil("the failed job has completed", () => failed.isCompleted());
  assert.equal((await queue.getJobLogs("revived")).count, 2);

  await queue.pause();
  const held = await queue.add("double", 6);
  assert.equal(await held.getState(), "waiting");
  assert.deepEqual(await queue.getJobCounts("completed", "delayed", "failed"), { completed: 10, delayed: 1, failed: 0 });
  await later.promote();
  await queue.resume();
  assert.deepEqual([await resultOf(held), await resultOf(later)], [12, 14]);

  await queue.upsertJobScheduler("repeated", { every: 500, limit: 2 }, { name: "double", data: 1 });
  await waitUntil("the repeated job has run twice", async () => (await queue.getCompletedCount()) === 14);
  assert.equal((await queue.clean(0, 5, "completed")).length, 5);
  await queue.obliterate();
  assert.deepEqual(await queue.getJobs(), []);
}

async function produce() {
  const queue = new Queue(queueName, options).on("error", (error) => console.error(String(error)));
  for await (const request of createInterface({ input: process.stdin })) {
    const result =
      request === "unfinished" ? queue.getJobCountByTypes("waiting", "active") : queue.add("counted", request).then((job) => job.id);
    console.log(await result.then((value) => `ok ${value}`).catch((error) => `error ${error}`));
  }
}

async function fill() {
  const queue = new Queue(queueName, options);
  await inBatches(Number(required("JOBS")), (numbers) => queue.addBulk(numbers.map((n) => ({ name: "instant", data: `job#${n}` }))));
}

/** @type {Record<string, () => Promise<void>>} */
const roles = { work, check, produce, fill };
await roles[process.argv[2]]();
process.exit();
