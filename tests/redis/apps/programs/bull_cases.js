// The calls of Bull whose cost grows with a backlog. Its default prefix has no hash tag.

import assert from "node:assert/strict";

import Queue from "bull";

import { inBatches, range, url } from "./support.js";

const queue = new Queue("jobs", url);

/** @param {number[]} numbers */
const add = (numbers) => queue.addBulk(numbers.map((n) => ({ data: { n } })));

const lengths = () => Promise.all(["wait", "paused"].map((list) => queue.client.llen(`bull:jobs:${list}`)));

/** @type {Record<string, () => Promise<void>>} */
const cases = {
  async addBulk() {
    assert.equal(new Set((await add(range(5000))).map((job) => job.id)).size, 5000);
    assert.deepEqual(await lengths(), [5000, 0]);
  },
  // Both pause and resume rename the list of waiting jobs.
  async pause() {
    await inBatches(150_000, add);
    await queue.pause();
    assert.ok(await queue.isPaused());
    assert.deepEqual(await lengths(), [0, 150_000]);
    await queue.resume();
    assert.deepEqual(await lengths(), [150_000, 0]);
    assert.deepEqual((await queue.getNextJob())?.data, { n: 0 });
  },
};

await cases[process.argv[2]]();
process.exit();
