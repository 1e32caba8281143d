// Writes the manual's JavaScript and TypeScript to files, which are then type-checked and run.

import { writeFileSync } from "node:fs";
import { block } from "./manual.js";

const programs = {
  "eventsource.js": "new EventSource",
  "hey-api.ts": "await watch(",
  "openapi-fetch.ts": 'from "openapi-fetch"',
};

for (const [name, text] of Object.entries(programs)) {
  const code = block(text)
    .replace('"http://127.0.0.1:7601', 'process.env.URL + "')
    .replace("./ringfort/", "../../../docs/examples/typescript/generated/http/");
  writeFileSync(new URL(`generated/${name}`, import.meta.url), code);
}
