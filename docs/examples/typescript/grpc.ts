// Ringfort over gRPC, with the client that protoc-gen-es and Connect make from the .proto files.

import { randomBytes } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import {
  type CallOptions,
  type Client,
  Code,
  ConnectError,
  createClient,
} from "@connectrpc/connect";
import { createGrpcTransport } from "@connectrpc/connect-node";
import { Failover, RETRY_MS } from "./failover.js";
import { Keyspace } from "./generated/grpc/kv/v1/keyspace_pb.js";
import * as pb from "./generated/grpc/kv/v1/kv_pb.js";
import type { Change, Page, Store, Transfer } from "./store.js";

interface Services {
  kv: Client<typeof pb.KV>;
  keyspace: Client<typeof Keyspace>;
}

export class GrpcStore implements Store {
  readonly #nodes: Failover<Services>;
  readonly #clientId = randomBytes(16);
  #lastWrite = 0n;
  /** The numbers of the writes that have not returned, in ascending order. */
  readonly #openWrites = new Set<bigint>();

  constructor(urls: string[]) {
    const connect = (baseUrl: string) => {
      const transport = createGrpcTransport({ baseUrl });
      return { kv: createClient(pb.KV, transport), keyspace: createClient(Keyspace, transport) };
    };
    this.#nodes = new Failover(urls, connect, isTransient);
  }

  async put(key: string, value: string): Promise<bigint> {
    const request = { key: bytes(key), value: bytes(value) };
    const { version } = await this.#write((kv, requestId, options) =>
      kv.put({ ...request, requestId }, options),
    );
    return version;
  }

  async putIf(key: string, version: bigint, value: string): Promise<boolean> {
    const request = {
      key: bytes(key),
      value: bytes(value),
      condition: pb.Condition.VERSION,
      ifVersion: version,
    };
    try {
      await this.#write((kv, requestId, options) => kv.put({ ...request, requestId }, options));
      return true;
    } catch (error) {
      if (kindOf(error) === pb.ErrorKind.CONDITION_FAILED) {
        return false;
      }
      throw error;
    }
  }

  async transfer({ from, to, amount, guard }: Transfer): Promise<boolean> {
    const txn = create(pb.TxnSchema, {
      crossSlot: true,
      compares: [
        { kind: pb.CompareKind.VALUE_EQUAL, key: bytes(guard.key), value: bytes(guard.value) },
      ],
      then: [
        { kind: pb.OperationKind.ADD, key: bytes(from), delta: BigInt(-amount) },
        { kind: pb.OperationKind.ADD, key: bytes(to), delta: BigInt(amount) },
      ],
    });
    const { otherwise } = await this.#write((kv, requestId, options) =>
      kv.txn({ txn, requestId }, options),
    );
    return !otherwise; // a false comparison is not an error
  }

  list(prefix: string, limit: number, cursor?: string): Promise<Page> {
    const request = { prefix: bytes(prefix), limit, cursor };
    return this.#nodes.call(async ({ keyspace }, signal) => {
      const page: Page = { entries: [] };
      // The node divides a large result into several messages.
      for await (const part of keyspace.scan(request, { signal })) {
        page.entries.push(...part.items.map(decode));
        page.position ||= part.position || undefined;
        page.cursor = part.cursor || undefined;
      }
      return page;
    });
  }

  async *watch(prefix: string, position: string): AsyncIterable<Change> {
    const request = {
      prefix: bytes(prefix),
      kinds: [pb.ChangeKind.PUT, pb.ChangeKind.DELETE, pb.ChangeKind.EXPIRE],
    };
    const batches = this.#nodes.stream(async function* ({ keyspace }, signal) {
      let changes: pb.Change[] = [];
      for await (const event of keyspace.watch({ ...request, position }, { signal })) {
        changes = changes.concat(event.changes);
        // A large transaction arrives in fragments, which a resumed watch would send again.
        if (!event.fragment) {
          yield changes;
          changes = [];
          position = event.position; // the next connection resumes here
        }
      }
    });
    for await (const changes of batches) {
      for (const change of changes) {
        const { key, value } = decode(change);
        yield change.kind === pb.ChangeKind.PUT ? { key, value } : { key };
      }
    }
  }

  /** Sends every attempt of a write with the same request ID, so that it is applied once. */
  async #write<T>(
    send: (kv: Services["kv"], requestId: pb.RequestId, options: CallOptions) => Promise<T>,
  ): Promise<T> {
    const number = ++this.#lastWrite;
    const [lowestOpen] = this.#openWrites.add(number);
    const requestId = create(pb.RequestIdSchema, {
      clientId: this.#clientId,
      number,
      lowestOpen, // lets the shards forget the results of earlier writes
      notAfterUs: BigInt(Date.now() + 5 * RETRY_MS) * 1000n,
    });
    try {
      return await this.#nodes.call(({ kv }, signal) => send(kv, requestId, { signal }));
    } finally {
      this.#openWrites.delete(number);
    }
  }
}

function bytes(text: string): Uint8Array {
  return Buffer.from(text);
}

/** Keys and values may be any bytes. The demo has only text, so it replaces what is not UTF-8. */
function decode({ key, value }: pb.ScanItem | pb.Change) {
  return { key: Buffer.from(key).toString(), value: Buffer.from(value).toString() };
}

/** Returns the kind of an error that a node has reported. Several kinds share a status code. */
export function kindOf(error: unknown): pb.ErrorKind | undefined {
  const [detail] = ConnectError.from(error).findDetails(pb.ErrorSchema);
  return detail?.kind;
}

const TRANSIENT_KINDS = [
  pb.ErrorKind.UNAVAILABLE,
  pb.ErrorKind.CLOSED,
  pb.ErrorKind.NOT_LEADER,
  pb.ErrorKind.WRONG_SHARD,
  pb.ErrorKind.OVERLOADED,
  pb.ErrorKind.DEADLINE,
  pb.ErrorKind.OUTCOME_UNKNOWN,
];

/** Without a kind, the other codes come from a broken connection, a timeout or a proxy. */
const PERMANENT_CODES = [
  Code.InvalidArgument,
  Code.Unauthenticated,
  Code.PermissionDenied,
  Code.Unimplemented,
];

function isTransient(error: unknown): boolean {
  const kind = kindOf(error);
  if (kind === undefined) {
    return !PERMANENT_CODES.includes(ConnectError.from(error).code);
  }
  return TRANSIENT_KINDS.includes(kind);
}
