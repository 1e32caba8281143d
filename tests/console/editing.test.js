// What is typed is stored or kept, and what is stored is shown, both directly and behind a proxy.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { inspect, keyPath, launch, shows } from "./browser.js";
import { Cluster } from "./cluster.js";
import { proxyLimit, startProxy } from "./proxy.js";

/** @import { Page } from "playwright-core" */

const cluster = await Cluster.start("--nodes", "1", "--shards", "2");
const routes = { direct: await launch(cluster), proxied: await launch(await startProxy(cluster)) };

/**
 * @param {Page} page
 * @param {string} name
 */
function press(page, name) {
  return page.getByRole("button", { name, exact: true }).click();
}

for (const [route, open] of Object.entries(routes)) {
  describe(`a ${route} console`, () => {
    test("a replaced key gets the typed TTL, which can be changed and removed", async (t) => {
      const key = `${route}/ttl`;
      const page = await open(t, keyPath("edit", key));
      await page.locator("#text").fill("mine");
      await page.getByLabel("TTL").fill("7d");
      await cluster.kvctl("put", key, "theirs", "--ttl", "1h");
      await press(page, "Create");
      await shows(page.locator("#current"), "theirs");
      await inspect(page, `${route}-conflict`);
      await press(page, "Replace the current value");
      await shows(page.locator(".tiles"), "7 days");

      await page.getByRole("link", { name: "TTL…" }).click();
      await page.getByLabel("New TTL").fill("36h");
      await inspect(page, `${route}-ttl`);
      await page.keyboard.press("Enter");
      await shows(page.locator(".tiles"), "1 day 12 h");
      await page.getByRole("link", { name: "TTL…" }).click();
      await press(page, "Remove the TTL");
      await shows(page.getByRole("status"), "The TTL was changed.");
      assert.equal(await cluster.redis("TTL", key), ":-1");
    });

    test("a new key goes to the selected database and to its folder", async (t) => {
      const folder = `${route}/名前\u3000太郎 👩\u200d💻/`;
      const page = await open(t, `data?prefix=${encodeURIComponent(folder)}`);
      await page.getByLabel("Database", { exact: true }).selectOption("3");
      await page.getByRole("link", { name: "New key…" }).click();
      await page.getByLabel("Key", { exact: true }).press("End");
      await page.keyboard.type("b");
      await page.locator("#text").fill("three");
      await inspect(page, `${route}-new`);
      await press(page, "Create");
      await shows(page.getByRole("status"), "The value was saved.");
      assert.equal(await cluster.kvctl("get", "--database", "3", `${folder}b`), "three");
    });

    test("another format converts the typed text, and Enter still saves", async (t) => {
      const key = `${route}/format`;
      await cluster.kvctl("put", key, "old");
      const page = await open(t, keyPath("edit", key));
      await page.locator("#text").fill("new");
      await page.getByText("Hex", { exact: true }).click();
      await shows(page.locator("#editor [aria-current]"), "Hex");
      assert.equal(await page.locator("#text").inputValue(), "6e 65 77\n");
      await inspect(page, `${route}-hex`);
      await page.getByLabel("TTL").press("Enter");
      await shows(page.locator("#value"), "new");
    });

    test("text that is too large to save is kept", async (t) => {
      const page = await open(t, `data/new?prefix=${route}/large`);
      const limits = new Map([[2 ** 20, "exceeds the limit of 1 MiB"]]);
      if (route === "proxied") {
        limits.set(proxyLimit, "status 413");
      }
      for (const [limit, message] of limits) {
        const text = "x".repeat(limit + 1);
        await page.locator("#text").fill(text);
        await press(page, "Create");
        await shows(page.getByRole("alert"), message);
        assert.ok((await page.locator("#text").inputValue()) === text, "the text has changed");
      }
      await page.locator("#text").fill("short");
      await press(page, "Create");
      await shows(page.locator("#value"), "short");
    });

    test("leaving asks first, unless the text is saved", async (t) => {
      const page = await open(t, `data/new?prefix=${route}/leaving`);
      const events = page.getByRole("link", { name: "Events" });
      let questions = 0;
      page.on("dialog", (dialog) => {
        questions++;
        dialog.dismiss();
      });
      await page.locator("#text").fill("mine");
      await events.click();
      assert.equal(questions, 1);
      await press(page, "Create");
      await shows(page.locator("#value"), "mine");
      await events.click();
      await shows(page.locator("h1"), "Events");
      assert.equal(questions, 1);
    });

    test("a save whose answer is lost can be repeated", async (t) => {
      const page = await open(t, `data/new?prefix=${route}/lost`);
      await page.route("**/ui/data/new", (request) => request.fetch().then(() => request.abort()), { times: 1 });
      await page.locator("#text").fill("mine");
      await press(page, "Create");
      await shows(page.locator("#offline"), "safe to submit the form again");
      await press(page, "Create");
      await shows(page.getByRole("status"), "The value was saved.");
    });

    test("elements can be read whole, and stay text", async (t) => {
      const key = `${route}:jobs:mail`;
      const job = JSON.stringify({ queue: "mail", template: "welcome-to-the-service", retries: 3, body: "<i data-injected>Hello,  you</i> ".repeat(3), id: 17 });
      const trace = `Error: timeout\n${"    at send (mail.js:10)\n".repeat(30)}the end`;
      await cluster.redis("XADD", key, "1799179200000-0", "job", job, "tried by", "worker 1");
      await cluster.redis("XADD", key, "1799179200001-0", "error", trace, "note", "");
      const page = await open(t, keyPath("key", key));
      await shows(page.locator("#elements"), '"id":17');
      await inspect(page, `${route}-stream`);
      await page.locator("#elements summary").click();
      assert.deepEqual(await page.locator("#elements pre").allInnerTexts(), ["job", job, "tried by", "worker 1", "error", trace, "note", ""]);
      await page.getByRole("link", { name: `${route}:jobs:` }).click();
      await shows(page.locator("#keys tbody"), "mail");
    });
  });
}

