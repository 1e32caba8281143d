// Any node serves any key, so a client only has to try the next node when one fails.

import { setTimeout as sleep } from "node:timers/promises";

/** A node that hangs closes no connection, so only a time limit can detect it. */
const ATTEMPT_MS = 5_000;
/** A watch reports progress every 10 seconds. */
const SILENCE_MS = 25_000;
/** How long a call is retried. It must end well before its request ID expires. */
export const RETRY_MS = 60_000;

type Node<Client> = { url: string; client: Client };

/** Stays with one node while that works, and then moves to the next. */
export class Failover<Client> {
  readonly #nodes: Node<Client>[];
  readonly #isTransient: (error: unknown) => boolean;
  #moves = 0;

  constructor(
    urls: string[],
    connect: (url: string) => Client,
    isTransient: (error: unknown) => boolean,
  ) {
    this.#nodes = urls.map((url) => ({ url, client: connect(url) }));
    this.#isTransient = isTransient;
  }

  /**
   * Repeats a call until a node answers it. A failed attempt may have been applied, so a write must
   * send the same request ID each time.
   */
  async call<T>(attempt: (client: Client, signal: AbortSignal) => Promise<T>): Promise<T> {
    const deadline = Date.now() + RETRY_MS;
    for (let failures = 0; ; failures++) {
      const node = this.#current();
      try {
        return await attempt(node.client, AbortSignal.timeout(ATTEMPT_MS));
      } catch (error) {
        await this.#recover(node, error, failures);
        if (Date.now() > deadline) {
          throw new Error("no node has answered; a write may have been applied", { cause: error });
        }
      }
    }
  }

  /** Reopens an endless stream whenever it fails, ends or falls silent. */
  async *stream<T>(open: (client: Client, signal: AbortSignal) => AsyncIterable<T>) {
    for (let failures = 0; ; failures++) {
      const node = this.#current();
      const connection = new AbortController();
      const expectMessage = () => setTimeout(() => connection.abort(), SILENCE_MS);
      let silence = expectMessage();
      let failure: unknown = new Error("the stream has ended");
      try {
        for await (const message of open(node.client, connection.signal)) {
          clearTimeout(silence); // a slow consumer is not a silent node
          yield message;
          silence = expectMessage();
          failures = 0;
        }
      } catch (error) {
        failure = error;
      } finally {
        clearTimeout(silence);
        connection.abort();
      }
      await this.#recover(node, failure, failures);
    }
  }

  #current(): Node<Client> {
    const node = this.#nodes[this.#moves % this.#nodes.length];
    if (!node) {
      throw new Error("at least one address is required");
    }
    return node;
  }

  /** Throws a permanent error. After a transient one, it leaves the node and backs off. */
  async #recover(node: Node<Client>, error: unknown, failures: number): Promise<void> {
    if (!this.#isTransient(error)) {
      throw error;
    }
    // Calls that fail together move on only once.
    if (node === this.#current()) {
      this.#moves++;
      console.warn(`${node.url} failed, trying ${this.#current().url}: ${error}`);
    }
    await sleep(Math.random() * Math.min(50 * 2 ** failures, 2_000));
  }
}
