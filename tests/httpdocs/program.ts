// Runs a Node.js program, and waits for its output.

import { spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { createInterface } from "node:readline";
import type { TestContext } from "node:test";

/** A program that is killed when its test ends. */
export class Program {
  stderr = "";
  readonly lines: string[] = [];
  readonly #activity = new EventEmitter();
  readonly #t: TestContext;
  #exited = false;

  constructor(t: TestContext, args: string[], env: NodeJS.ProcessEnv = {}) {
    this.#t = t;
    const options = { cwd: import.meta.dirname, env: { ...process.env, ...env } };
    const child = spawn(process.execPath, ["--import", "tsx", ...args], options);
    t.after(() => child.kill("SIGKILL"));
    child.stderr.on("data", (text) => {
      this.stderr += text;
      this.#activity.emit("activity");
    });
    createInterface(child.stdout).on("line", (line) => {
      this.lines.push(line);
      this.#activity.emit("activity");
    });
    child.on("close", () => {
      this.#exited = true;
      this.#activity.emit("activity");
    });
  }

  /** Returns the rest of each line that has a prefix. */
  printed(prefix: string): string[] {
    return this.lines.filter((l) => l.startsWith(prefix)).map((l) => l.slice(prefix.length));
  }

  /** Waits until a condition on the output holds, and fails if the program exits first. */
  async until(condition: () => boolean): Promise<void> {
    while (!condition()) {
      if (this.#exited) {
        throw new Error(`the program has exited:\n${this.lines.join("\n")}\n${this.stderr}`);
      }
      await once(this.#activity, "activity", { signal: this.#t.signal });
    }
  }
}
