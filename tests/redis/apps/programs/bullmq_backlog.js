// BullMQ's part in the tests of full disks in tests/soak/disk. "fill BYTES" adds jobs until the disks stay
// full, and "drain" works them off. Both print the ID of each job that they have added or run.

import { randomBytes } from "node:crypto";
import { setTimeout } from "node:timers/promises";

import { Queue, Worker } from "bullmq";

import { required, url } from "./support.js";

const options = { connection: { url }, prefix: required("PREFIX") };
const queue = new Queue("backlog", { ...options, skipMetasUpdate: true }).on("error", report);
const concurrency = 16;
const fullForMilliseconds = 10_000;

/** @param {unknown} error */
function report(error) {
  console.error(String(error));
}

/** @param {number} bytes */
async function fill(bytes) {
  let added = Date.now();
  const produce = async () => {
    while (Date.now() - added < fullForMilliseconds) {
      try {
        const job = await queue.add("job", randomBytes((bytes * 3) / 4).toString("base64"), { removeOnComplete: true });
        console.log(job.id);
        added = Date.now();
      } catch (error) {
        if (!/OOM|TRYAGAIN|OUTCOMEUNKNOWN/.test(String(error))) throw error;
        await setTimeout(200);
      }
    }
  };
  await Promise.all(Array.from({ length: concurrency }, produce));
}

async function drain() {
  const worker = new Worker(queue.name, async (job) => console.log(job.id), { ...options, concurrency });
  worker.on("error", report);
  while ((await queue.getJobCountByTypes("wait", "active").catch(report)) !== 0) await setTimeout(1000);
  await worker.close();
}

await (process.argv[2] === "fill" ? fill(Number(process.argv[3])) : drain());
await queue.close();
