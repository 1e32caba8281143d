// Ringfort over HTTP, with the client that @hey-api/openapi-ts generates from openapi.yaml.

import { randomUUID } from "node:crypto";
import { Failover } from "./failover.js";
import { type Client, createClient } from "./generated/http/client/index.js";
import * as api from "./generated/http/index.js";
import type { Change, Page, Store, Transfer } from "./store.js";

export class HttpStore implements Store {
  readonly #nodes: Failover<Client>;

  constructor(urls: string[]) {
    const connect = (baseUrl: string) => createClient({ baseUrl, fetch: fetchOrThrow });
    this.#nodes = new Failover(urls, connect, isTransient);
  }

  async put(key: string, value: string): Promise<bigint> {
    const { response } = await this.#write((request) =>
      api.putByQuery({ ...request, query: { key }, body: new Blob([value]) }),
    );
    const etag = response.headers.get("ETag"); // the version in double quotes
    if (!etag) {
      throw new Error("the response has no ETag");
    }
    return BigInt(etag.slice(1, -1));
  }

  async putIf(key: string, version: bigint, value: string): Promise<boolean> {
    try {
      await this.#write((request) =>
        api.putByQuery({
          ...request,
          headers: { ...request.headers, "If-Match": `"${version}"` },
          query: { key },
          body: new Blob([value]),
        }),
      );
      return true;
    } catch (error) {
      if (error instanceof ProblemError && error.code === "condition-failed") {
        return false;
      }
      throw error;
    }
  }

  async transfer({ from, to, amount, guard }: Transfer): Promise<boolean> {
    const body: api.Txn = {
      cross_slot: true,
      if: [{ key: guard.key, value: guard.value }],
      then: [
        { op: "add", key: from, by: -amount },
        { op: "add", key: to, by: amount },
      ],
    };
    const { data } = await this.#write((request) => api.txn({ ...request, body }));
    return data.succeeded; // the status is 200 either way
  }

  async list(prefix: string, limit: number, cursor?: string): Promise<Page> {
    const { data } = await this.#nodes.call((client, signal) =>
      api.scan({ client, signal, throwOnError: true, query: { prefix, limit, cursor } }),
    );
    return { entries: data.items.map(decode), cursor: data.cursor, position: data.position };
  }

  async *watch(prefix: string, position: string): AsyncIterable<Change> {
    const batches = this.#nodes.stream(async function* (client, signal) {
      let id = position;
      const { stream } = await api.watch({
        client,
        signal,
        query: { prefix, position, events: "put,delete,expire" },
        onSseEvent: (event) => {
          id = event.id ?? id;
        },
        // The generated client would retry this node forever, even after a permanent error.
        onSseError: (error) => {
          throw error;
        },
      });
      for await (const event of stream) {
        yield changesOf(event);
        position = id; // the next connection resumes here
      }
    });
    for await (const changes of batches) {
      for (const change of changes) {
        const { key, value } = decode(change);
        yield change.type === "put" ? { key, value } : { key };
      }
    }
  }

  /** Sends every attempt of a write with the same Idempotency-Key, so that it is applied once. */
  #write<T>(send: (request: WriteRequest) => Promise<T>): Promise<T> {
    const headers = { "Idempotency-Key": randomUUID() };
    return this.#nodes.call((client, signal) =>
      send({ client, signal, headers, throwOnError: true }),
    );
  }
}

interface WriteRequest {
  client: Client;
  signal: AbortSignal;
  headers: { "Idempotency-Key": string };
  throwOnError: true;
}

function changesOf(event: api.EventData): api.Change[] {
  switch (event.event) {
    case "change":
      return event.changes;
    case "progress":
      return [];
    case "problem":
      throw new ProblemError(event);
    default:
      throw new Error(`unexpected event ${JSON.stringify(event)}`);
  }
}

/** Bytes that are not UTF-8 arrive as base64. The demo has only text, so it replaces them. */
function decode(item: api.Item | api.Change) {
  const fromBase64 = (text = "") => Buffer.from(text, "base64").toString();
  return {
    key: item.key ?? fromBase64(item.key_base64),
    value: item.value ?? fromBase64(item.value_base64),
  };
}

/** An error that a node has reported. */
export class ProblemError extends Error {
  readonly code: api.Problem["code"];

  constructor(problem: api.Problem) {
    super(`${problem.code}: ${problem.detail}`);
    this.code = problem.code;
  }
}

/** Gives calls and watches the same errors. A generated watch would discard the problem. */
const fetchOrThrow: typeof fetch = async (request, options) => {
  const response = await fetch(request, options);
  if (response.ok) {
    return response;
  }
  if (response.headers.get("Content-Type") === "application/problem+json") {
    throw new ProblemError(await response.json());
  }
  throw new Error(`status ${response.status}: ${await response.text()}`);
};

function isTransient(error: unknown): boolean {
  if (!(error instanceof ProblemError)) {
    return true; // a broken connection, a timeout or a proxy
  }
  return ["unavailable", "overloaded", "too-slow", "outcome-unknown"].includes(error.code);
}
