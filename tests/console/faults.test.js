// One cluster loses its nodes one after another, so these tests depend on their order.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { inspect, keyPath, launch, refreshed, shows } from "./browser.js";
import { Cluster } from "./cluster.js";

const cluster = await Cluster.start("--shards", "2");
const open = await launch(cluster);
await cluster.kvctl("put", "greeting", "hello");

describe("a cluster that loses its nodes", () => {
  // The bound is checked in refresh intervals, which a busy machine does not stretch.
  test("a killed node shows within 5 s, without a reload", async (t) => {
    const page = await open(t, "nodes");
    const state = page.locator('[data-node="n3"] .badge');
    await shows(state, "Serving");
    const interval = Number(await page.getAttribute("main", "data-refresh"));
    let reloads = 0;
    page.on("load", () => reloads++);

    await refreshed(page); // the worst moment, since the next refresh is furthest away
    cluster.kill("n3");
    const killed = performance.now();
    let refreshes = 0;
    while ((await state.innerText()) !== "Unreachable") {
      assert.ok(++refreshes * interval <= 5000, `n3 is not shown as unreachable after ${refreshes - 1} refreshes, ${interval} ms apart`);
      await refreshed(page);
    }
    t.diagnostic(`shown after ${Math.round(performance.now() - killed)} ms, by refresh ${refreshes}`);
    assert.equal(reloads, 0);

    await page.goto("./");
    await shows(page.locator("#health.bad .findings"), "n3");
  });

  test("the outage appears in the charts and the events", async (t) => {
    const page = await open(t, "./");
    await shows(page.locator("#available"), "under-replicated");
    await shows(page.locator("#gaps"), /n3 since .*\d\d:\d\d:\d\d/);
    await page.locator(".chart .bands path").first().waitFor();
    await shows(page.locator(".timeline"), "n3 became unreachable");
  });

  test("a node that must not be stopped stands out, and all buttons fit", async (t) => {
    const page = await open(t, "nodes");
    await page.getByRole("link", { name: "Cordon n2" }).click();
    await page.locator("#confirm").click();
    await shows(page.locator("#jobs"), "The node is cordoned.");
    t.after(() => cluster.kvctl("node", "uncordon", "n2"));
    await page.goto("nodes");
    const risk = page.locator('[data-node="n2"] .stop');
    await shows(risk, "Not safe to stop");
    await inspect(page, "unsafe");
    const colorOf = (/** @type {Element} */ element) => getComputedStyle(element).color;
    const colors = [await risk.evaluate(colorOf), await page.locator('[data-node="n3"] .badge').evaluate(colorOf)];
    const hidden = await page.getByRole("group", { name: "Nodes" }).evaluate((table) => table.scrollWidth - table.clientWidth);
    assert.deepEqual({ color: colors[0], hidden }, { color: colors[1], hidden: 0 });
  });

  test("without quorum the pages load and mark stale figures", async (t) => {
    const [events, page] = await Promise.all([open(t, "events"), open(t, "nodes")]);
    await shows(events.locator(".timeline, .empty"), /./);
    await shows(page.locator('[data-node="n2"] .replicas:not(.stale)'), /\d/);

    cluster.kill("n2");
    await shows(page.locator('[data-node="n2"]'), "Stale: figures from");
    await shows(events.locator(".notice"), "Stale: last updated at");

    /** @type {[path: string, selector: string, text: string | RegExp][]} */
    const expected = [
      ["./", "#health.bad", /quorum|leader/],
      ["shards", "#list .badge.bad", /./],
      ["traffic", ".notice", /lack n[23], n[23]/],
      [keyPath("key", "greeting"), ".notice", "Not available."],
    ];
    await Promise.all(expected.map(async ([path, selector, text]) => shows((await open(t, path)).locator(selector), text)));
  });

  test("the page says when its own node is gone, and recovers with it", async (t) => {
    const page = await open(t, "nodes");
    const alert = page.locator("#offline");
    assert.ok(await alert.isHidden());

    cluster.kill("n1");
    await shows(alert, /This node does not answer\. The page is stale and shows the state at .*\d\d:\d\d:\d\d/);
    await shows(page.locator("#nodes"), "n1");

    await cluster.up();
    await shows(page.locator('[data-node="n3"]'), "Serving");
    assert.ok(await alert.isHidden());
  });

  test("a link leads from a killed node to the same page on another", async (t) => {
    await cluster.up();
    await cluster.kvctl("get", "greeting");
    const path = `${keyPath("key", "greeting")}&as=text`; // this page does not refresh
    const nodes = await open(t, "nodes", "n3");
    for (const name of ["n2", "n3"]) {
      await shows(nodes.locator("#addresses tr:not(.stale)"), new URL(cluster.consoleOf(name)).host);
    }
    const page = await open(t, path, "n2");
    await page.setViewportSize({ width: 390, height: 844 });

    cluster.kill("n1");
    await nodes.locator("#offline").getByRole("link", { name: "n3" }).click();
    await nodes.waitForURL(`${cluster.consoleOf("n3")}nodes`);
    await shows(nodes.locator('[data-node="n1"]'), "Unreachable");

    await cluster.kvctl("get", "greeting"); // waits for a new leader
    await page.locator("#offline").getByRole("link", { name: "n2" }).click();
    await page.waitForURL(cluster.consoleOf("n2") + path);
    await shows(page.locator("#header"), "Node n2");
    await shows(page.locator("#value"), "hello");
  });

  test("a page that is not reloaded offers the nodes that answered last", async (t) => {
    await cluster.up();
    await shows((await open(t, "nodes")).locator("#addresses tr:not(.stale)"), new URL(cluster.consoleOf("n2")).host);
    const page = await open(t, "data");
    cluster.kill("n2");
    await page.locator("#elsewhere .stale", { hasText: "n2" }).waitFor({ state: "attached" });
    cluster.kill("n1");
    await shows(page.locator("#offline"), /Open this page on n3 n2/);
    await inspect(page, "offline");
  });
});
