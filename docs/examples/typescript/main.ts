// A small bank that keeps moving money while you kill nodes. It overwrites the keys under bank/.

import assert from "node:assert";
import { randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { GrpcStore } from "./grpc.js";
import { HttpStore } from "./http.js";
import type { Store } from "./store.js";

const STATUS = "bank/status";
const ACCOUNTS = "bank/accounts/";
const CUSTOMERS = ["ada", "alan", "barbara", "donald", "edsger", "grace", "ken", "leslie"];

async function openBank(store: Store): Promise<void> {
  const closed = await store.put(STATUS, "closed");
  await Promise.all(CUSTOMERS.map((name) => store.put(ACCOUNTS + name, "1000")));

  // The first write changes the version, so the second one is refused.
  console.log(`opened: ${await store.putIf(STATUS, closed, "open")}`);
  console.log(`opened again: ${await store.putIf(STATUS, closed, "open")}`);
}

/** Prints all accounts, and returns the position from which to follow them. */
async function listAccounts(store: Store): Promise<string> {
  let position: string | undefined;
  let cursor: string | undefined;
  do {
    const page = await store.list(ACCOUNTS, 3, cursor);
    console.log(`page: ${page.entries.map(({ key, value }) => `${key}=${value}`).join(" ")}`);
    position ??= page.position;
    cursor = page.cursor;
  } while (cursor);
  assert(position);
  return position;
}

async function watchAccounts(store: Store, position: string): Promise<void> {
  for await (const { key, value } of store.watch(ACCOUNTS, position)) {
    console.log(`change: ${key}=${value ?? "(deleted)"}`);
  }
}

async function moveMoney(store: Store): Promise<never> {
  const guard = { key: STATUS, value: "open" };
  for (let turn = 0; ; turn++) {
    const from = ACCOUNTS + CUSTOMERS[turn % CUSTOMERS.length];
    const to = ACCOUNTS + CUSTOMERS[(turn + 3) % CUSTOMERS.length];
    const amount = randomInt(1, 10);
    const moved = await store.transfer({ from, to, amount, guard });
    console.log(moved ? `transfer: ${amount} from ${from} to ${to}` : "the bank is closed");
    await sleep(200);
  }
}

const [protocol, ...addresses] = process.argv.slice(2);
if ((protocol !== "http" && protocol !== "grpc") || addresses.length === 0) {
  console.error("usage: npm start http|grpc HOST:PORT...");
  process.exit(2);
}

const urls = addresses.map((address) => `http://${address}`);
const store = protocol === "http" ? new HttpStore(urls) : new GrpcStore(urls);
await openBank(store);
const position = await listAccounts(store);
await Promise.all([watchAccounts(store, position), moveMoney(store)]);
