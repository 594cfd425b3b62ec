import { setTimeout as sleep } from 'node:timers/promises';
import { patienceMs } from '../../../support/patience.mjs';

/** This limit only detects a hang. It exceeds two default session timeouts, and grows with the host's load. */
const HANG_MS = 120_000;
const POLL_EVERY_MS = 250;

export class WaitTimeout extends Error {}

/** Resolves with the first truthy result of `check`. A given `limitMs` does not depend on the load. */
export async function until(description, check, limitMs = undefined) {
  const startMs = performance.now();
  for (;;) {
    const result = await check();
    if (result) return result;
    if (performance.now() - startMs > (limitMs ?? patienceMs(HANG_MS))) {
      throw new WaitTimeout(`timed out waiting until ${description}`);
    }
    await sleep(POLL_EVERY_MS);
  }
}