test("a phone shows that a quota is exceeded", { timeout: 120_000 }, async (t) => {
  await cluster.kvctl("put", "tenants/a-customer-with-a-long-name/k", "v".repeat(2000));
  await cluster.kvctl("quota", "set", "tenants/a-customer-with-a-long-name/", "1KiB");
  await cluster.kvctl("quota", "set", "other/", "1GiB");
  while (!(await cluster.kvctl("quota", "list")).includes("exceeded")) { // the page is refreshed only rarely
    await setTimeout(500, null, { signal: t.signal });
  }
  const page = await routes.direct(t, "quotas");
  const state = page.locator("#quotas .badge.bad");
  await shows(state, "exceeded");
  await inspect(page, "quotas");
  await page.setViewportSize({ width: 390, height: 844 });
  const box = await state.boundingBox();
  assert.ok(box && box.x + box.width <= 390, `the state is at ${JSON.stringify(box)}`);
  const bar = page.locator("#quotas tr:has(.badge.bad) rect + rect");
  assert.equal(await bar.evaluate((rect) => getComputedStyle(rect).fill), await state.evaluate((badge) => getComputedStyle(badge).color));
});

test("a phone shows everything about a namespace with a long name", async (t) => {
  await cluster.kvctl("namespace", "create", "n".repeat(60), "--quota", "1GiB");
  const page = await routes.direct(t, "namespaces");
  await inspect(page, "namespaces");
  await page.setViewportSize({ width: 390, height: 844 });
  const box = await page.locator("#namespaces .badge").first().boundingBox();
  assert.ok(box && box.x + box.width <= 390, `the state is at ${JSON.stringify(box)}`);
  assert.match(await page.locator("#namespaces tbody").innerText(), /Keys.*Leases.*Revision.*Retains.*Shard/s);
});

test("a split does not ignore a slot that was typed before going back", async (t) => {
  const page = await routes.direct(t, "actions/split?shard=2");
  const slot = page.getByLabel("First slot of the new shard");
  await slot.fill("100");
  await slot.press("Enter");
  await shows(page.locator("#command"), "--at 100");
  await page.goBack();
  assert.equal(await page.locator("#confirm").innerText(), `Split at slot ${await slot.inputValue()}`);

  await slot.evaluate((/** @type {HTMLInputElement} */ input) => (input.value = "200")); // as if the script had missed it
  await page.locator("#confirm").click();
  await shows(page.locator("#conflict"), "Nothing was done.");
  await shows(page.locator("#confirm"), "Split at slot 200");
  await inspect(page, "split");
});

test("the fields of a hash are filtered, whatever its name", async (t) => {
  const key = "two\r\nlines";
  await cluster.redis("HSET", key, "name", "Ada", "email", "ada@example.com", "nickname", "A");
  const page = await routes.direct(t, keyPath("key", key));
  await page.getByLabel("Field contains").fill("name");
  await Promise.all([page.waitForEvent("load"), press(page, "Filter")]);
  assert.deepEqual(await page.locator("#elements pre").allInnerTexts(), ["name", "Ada", "nickname", "A"]);
  await inspect(page, "filter");
});

test("a taken name can be changed", async (t) => {
  await cluster.kvctl("namespace", "create", "patroni");
  await cluster.kvctl("put", "taken", "theirs", "--ttl", "1h");
  const page = await routes.direct(t, "data/new?prefix=taken");
  await page.locator("#text").fill("mine");
  await press(page, "Create");
  await shows(page.getByRole("alert"), "This name is taken");
  await inspect(page, "taken");
  await page.getByLabel("Key", { exact: true }).fill("free");
  await press(page, "Create");
  await shows(page.locator("#value"), "mine");
  await page.goto("data?prefix=needle");
  await shows(page.locator(".empty"), "*needle*");
  await inspect(page, "suggestion");
});
