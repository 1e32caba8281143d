// Runs the shell scripts and the programs of docs/develop/http.md as they are printed.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { startCluster } from "./cluster.js";
import { block } from "./manual.js";
import { Program } from "./program.js";
import { Relay } from "./relay.js";

const { cluster, nodes } = await startCluster(1);
const url = `http://${nodes[0].http_address}`;
const options = { timeout: 120_000 };

/** How a user may have changed curl: with flags before or after the page's, or in a .curlrc. */
interface Habit {
  before?: string;
  after?: string;
  curlrc?: string;
}

const FLAGS = ["-s", "-sf", "-i", "-v", "-D -", "--fail-with-body", "--retry 2", "-o body"];
const HABITS: Habit[] = [
  {},
  ...FLAGS.flatMap((flags) => [{ before: flags }, { after: flags }]),
  { after: "-f --retry 1 --retry-all-errors" },
  { curlrc: "silent\nfail" },
  { curlrc: "include\nfail-with-body\nlocation\nretry = 2" },
  { curlrc: 'output = "-"\nwrite-out = "%{http_code}"' },
];

/** Runs a script in an empty directory, and returns its output whatever its exit code is. */
function shell(script: string, { before = "", after = "", curlrc = "" }: Habit = {}, target = url) {
  const cwd = mkdtempSync(cluster.path("home-"));
  writeFileSync(`${cwd}/.curlrc`, curlrc);
  const env = { PATH: process.env.PATH, HOME: cwd, URL: target };
  const wrapped = `curl() { command curl ${before} "$@" ${after}; }\n${script}`;
  return new Promise<string>((resolve) => {
    execFile("sh", ["-c", wrapped], { cwd, env }, (_, stdout) => resolve(stdout));
  });
}

function put(key: string, body: string): Promise<Response> {
  return fetch(`${url}/v1/kv/${key}`, { method: "PUT", body });
}

async function etagOf(key: string): Promise<string | null> {
  return (await fetch(`${url}/v1/kv/${key}`, { method: "HEAD" })).headers.get("ETag");
}

