/**
 * What the demo needs from Ringfort. http.ts and grpc.ts each implement it with a generated client.
 *
 * Every method survives the failure of a node. A write that returns was decided exactly once. A
 * write that throws may or may not have been applied.
 */
export interface Store {
  /** Writes a value, and returns its version. */
  put(key: string, value: string): Promise<bigint>;

  /** Writes a value only if the key still has this version, and reports whether it had. */
  putIf(key: string, version: bigint, value: string): Promise<boolean>;

  /** Moves an amount between two counters atomically, and reports whether the guard held. */
  transfer(transfer: Transfer): Promise<boolean>;

  /** Returns the first page of the keys with a prefix, or the page after a cursor. */
  list(prefix: string, limit: number, cursor?: string): Promise<Page>;

  /** Yields each change after a position once. The changes of a key arrive in order. */
  watch(prefix: string, position: string): AsyncIterable<Change>;
}

export interface Entry {
  key: string;
  value: string;
}

export interface Transfer {
  from: string;
  to: string;
  amount: number;
  /** The transfer happens only if this key has this value. */
  guard: Entry;
}

export interface Page {
  entries: Entry[];
  /** Present if another page follows. */
  cursor?: string;
  /** Present on the first page. A watch from here sees all that the listing may have missed. */
  position?: string;
}

export interface Change {
  key: string;
  /** Undefined if the key was deleted or has expired. */
  value?: string;
}
