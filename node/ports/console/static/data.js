// "Watch live" on the data pages. It reads /v1/watch with fetch, because an EventSource cannot send the
// user's token.

import { send } from "./session.js";

const keptChanges = 100;
const previewLength = 200;
const retryDelay = 2000;
const maxRetries = 15;
const silenceTimeout = 25000; // the node sends an event at least every 10 seconds
/** Matches control and format characters, except for the joiner within an emoji. */
const invisible = /(?!(?<=[\p{So}\p{Sk}\ufe0f])\u200d\p{So})\p{C}/gu;

/** @typedef {{type: string, key?: string, key_base64?: string, value?: string, value_base64?: string}} Change */
/** @typedef {{version: number, changes: Change[]}} ChangeSet */
/** @typedef {{status: number, code: string, detail: string}} Problem */

/**
 * Yields the server-sent events of a response, each as its fields by name.
 * @param {ReadableStream<Uint8Array>} body
 * @returns {AsyncGenerator<Record<string, string>>}
 */
async function* eventsOf(body) {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  let rest = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const events = (rest + decoder.decode(chunk.value, { stream: true })).split("\n\n");
    rest = events.pop() ?? "";
    for (const event of events) {
      yield Object.fromEntries(event.split("\n").map((line) => [line.slice(0, line.indexOf(":")), line.slice(line.indexOf(":") + 2)]));
    }
  }
}

/**
 * @param {string} className
 * @param {string} text
 */
function cell(className, text) {
  return Object.assign(document.createElement("span"), { className, textContent: text });
}

/**
 * Returns the start of a key or a value, with invisible characters escaped.
 * @param {string | undefined} text
 * @param {string | undefined} base64 set instead of text for bytes that are not UTF-8
 */
function preview(text, base64) {
  const whole = text ?? (base64 === undefined ? "" : `base64 ${base64}`);
  const start = whole.slice(0, previewLength).replace(invisible, (c) => (c === "\n" ? "\\n" : `\\u{${c.codePointAt(0)?.toString(16)}}`));
  return whole.length > previewLength ? `${start}…` : start;
}

/** The panel of one page. */
class Watch {
  /** @param {HTMLElement} panel */
  constructor(panel) {
    this.panel = panel;
    this.position = ""; // every change up to here has been received
    this.failures = 0; // since the last event
    /** @type {AbortController | null} */
    this.running = null;
    this.part("toggle").addEventListener("click", () => (this.running ? this.stop("neutral", "Stopped.") : this.run()));
  }

  /** @param {string} name */
  part(name) {
    return /** @type {HTMLElement} */ (this.panel.querySelector(`#watch-${name}`));
  }

  /**
   * @param {string} level
   * @param {string} text
   */
  report(level, text) {
    const status = this.part("status");
    if (status.textContent !== text) {
      status.className = `notice ${level}`;
      status.textContent = text;
    }
  }

  /**
   * @param {string} level
   * @param {string} reason
   */
  stop(level, reason) {
    this.running?.abort();
    this.running = null;
    this.report(level, reason);
    this.part("toggle").textContent = this.position ? "Resume watching" : "Watch live";
  }

  /** Reconnects until the user stops it, the node refuses it, or the node stays away. */
  async run() {
    const { signal } = (this.running = new AbortController());
    this.failures = 0;
    this.part("toggle").textContent = "Stop watching";
    this.report("neutral", "Connecting…");
    while (!signal.aborted) {
      const problem = await this.follow(signal).catch(() => null);
      if (signal.aborted) {
        return;
      }
      if (problem?.code === "compacted") {
        this.position = "";
        this.stop("bad", "Stopped: some changes were missed, and the cluster no longer has them. A new watch starts from now.");
      } else if ((problem && problem.status < 500 && problem.status !== 429) || ++this.failures > maxRetries) {
        this.stop("bad", `Stopped: ${problem?.detail ?? "this node does not answer."}`);
      } else {
        this.report("warning", `Interrupted: ${problem?.detail ?? "the connection was lost"}. Reconnecting…`);
        await new Promise((resolve) => setTimeout(resolve, retryDelay));
      }
    }
  }

  /**
   * Reads one connection to its end, and returns the node's reason for that if it gave one.
   * @param {AbortSignal} stopped
   * @returns {Promise<Problem | null>}
   */
  async follow(stopped) {
    const connection = new AbortController();
    const expectEvent = () => setTimeout(() => connection.abort(), silenceTimeout);
    let timer = expectEvent();
    try {
      const response = await send(this.panel.dataset.url ?? "", {
        headers: this.position ? { "Last-Event-ID": this.position } : {},
        signal: AbortSignal.any([stopped, connection.signal]),
      });
      if (!response.ok || !response.body) {
        return await response.json();
      }
      for await (const { event, data, id } of eventsOf(response.body)) {
        stopped.throwIfAborted();
        if (event === "problem") {
          return JSON.parse(data);
        }
        if (event === "change") {
          this.add(JSON.parse(data));
        }
        this.position = id;
        this.failures = 0;
        this.report("good", `Watching. The list keeps the latest ${keptChanges} changes, newest first.`);
        clearTimeout(timer);
        timer = expectEvent();
      }
      return null;
    } finally {
      clearTimeout(timer);
      connection.abort();
    }
  }

  /** @param {ChangeSet} set */
  add({ version, changes }) {
    const list = this.part("list");
    for (const change of changes.slice(-keptChanges)) {
      const row = document.createElement("li");
      row.append(
        cell("muted", new Date().toLocaleTimeString("en-GB")),
        cell("kind", change.type),
        cell("key", preview(change.key, change.key_base64)),
        cell("preview", preview(change.value, change.value_base64)),
        cell("muted", `version ${version}`),
      );
      list.prepend(row);
    }
    while (list.children.length > keptChanges) {
      list.lastElementChild?.remove();
    }
  }
}

/** @type {Watch | null} */
let watch = null;

function attach() {
  const panel = document.getElementById("watch");
  if (panel !== watch?.panel) {
    watch?.stop("neutral", "Stopped.");
    watch = panel && new Watch(panel);
  }
}

document.addEventListener("console:page", attach);
attach(); // main.js may have announced the first page already

// A confirmation applies to the dry run on the page, not to options that were changed since.
document.addEventListener("input", (event) => {
  if (event.target instanceof Element && event.target.closest("#options")) {
    document.getElementById("confirm")?.setAttribute("disabled", "");
  }
});

// A new key goes to the database that is selected, even if the list still shows another.
document.addEventListener("change", ({ target }) => {
  const link = document.getElementById("new-key");
  if (target instanceof HTMLSelectElement && target.id === "browsed" && link instanceof HTMLAnchorElement) {
    const query = new URLSearchParams(link.search);
    query.set("database", target.value);
    link.search = String(query);
  }
});
