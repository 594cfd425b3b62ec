// Gives a sidecar that is about to stop the time to send what it holds.
import { setTimeout as delay } from 'node:timers/promises';
import type { Sidecar } from '../../sidecar.ts';

const LOOK_MS = 50;

/** A forward that cannot be set up has no position, and is behind all the same. */
export function hasUnsent({ forwards }: Sidecar): boolean {
  return forwards
    .local()
    .some(({ state, behind, resending }) => state !== 'unconfigured' && behind + resending > 0);
}

/** Ends the pauses of its forwards, and resolves once nothing `isLeft` or the time is over. */
export async function drain(sidecar: Sidecar, timeMs: number, isLeft = hasUnsent): Promise<void> {
  sidecar.forwards.hurry();
  const untilMs = performance.now() + timeMs;
  while (isLeft(sidecar) && performance.now() < untilMs) await delay(LOOK_MS);
}
