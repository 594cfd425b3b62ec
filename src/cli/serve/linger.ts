// Keeps a sidecar serving after SIGTERM, while its app shuts down. Platforms such as Cloud Run and ECS signal all
// containers at once, and the app still has to send its last records and to settle its jobs.
import { setTimeout as delay } from 'node:timers/promises';
import type { Sidecar } from '../../sidecar.ts';
import type { Settings } from '../../start/config.ts';
import type { Logger } from '../../text/logger.ts';
import { exactDuration, isLoopback } from '../../text/units.ts';

/** With the last drain and the default grace period, this fits into the ten seconds that such platforms allow. */
const LINGER_MS_MAX = 5_000;
const POLL_MS = 20;

/** A node of a cluster does not linger, because its clients continue on another node. */
export function shouldLinger(sidecar: Sidecar, { listen }: Pick<Settings, 'listen'>): boolean {
  const isAlone = sidecar.peers === null || sidecar.peers.list().length === 0;
  return isLoopback(listen.host) && isAlone && sidecar.isConnected;
}

/** Resolves when the last client has disconnected, or after five seconds. */
export async function linger(sidecar: Sidecar, logger: Logger): Promise<void> {
  logger.log('info', 'waiting for local clients', { atMost: exactDuration(LINGER_MS_MAX) });
  const untilMs = performance.now() + LINGER_MS_MAX;
  sidecar.announceShutdown();
  while (sidecar.isConnected && performance.now() < untilMs) await delay(POLL_MS);
}
