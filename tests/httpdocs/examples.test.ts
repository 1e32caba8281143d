// Runs the programs in docs/examples/typescript against five nodes that fail.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { GrpcStore } from "../../docs/examples/typescript/grpc.js";
import { HttpStore } from "../../docs/examples/typescript/http.js";
import { type NodeStatus, startCluster } from "./cluster.js";
import { Program } from "./program.js";
import { Relay } from "./relay.js";

const { cluster, nodes } = await startCluster(5);
const options = { timeout: 180_000 };

type Protocol = "http" | "grpc";

function addressOf(node: NodeStatus, protocol: Protocol): string {
  return protocol === "http" ? node.http_address : node.address;
}

/** Each account's balances, from the oldest to the newest. */
type Histories = Map<string, number[]>;

/** The running example, which reaches each node through a relay. */
class Bank extends Program {
  #relays: Relay[] = [];

  static async start(t: TestContext, protocol: Protocol): Promise<Bank> {
    const relays = await Promise.all(nodes.map((n) => Relay.start(t, addressOf(n, protocol))));
    const addresses = relays.map((relay) => relay.address);
    const bank = new Bank(t, ["../../docs/examples/typescript/main.ts", protocol, ...addresses]);
    bank.#relays = relays;
    await bank.checkProgress();
    return bank;
  }

  /** The node that the example last said it would use. */
  current() {
    const address = [...this.stderr.matchAll(/trying http:\/\/([\d.]+:\d+)/g)].at(-1)?.[1];
    const index = address ? this.#relays.findIndex((relay) => relay.address === address) : 0;
    const [node, relay] = [nodes[index], this.#relays[index]];
    assert(node && relay);
    return { name: node.name, relay };
  }

  #listed(): Histories {
    const entries = this.printed("page: ").flatMap((page) => page.split(" "));
    return new Map(entries.map(parseEntry).map(([key, balance]) => [key, [balance]]));
  }

  /** What the accounts went through if each reported transfer was applied once. */
  expected(): Histories {
    const histories = this.#listed();
    const add = (key = "", amount: number) => {
      const history = histories.get(key) ?? [];
      history.push(Number(history.at(-1)) + amount);
    };
    for (const line of this.printed("transfer: ")) {
      const [amount, , from, , to] = line.split(" ");
      add(from, -Number(amount));
      add(to, Number(amount));
    }
    return histories;
  }

  #watched(): Histories {
    const histories = this.#listed();
    for (const [key, balance] of this.printed("change: ").map(parseEntry)) {
      histories.get(key)?.push(balance);
    }
    return histories;
  }

  /** Waits for a transfer from each account, and requires exactly their changes from the watch. */
  async checkProgress(): Promise<void> {
    const transfers = this.printed("transfer: ").length + 8;
    await this.until(() => this.printed("transfer: ").length >= transfers);
    const expected = this.expected();
    for (const [key, history] of expected) {
      const watched = () => this.#watched().get(key) ?? [];
      await this.until(() => watched().length >= history.length);
      assert.deepEqual(watched().slice(0, history.length), history, `the changes of ${key}`);
    }
  }
}

function parseEntry(entry: string): [string, number] {
  const [key = "", value] = entry.split("=");
  return [key, Number(value)];
}

/** Lets the example's next transfer commit, but hides its response and its changes. */
async function loseTransfer(bank: Bank, relay: Relay): Promise<void> {
  relay.mute();
  const known = [...bank.expected().values()].map((history) => history.at(-1));
  const direct = new HttpStore(nodes.map((node) => `http://${node.http_address}`));
  const stored = async () => (await direct.list("bank/accounts/", 100)).entries;
  await relay.lost;
  while (
    isDeepStrictEqual(
      (await stored()).map(({ value }) => Number(value)),
      known,
    )
  ) {
    // What was lost so far was not the transfer.
  }
}

for (const protocol of ["http", "grpc"] as const) {
  const connect = (addresses: string[]) => {
    const urls = addresses.map((address) => `http://${address}`);
    return protocol === "http" ? new HttpStore(urls) : new GrpcStore(urls);
  };
  const first = addressOf(nodes[0], protocol);

  test(`${protocol}: nothing is lost or repeated through failovers`, options, async (t) => {
    t.after(() => cluster.up()); // a failure may leave a node down
    const bank = await Bank.start(t, protocol);
    assert.deepEqual(bank.printed("opened"), [": true", " again: false"]);
    const pageSizes = bank.printed("page: ").map((page) => page.split(" ").length);
    assert.deepEqual(pageSizes, [3, 3, 2]);

    const killed = bank.current();
    await loseTransfer(bank, killed.relay);
    cluster.kill(killed.name);
    await bank.checkProgress();
    assert.notEqual(bank.current().name, killed.name);
    killed.relay.disconnect();
    await cluster.up();

    const stopped = bank.current();
    await cluster.kvctl("local", "restart", stopped.name);
    await bank.checkProgress();
    assert.notEqual(bank.current().name, stopped.name);
  });

  const skip = process.env.TEST_TIER !== "soak" && "it waits for the time limit of a watch";
  test(`${protocol}: a node that hangs is left`, { ...options, skip }, async (t) => {
    const bank = await Bank.start(t, protocol);
    const { name } = bank.current();
    await cluster.kvctl("local", "pause", name);
    t.after(() => cluster.up());
    await bank.checkProgress();
  });

  test(`${protocol}: a retried conditional write reports its success`, options, async (t) => {
    const direct = connect(nodes.map((node) => addressOf(node, protocol)));
    const version = await direct.put(`${protocol}/flag`, "old");
    const { position = "" } = await direct.list(`${protocol}/flag`, 1);
    const relay = await Relay.start(t, first);
    const store = connect([relay.address]);
    await store.list(`${protocol}/flag`, 1); // connects

    relay.mute();
    const written = store.putIf(`${protocol}/flag`, version, "new");
    for await (const change of direct.watch(`${protocol}/flag`, position)) {
      assert.equal(change.value, "new");
      break;
    }
    relay.disconnect();
    assert.equal(await written, true);
  });

  test(`${protocol}: a watch that breaks within an event repeats no part`, options, async (t) => {
    const prefix = `{${protocol}}/`;
    const relay = await Relay.start(t, first);
    const store = connect([relay.address]);
    const { position = "" } = await store.list(prefix, 1);
    const keys = ["a", "b", "c", "d"].map((name) => prefix + name);
    const then = keys.map((key) => ({ op: "put", key, value: "x".repeat(1_040_000) }));
    const txn = { method: "POST", body: JSON.stringify({ then }) };
    assert((await fetch(`http://${nodes[0].http_address}/v1/txn`, txn)).ok);
    await store.put(`${prefix}end`, "");

    relay.mute(4_000_000); // over gRPC, the first fragment has three of the values
    relay.lost.then(() => relay.disconnect());
    const seen: string[] = [];
    for await (const { key } of store.watch(prefix, position)) {
      if (key === `${prefix}end`) {
        break;
      }
      seen.push(key);
    }
    assert.deepEqual(seen, keys);
  });

  test(`${protocol}: permanent errors are not retried`, options, async () => {
    const store = connect([first]);
    await assert.rejects(store.put("", "value"), /invalid/);
    await assert.rejects(store.list("bank/", 1, "null"), /cursor/);
    await assert.rejects(store.watch("bank/", "null")[Symbol.asyncIterator]().next(), /position/);
  });
}
