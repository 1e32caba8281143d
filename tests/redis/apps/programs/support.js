// What the JavaScript programs share.

import { setTimeout } from "node:timers/promises";

export const url = required("REDIS_URL");

/** @param {string} variable */
export function required(variable) {
  const value = process.env[variable];
  if (!value) throw new Error(`${variable} is not set`);
  return value;
}

/**
 * Polls without a limit. If the test times out, the output shows what was missing.
 * @param {string} what
 * @param {() => Promise<boolean>} condition
 */
export async function waitUntil(what, condition) {
  console.log("waiting until", what);
  while (!(await condition())) await setTimeout(100);
}

/** @param {number} length */
export const range = (length, first = 0) => Array.from({ length }, (_, i) => first + i);

/**
 * Passes the numbers below a count to a function, a few hundred at a time.
 * @param {number} count
 * @param {(numbers: number[]) => Promise<unknown>} add
 */
export async function inBatches(count, add) {
  const size = 250;
  for (let first = 0; first < count; first += size) await add(range(Math.min(size, count - first), first));
}