/** Starts a server that gives the same response to everything, and records the methods. */
async function startStub(t: TestContext, status: number) {
  const methods: string[] = [];
  const server = createServer((request, response) => {
    methods.push(request.method ?? "");
    response.writeHead(status).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return { methods, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

const lock = block("/v1/kv/lock");

test("the winner of the lock renews and releases it", options, async () => {
  for (const habit of HABITS) {
    assert.match(await shell(lock, habit), /^lock acquired\nlock renewed\n/, JSON.stringify(habit));
    assert.equal(await etagOf("lock"), null, JSON.stringify(habit));
  }
});

test("the loser leaves the holder's lock alone", options, async (t) => {
  const held = (await put("lock", "holder")).headers.get("ETag");
  t.after(() => fetch(`${url}/v1/kv/lock`, { method: "DELETE" }));
  for (const habit of [...HABITS, { after: "-w '%header{etag}'" }]) {
    const output = await shell(lock, habit);
    assert.equal(await etagOf("lock"), held, JSON.stringify(habit));
    assert.equal(output, "lock not acquired\n", JSON.stringify(habit));
  }
});

test("a holder that has lost the lock leaves its successor alone", options, async (t) => {
  t.after(() => fetch(`${url}/v1/kv/lock`, { method: "DELETE" }));
  const takeOver = 'command curl -q -s -X PUT -d successor "$URL/v1/kv/lock"';
  const script = lock.replace('echo "lock acquired"', takeOver);
  for (const habit of HABITS) {
    await fetch(`${url}/v1/kv/lock`, { method: "DELETE" });
    assert.equal(await shell(script, habit), "", JSON.stringify(habit));
    assert.equal(await (await fetch(`${url}/v1/kv/lock`)).text(), "successor");
  }
});

test("the lock script fails with a message unless it has released the lock", options, async (t) => {
  t.after(() => fetch(`${url}/v1/kv/lock`, { method: "DELETE" }));
  const takeOver = 'command curl -q -s -X PUT -d successor "$URL/v1/kv/lock"';
  const script = `exec 2>&1\n${lock}echo "exit $?"`;
  for (const habit of HABITS) {
    await fetch(`${url}/v1/kv/lock`, { method: "DELETE" });
    assert.match(await shell(script, habit), /exit 0\n$/, JSON.stringify(habit));
    for (const step of ['echo "lock renewed"', 'echo "lock acquired"']) {
      await fetch(`${url}/v1/kv/lock`, { method: "DELETE" });
      const output = await shell(script.replace(step, takeOver), habit);
      assert.match(output, /lock lost.*\nexit 1\n$/, JSON.stringify(habit));
      assert.equal(await (await fetch(`${url}/v1/kv/lock`)).text(), "successor");
    }
  }
});

test("the scan example does not start again without a cursor", options, async () => {
  await put("h1", "v");
  await put("h2", "v");
  const script = block("limit=1&cursor=");
  const first = await shell(script);
  assert.equal(first.match(/"items"/g)?.length, 1);
  assert.match(await shell(`CURSOR=${JSON.parse(first).cursor}\n${script}`), /"h1".*"h2"/s);
  assert.match(await (await fetch(`${url}/v1/kv?from=h&limit=1&cursor=`)).text(), /"h1"/);
});

test("without an ETag, the lock script sends no further write", options, async (t) => {
  for (const status of [204, 424, 502]) {
    const stub = await startStub(t, status);
    assert.equal(await shell(lock, {}, stub.url), "lock not acquired\n");
    assert.deepEqual(stub.methods, ["PUT"]);
  }
});

test("the snapshot script reads nothing if it has no snapshot", options, async () => {
  await put("hello", "world");
  const script = block("/v1/snapshots?");
  assert.match(await shell(script), /^world{"items":\[\].*{"count":0}\n{"complete":true}\n$/s);
  const refused = script.replace("/v1/snapshots?", "/v1/snapshots?unknown&");
  for (const habit of [{}, { before: "-f" }, { before: "-i" }]) {
    assert.doesNotMatch(await shell(refused, habit), /world|"items"|"count"|"complete"/);
  }
});

test("the retry script repeats a write whose response was lost", options, async (t) => {
  const relay = await Relay.start(t, nodes[0].http_address);
  relay.mute();
  const output = shell(block("Idempotency-Key"), {}, `http://${relay.address}`);
  await relay.lost;
  relay.disconnect();
  assert.equal(JSON.parse(await output).value, -1);
});

/** Writes to a watched key until the program has printed that. It does not say when it is ready. */
async function changeUntilPrinted(program: Program, pattern: RegExp): Promise<void> {
  const writer = setInterval(() => put("job/1", "new"), 100);
  try {
    await program.until(() => pattern.test(program.lines.join(" ")));
  } finally {
    clearInterval(writer);
  }
}

test("the EventSource sees changes", options, async (t) => {
  const args = ["--experimental-eventsource", "generated/eventsource.js"];
  await changeUntilPrinted(new Program(t, args, { URL: url }), /^put job\/1 new/);
});

test("the watch from @hey-api/openapi-ts sees changes", options, async (t) => {
  const program = new Program(t, ["generated/hey-api.ts"], { URL: url });
  await changeUntilPrinted(program, /type: 'put', key: 'job\/1', value: 'new'/);
});

test("the watch from @hey-api/openapi-ts reports a refusal", options, async (t) => {
  const program = new Program(t, ["generated/hey-api.ts"], { URL: (await startStub(t, 410)).url });
  await program.until(() => program.stderr.includes("410 Gone"));
});

test("openapi-fetch stores and reads plain text", options, async (t) => {
  const program = new Program(t, ["generated/openapi-fetch.ts"], { URL: url });
  await program.until(() => program.lines.length > 0);
  assert.deepEqual(program.lines, ["Brasília"]);
  assert.equal(await (await fetch(`${url}/v1/kv/greeting`)).text(), "Brasília");
});
