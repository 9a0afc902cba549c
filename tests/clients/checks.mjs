// What the programs for node have in common: packages, checks, and a deadline.
//
// A program prints `N passed, N failed`, and exits with 1 if anything failed. RINGSLOT_NODE_MODULES is the node_modules
// directory that has the packages.

import { createRequire } from "node:module";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

/** Loads a package from the directory of RINGSLOT_NODE_MODULES. */
export const load = createRequire(resolve(process.env.RINGSLOT_NODE_MODULES ?? "node_modules", "x.js"));

/** The wait for a map of slots. On a busy machine, ioredis itself needs more than the second that it allows. */
export const SLOTS_TIMEOUT_MS = 20_000;

const DEADLINE_MS = 240_000;

let passed = 0;
let failed = 0;
let step = "a connection or a reply";

/** Counts a check, and prints the first ten that fail. */
export function check(ok, what) {
  if (ok) {
    passed += 1;
  } else {
    failed += 1;
    if (failed <= 10) console.log("FAILED:", what);
  }
}

/** Checks that two values have the same JSON text. */
export function checkEqual(found, expected, what) {
  const [left, right] = [JSON.stringify(found), JSON.stringify(expected)];
  check(left === right, `${what}: ${left} instead of ${right}`);
}

/** Waits for a promise. If the program is still waiting at its deadline, it ends and names `what`. */
export function waitFor(what, promise) {
  step = what;
  return promise;
}

/** Waits until `done` returns true, as `waitFor` does. */
export async function until(what, done) {
  step = what;
  while (!(await done())) await sleep(20);
}

/** Prints the summary and ends the program. */
export function finish() {
  console.log(`${passed} passed, ${failed} failed`);
  process.exit(failed ? 1 : 0);
}

// A lost reply would otherwise leave the program waiting without end.
setTimeout(() => {
  check(false, `the program has not ended after ${DEADLINE_MS / 1000} s; it is waiting for ${step}`);
  finish();
}, DEADLINE_MS);

process.on("unhandledRejection", (error) => {
  check(false, `an error that nobody handles: ${error?.stack ?? error}`);
  finish();
});
