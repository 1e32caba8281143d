// Stands between a client and a node, to lose the node's responses.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import type { TestContext } from "node:test";

/** A TCP relay that is closed when its test ends. */
export class Relay {
  address = "";
  /** Resolves when a response is first discarded. */
  readonly lost: Promise<unknown>;
  readonly #server = createServer();
  readonly #sockets = new Set<Socket>();
  #allowance = Number.POSITIVE_INFINITY;

  private constructor(target: URL) {
    this.lost = once(this.#server, "lost");
    this.#server.on("connection", (client) => {
      const node = connect(Number(target.port), target.hostname);
      this.#tie(client, node);
      this.#tie(node, client);
      client.pipe(node);
      node.on("data", (data) => {
        this.#allowance -= data.length;
        if (this.#allowance < 0) {
          this.#server.emit("lost");
        } else {
          client.write(data);
        }
      });
    });
  }

  static async start(t: TestContext, target: string): Promise<Relay> {
    const relay = new Relay(new URL(`tcp://${target}`));
    await once(relay.#server.listen(0, "127.0.0.1"), "listening");
    relay.address = `127.0.0.1:${(relay.#server.address() as AddressInfo).port}`;
    t.after(() => {
      relay.#server.close();
      relay.disconnect();
    });
    return relay;
  }

  /** Lets requests reach the node, but discards what it sends after this many bytes. */
  mute(afterBytes = 0): void {
    this.#allowance = afterBytes;
  }

  /** Breaks all connections, and relays new ones again. */
  disconnect(): void {
    for (const socket of this.#sockets) {
      socket.destroy();
    }
    this.#allowance = Number.POSITIVE_INFINITY;
  }

  #tie(socket: Socket, other: Socket): void {
    this.#sockets.add(socket);
    socket.on("error", () => {}); // close follows
    socket.on("close", () => {
      this.#sockets.delete(socket);
      other.end();
    });
  }
}
