// Sign-in and permissions on a cluster with certificates.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { inspect, keyPath, launch, shows } from "./browser.js";
import { Cluster } from "./cluster.js";

/** @import { Page } from "playwright-core" */

const cluster = await Cluster.start("--secure", "--nodes", "1", "--shards", "2");
const open = await launch(cluster);
const openWithPageCache = await launch(cluster, { pageCache: true });
const [reader, writer] = await Promise.all([
  createUser("reader", "--read-all", "--may", "view"),
  createUser("writer", "--read-all", "--write-all"),
]);

/**
 * Returns the token of a new user.
 * @param {string} name
 * @param {...string} permissions flags of kvctl role set
 */
async function createUser(name, ...permissions) {
  await cluster.kvctl("role", "set", name, ...permissions);
  await cluster.kvctl("user", "set", name, "--roles", name);
  return cluster.kvctl("user", "token", name);
}

/**
 * @param {Page} page
 * @param {string} token
 */
async function signIn(page, token) {
  await page.getByLabel("Token").fill(token);
  await page.getByRole("button", { name: "Sign in" }).click();
}

describe("a secure cluster", { concurrency: true }, () => {
  test("a token signs a user in until the user signs out", async (t) => {
    const page = await open(t, "./");
    await signIn(page, "not-a-token");
    await shows(page.getByRole("alert"), "The token is invalid");

    await signIn(page, reader);
    await shows(page.locator("h1"), "Overview");
    await page.getByRole("link", { name: "Nodes", exact: true }).click();
    await shows(page.locator("#nodes"), "n1");
    await shows(page.locator("header"), "User reader");

    await page.getByRole("button", { name: "Sign out" }).click();
    await shows(page.locator("h1"), "Sign in");
    const stored = await page.evaluate(() => JSON.stringify([sessionStorage, localStorage, document.cookie, location.href]));
    assert.ok(!stored.includes(encodeURIComponent(reader)), "the browser has kept the token");
  });

  test("going back after a sign-out shows nothing of the user's", async (t) => {
    await cluster.kvctl("put", "diary", "confidential");
    const page = await openWithPageCache(t, keyPath("key", "diary"));
    await signIn(page, reader);
    await shows(page.locator("#value"), "confidential");
    await page.getByRole("link", { name: "Nodes", exact: true }).click();
    await shows(page.locator("#nodes"), "n1");
    await page.getByRole("button", { name: "Sign out" }).click();
    await shows(page.locator("h1"), "Sign in");

    await page.goBack({ waitUntil: "commit" });
    await shows(page.locator("h1"), "Sign in");
    assert.match(page.url(), /diary/);
    assert.doesNotMatch(await page.content(), /confidential/);
    // Chromium has further reasons not to restore the page, but other browsers may have only this one.
    const reasons = await page.evaluate(() => JSON.stringify(performance.getEntriesByType("navigation")[0].toJSON().notRestoredReasons));
    assert.match(reasons, /"response-cache-control-no-store"/);
  });

  test("a user who stays in the editor stays signed in", async (t) => {
    const page = await open(t, "data/new?prefix=staying");
    await signIn(page, writer);
    await page.locator("#text").fill("mine");
    page.once("dialog", (dialog) => dialog.dismiss());
    await page.getByRole("button", { name: "Sign out" }).click();
    assert.equal(await page.evaluate(() => sessionStorage.length), 1, "the token is gone");

    page.once("dialog", (dialog) => dialog.accept());
    await page.getByRole("button", { name: "Sign out" }).click();
    await shows(page.locator("h1"), "Sign in");
  });

  test("a slow or failed load does not ask a signed-in user to sign in", async (t) => {
    const page = await open(t, "nodes");
    await signIn(page, reader);
    await shows(page.locator("#nodes"), "n1");
    let attempts = 0;
    await page.route("**/ui/data", async (route) => {
      if (route.request().isNavigationRequest()) {
        return route.continue();
      }
      if (++attempts === 1) {
        return route.abort();
      }
      await setTimeout(5000); // longer than a refresh may take
      return route.continue();
    });
    await page.goto("data");
    await shows(page.locator("#offline"), /./);
    assert.ok(await page.locator("#sign-in").isHidden(), "the page asks for a token");
    assert.ok(await page.locator("#sign-out").isVisible(), "the user cannot sign out");
    await shows(page.locator("h1"), "Data");
    assert.equal(attempts, 2);
    assert.ok(await page.locator("#offline").isHidden());
  });

  test("a link to a part of a page leads there after the sign-in", async (t) => {
    await cluster.kvctl("put", "tall", "line\n".repeat(100));
    const page = await open(t, `${keyPath("key", "tall")}#watch`);
    await signIn(page, reader);
    await shows(page.locator("#value"), "line");
    await page.reload();
    await shows(page.locator("#value"), "line");
    assert.ok((await page.evaluate(() => scrollY)) > 0, "the page is at its top");
  });

  test("a read-only user is refused an edit that a writer may make", async (t) => {
    await cluster.kvctl("put", "motto", "original");
    /** @param {string} token */
    async function edit(token) {
      const page = await open(t, keyPath("edit", "motto"));
      await signIn(page, token);
      await page.getByLabel("Value", { exact: true }).fill("edited");
      await page.getByRole("button", { name: "Save" }).click();
      return page;
    }

    await shows((await edit(reader)).getByRole("alert"), /reader.*write|write.*reader/);
    assert.equal(await cluster.kvctl("get", "motto"), "original");
    await shows((await edit(writer)).getByRole("status"), "The value was saved.");
    assert.equal(await cluster.kvctl("get", "motto"), "edited");
  });

  test("an edit outlasts the loss of the token", async (t) => {
    const token = await createUser("leaver", "--read-all", "--write-all");
    const page = await open(t, "data/new?prefix=outlasting");
    await signIn(page, token);
    await page.locator("#text").fill("mine");
    await cluster.kvctl("user", "delete", "leaver");
    await page.getByRole("button", { name: "Create" }).click();
    await shows(page.getByRole("alert"), "The token is invalid");
    await inspect(page, "token-lost");
    await signIn(page, writer);
    await shows(page.locator("#value"), "mine");
  });

  test("a user of one database starts in it", async (t) => {
    await cluster.kvctl("put", "--database", "3", "third", "v");
    const page = await open(t, "./");
    await signIn(page, await createUser("third", "--read-all", "--databases", "3"));
    await shows(page.locator("#keys tbody"), "third");
  });

  test("a user of one prefix starts at that prefix", async (t) => {
    await cluster.kvctl("put", "shop/cart", "empty");
    const page = await open(t, "./");
    await signIn(page, await createUser("shop", "--read", "shop/"));
    await page.getByRole("link", { name: "shop/" }).click();
    await shows(page.locator("#keys .preview"), "empty");
  });

  test("a connected user appears with its limits", async (t) => {
    const token = await createUser("limited", "--may", "view");
    await cluster.kvctl("user", "set", "limited", "--max-connections", "50", "--max-rate", "1000");
    const page = await open(t, "clients");
    await signIn(page, token);
    await shows(page.locator('[data-user="limited"]'), /of 50.*of 1k\/s/s);
  });

  test("a read-only user sees a dry run but is refused the action", async (t) => {
    const page = await open(t, "actions/split?shard=2");
    await signIn(page, reader);
    await page.locator("#confirm").click();
    await shows(page.locator("h1"), "Permission denied");
    await shows(page.getByRole("alert"), "operate");
    await page.goto("actions");
    await shows(page.locator("main"), "No action has been confirmed");
  });
});
