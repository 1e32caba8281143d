// Reads the code of the manual, so that tests run what users copy.

import { readFileSync } from "node:fs";

const page = readFileSync(new URL("../../docs/develop/http.md", import.meta.url), "utf8");

/** Returns the one code block of the HTTP page that contains a text. */
export function block(text: string): string {
  const blocks = page.split(/^```.*\n/m).filter((_, i) => i % 2 === 1);
  const [found, another] = blocks.filter((code) => code.includes(text));
  if (!found || another) {
    throw new Error(`the page must have exactly one code block with ${text}`);
  }
  return found;
}
