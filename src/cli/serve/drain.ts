// Gives a sidecar's forwards time to send their records, and Kafka's consumers time to commit, before it shuts down.
import { setTimeout as delay } from 'node:timers/promises';
import type { Sidecar } from '../../sidecar.ts';

const LOOK_MS = 50;
/** The time that forwards get for the last records of the local clients, if those arrive near or after the deadline. */
const LAST_DRAIN_MS = 500;

/**
 * True if any forward has unsent records. This includes a forward that cannot be set up, which has no
 * position but is still behind.
 */
export function hasUnsent({ forwards }: Sidecar): boolean {
  return forwards
    .local()
    .some(({ state, behind, resending }) => state !== 'unconfigured' && behind + resending > 0);
}

/**
 * Cancels the backoff of the sidecar's forwards, then resolves when `isLeft` returns false or after `timeMs`.
 */
export async function drain(sidecar: Sidecar, timeMs: number, isLeft = hasUnsent): Promise<void> {
  if (!sidecar.isStandby) sidecar.forwards.hurry();
  const untilMs = performance.now() + timeMs;
  while (!sidecar.isStandby && isLeft(sidecar) && performance.now() < untilMs) await delay(LOOK_MS);
}

/** Drains for up to `timeMs`. If the server lingers for its local clients, their last records are drained afterwards. */
export async function drainServer(
  sidecar: Sidecar,
  timeMs: number,
  lingering: Promise<void> | null,
): Promise<void> {
  const untilMs = performance.now() + timeMs;
  await Promise.all([drainUntil(sidecar, untilMs), lingering]);
  if (lingering === null) return;
  await drainUntil(sidecar, Math.max(untilMs, performance.now() + Math.min(timeMs, LAST_DRAIN_MS)));
}

/** Kafka's consumers are paused only after the forwards have caught up, which can take much longer than a commit. */
async function drainUntil(sidecar: Sidecar, untilMs: number): Promise<void> {
  await drain(sidecar, untilMs - performance.now());
  const deliveries = sidecar.kafkaDeliveries;
  if (!deliveries) return;
  deliveries.isPaused = true;
  await drain(sidecar, untilMs - performance.now(), () => deliveries.isCommitAwaited || hasUnsent(sidecar));
}
