// Checks that what generated types promise is what a node does.

import assert from "node:assert/strict";
import { test } from "node:test";
import { createClient } from "../../docs/examples/typescript/generated/http/client/index.js";
import * as api from "../../docs/examples/typescript/generated/http/index.js";
import { startCluster } from "./cluster.js";
import type { components } from "./generated/ringfort.js";

const { nodes } = await startCluster(1);
const client = createClient({ baseUrl: `http://${nodes[0].http_address}` });
const strict = { client, throwOnError: true } as const;

function put(key: string, value: BlobPart) {
  return api.putByQuery({ ...strict, query: { key }, body: new Blob([value]) });
}

async function position(): Promise<string | undefined> {
  return (await api.scan({ ...strict, query: { limit: 1 } })).data.position;
}

/** Returns the events of a watch up to the present, in the types of openapi-typescript. */
async function replay(query: api.WatchData["query"]) {
  const events: components["schemas"]["EventData"][] = [];
  const onSseError = assert.ifError;
  const { stream } = await api.watch({ client, query: { ...query, until: "now" }, onSseError });
  for await (const event of stream) {
    events.push(event);
  }
  return events;
}

test("events name their kind, and repeated parameters select several keys", async () => {
  const start = await position();
  for (const key of ["a,b/1", "a/1", "c d/1"]) {
    await put(key, "value");
  }
  const events = await replay({ position: start, prefix: ["a,b/", "c d/"] });
  const keys = events.flatMap((e) => (e.event === "change" ? e.changes.map((c) => c.key) : []));
  assert.deepEqual(keys.sort(), ["a,b/1", "c d/1"]);
  assert.equal(events.at(0)?.event, "progress");
  assert.equal(events.at(-1)?.event, "end");
});

test("binary and empty values are stored as they are", async () => {
  for (const value of [Uint8Array.of(0, 255, 13, 10), new Uint8Array()]) {
    await put("bytes", value);
    const { data } = await api.getByQuery({ ...strict, query: { key: "bytes" } });
    assert.deepEqual(new Uint8Array(await data.arrayBuffer()), value);
  }
});

test("a key is the same in a path and in a query", async () => {
  for (const key of ["a/b", "/a//b/", "a/../b", "a+b c", "100%2F?#&=", "{tag}é", "{key}", "$&"]) {
    await put(key, key);
    assert.equal(await (await api.get({ ...strict, path: { key } })).data.text(), key);
  }
  for (const key of [".", ".."]) {
    await put(key, key);
    assert.equal(await (await api.getByQuery({ ...strict, query: { key } })).data.text(), key);
  }
});

test("a version from JSON is exact in a comparison and in If-Match", async () => {
  const key = "counter";
  const { data, response } = await api.addByQuery({ ...strict, query: { key } });
  assert.equal(response.headers.get("ETag"), `"${data.version}"`);
  const body: api.Txn = { if: [{ key, version: data.version }], then: [{ op: "get", key }] };
  assert.equal((await api.txn({ ...strict, body })).data.succeeded, true);

  const remove = (etag: string) =>
    api.deleteByQuery({ client, query: { key }, headers: { "If-Match": etag } });
  assert.equal((await remove(`${data.version}`)).error?.code, "invalid");
  assert.equal((await remove(`"${data.version - 1}"`)).error?.code, "condition-failed");
  assert.equal((await remove(`"${data.version}"`)).error, undefined);
});

test("HEAD promises no body", async () => {
  const page = await api.headScan(strict);
  // @ts-expect-error: a HEAD response has no items.
  assert.equal(page.data.items, undefined);
  const missing = await api.headByQuery({ client, query: { key: "missing" } });
  assert.equal(missing.response?.status, 404);
  // @ts-expect-error: nor does it have a problem.
  assert.equal(missing.error?.code, undefined);
});

test("the defaults are accepted, which some generators always send", async () => {
  const flags = { keys_only: false, any_type: false };
  const consistency = "linearizable";
  await api.putByQuery({ ...strict, query: { key: "default", ttl: "none" } });
  await api.scan({ ...strict, query: { ...flags, consistency, reverse: false, limit: 100 } });
  await api.deleteRange({ ...strict, query: { prefix: "default", all: false } });
  await replay({ ...flags, ids: "all", previous: false, position: await position() });
});
