// Uses the package etcd3 on the endpoints in its argument. Each line of input names a node that has just
// been killed. A watch, a lease and a lock must last through all of them.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { Etcd3, EtcdLockFailedError, isRecoverableError } from "etcd3";

const ttl = 20;
const client = new Etcd3({ hosts: process.argv[2].split(",") });

// The package avoids a host for five seconds after it has failed, and all three may fail within that time.
function isTemporary(error: Error): boolean {
  return isRecoverableError(error) || "isBrokenCircuitError" in error;
}

// The package gives up after three attempts, which may all go to the dead node.
async function retry<T>(call: () => PromiseLike<T>): Promise<T> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof Error && isTemporary(error))) throw error;
      console.log(`trying again after: ${error.message}`);
      await setTimeout(100);
    }
  }
}

const seen: string[] = [];
const watcher = await client.watch().key("counter").create();
watcher.on("put", (kv) => seen.push(kv.value.toString()));
const lease = client.lease(ttl);
lease.on("lost", (error) => assert.fail(error));
await lease.put("members/a").value("alive");
const lock = await client.lock("job").ttl(ttl).acquire();

let counter = 0;
await client.put("counter").value(counter);

// A repeated attempt fails its comparison, so each call counts once.
async function count(): Promise<void> {
  const next = client.put("counter").value(counter + 1);
  await retry(() => client.if("counter", "Value", "==", counter).then(next).commit());
  counter++;
  assert.equal(await retry(() => client.get("counter").number()), counter);
}

async function check(): Promise<void> {
  while (seen.length <= counter) await once(watcher, "put");
  assert.deepEqual(seen, Array.from({ length: counter + 1 }, (_, n) => String(n)));
  assert.deepEqual(await retry(() => client.getAll().prefix("members/").strings()), { "members/a": "alive" });
  await assert.rejects(retry(() => client.lock("job").acquire()), EtcdLockFailedError);
}

console.log("ready");
for await (const dead of createInterface({ input: process.stdin })) {
  for (let i = 0; i < 20; i++) await count();
  await check();
  console.log(`worked without ${dead}`);
}

// The renewed leases must outlive one that nobody renews.
const expiry = await client.watch().key("unrenewed").create();
await retry(() => client.lease(ttl, { autoKeepAlive: false }).put("unrenewed").value("").exec());
await once(expiry, "delete");
await check();

await lock.release();
await client.lock("job").do(() => client.stm().transact(async (tx) => tx.put("copy").value((await tx.get("counter").number()) ?? -1)));
assert.equal(await client.get("copy").number(), counter);
await lease.revoke();
assert.equal(await client.get("members/a"), null);
assert.equal((await client.delete().all()).deleted, "2");
await watcher.cancel();
await expiry.cancel();
client.close();
console.log("finished");
