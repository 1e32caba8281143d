// The cluster gives advice only after three minutes of load, so this test has a cluster of its own.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { launch, shows } from "./browser.js";
import { Cluster } from "./cluster.js";

/**
 * Moves money between random accounts through the HTTP port, until the signal ends it.
 * @param {Cluster} cluster
 * @param {AbortSignal} signal
 */
async function transfer(cluster, signal) {
  const add = (/** @type {number} */ by) => ({ op: "add", key: `account/${Math.floor(Math.random() * 1000)}`, by });
  while (!signal.aborted) {
    const response = await fetch(new URL("/v1/txn", cluster.console), {
      method: "POST",
      body: JSON.stringify({ cross_slot: true, then: [add(-1), add(1)] }),
    });
    assert.equal(response.status, 200, await response.text());
    await setTimeout(50);
  }
}

const cluster = await Cluster.start();
const open = await launch(cluster);

test("transfers bring advice, which its command ends", async (t) => {
  const page = await open(t, "");
  const stop = new AbortController();
  const load = Promise.all([1, 2, 3, 4].map(() => transfer(cluster, stop.signal)));
  t.after(() => stop.abort());

  const advice = page.locator("#layout-advice");
  await Promise.race([advice.waitFor({ timeout: 5 * 60_000 }), load]);
  await shows(advice, /1 shard instead of 6 would allow about \d\.\d times this load/);
  await shows(advice.locator("li"), "plain puts would fall");
  await shows(page.locator("#health"), "The cluster is healthy");
  assert.match(await cluster.kvctl("cluster", "status", "--check"), /^advice: 1 shard instead of 6/m);
  assert.match(await cluster.kvctl("top", "--once"), /^ {2}command: kvctl cluster reshard 1$/m);
  if (process.env.SCREENSHOT) {
    await page.screenshot({ path: process.env.SCREENSHOT });
  }
  await page.setViewportSize({ width: 390, height: 800 });
  assert.ok(await advice.evaluate((card) => card.scrollWidth <= card.clientWidth), "the advice overflows a narrow screen");

  const [, ...command] = (await advice.locator("code").innerText()).split(" ");
  await Promise.all([cluster.kvctl(...command, "--wait"), shows(page.locator("#reshard"), "Resharding from 6 to 1")]);
  await advice.waitFor({ state: "detached" });
  stop.abort();
  await load;
});
