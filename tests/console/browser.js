// Opens the console in headless Chromium, and fails any test in which a page misbehaves.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after } from "node:test";
import { chromium } from "playwright-core";

/** @import { TestContext } from "node:test" */
/** @import { Locator, Page } from "playwright-core" */
/** @import { Cluster } from "./cluster.js" */

/** Limits each wait, in milliseconds. Only a failing test waits this long. */
const patience = 45_000;

/** These flags keep the browser from contacting anything but the nodes. */
const isolation = [
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-quic",
  "--disable-sync",
  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
  "--no-first-run",
  "--no-proxy-server",
];

/**
 * Starts a browser for the tests of one file, and returns the function that opens a tab in it. Tabs cost
 * far less than profiles, and the console keeps no state outside of a tab.
 * @param {Pick<Cluster, "console" | "consoleOf">} cluster
 * @param {{pageCache?: boolean}} [options] Playwright cannot wait for pages that come from the page cache.
 */
export async function launch(cluster, { pageCache = false } = {}) {
  const profile = await chromium.launchPersistentContext("", {
    executablePath: execFileSync("sh", ["-c", 'command -v "${CHROMIUM:-chromium}"'], { encoding: "utf8" }).trim(),
    args: ["--disable-gpu", ...isolation],
    ignoreDefaultArgs: pageCache ? ["--disable-back-forward-cache"] : [],
    baseURL: cluster.console,
    ignoreHTTPSErrors: true, // a secure local cluster has its own certificate authority
  });
  after(() => profile.close());
  profile.setDefaultTimeout(patience);

  /**
   * @param {TestContext} t
   * @param {string} path relative to /ui/, like the argument of page.goto
   * @param {...string} others the nodes beside n1 that the test will visit
   */
  return async (t, path, ...others) => {
    const page = await profile.newPage();
    supervise(t, page, ["n1", ...others].map((name) => new URL(cluster.consoleOf(name)).origin));
    await page.goto(path);
    return page;
  };
}

/**
 * Closes the page when the test ends. The test fails if the page has violated the content security
 * policy, had a script error, lacked a static file or sent a request to another origin.
 * @param {TestContext} t
 * @param {Page} page
 * @param {string[]} origins
 */
function supervise(t, page, origins) {
  /** @type {Set<string>} */
  const problems = new Set();
  page.on("pageerror", (error) => problems.add(`script error: ${error.message}`));
  page.on("console", (message) => {
    // Chromium reports policy violations here, but also the error statuses that tests provoke.
    if (message.type() === "error" && !message.text().startsWith("Failed to load resource")) {
      problems.add(message.text());
    }
  });
  page.on("request", (request) => {
    if (!origins.includes(new URL(request.url()).origin)) {
      problems.add(`request to ${request.url()}`);
    }
  });
  page.on("requestfailed", (request) => {
    const reason = request.failure()?.errorText;
    if (request.url().includes("/ui/static/") && reason !== "net::ERR_ABORTED") {
      problems.add(`${reason} for ${request.url()}`);
    }
  });
  page.on("response", (response) => {
    if (response.url().includes("/ui/static/") && response.status() >= 400) {
      problems.add(`status ${response.status()} for ${response.url()}`);
    }
  });
  t.after(async () => {
    await page.close();
    problems.forEach((problem) => t.diagnostic(problem)); // only the first failure of a test is reported
    assert.deepEqual([...problems], []);
  });
}

/**
 * Waits until an element with the text is visible, and reports what the page says if there is none.
 * @param {Locator} locator
 * @param {string | RegExp} text
 */
export async function shows(locator, text) {
  try {
    await locator.filter({ hasText: text, visible: true }).first().waitFor();
  } catch (cause) {
    throw new Error(`${locator} does not show ${text}. The page says:\n${await locator.page().innerText("body")}`, { cause });
  }
}

/**
 * Waits until the page has updated itself once.
 * @param {Page} page
 */
export function refreshed(page) {
  return page.evaluate(
    (timeout) =>
      new Promise((resolve, reject) => {
        document.addEventListener("console:page", () => resolve(null), { once: true });
        setTimeout(() => reject(new Error("the page did not refresh")), timeout);
      }),
    patience,
  );
}

/**
 * Requires that the page fits a desktop and a phone, and saves both pictures if SCREENSHOTS names a folder.
 * @param {Page} page
 * @param {string} name
 */
export async function inspect(page, name) {
  for (const width of [390, 1280]) {
    await page.setViewportSize({ width, height: 720 });
    if (process.env.SCREENSHOTS) {
      await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${width}.png`, fullPage: true });
    }
    const excess = await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth);
    assert.equal(excess, 0, `${name} is too wide for ${width} px`);
  }
}

/**
 * Returns the path of a page about a key.
 * @param {"key" | "edit" | "ttl" | "delete"} page
 * @param {string} key
 */
export function keyPath(page, key) {
  return `data/${page}?key=${encodeURIComponent(key)}`;
}
