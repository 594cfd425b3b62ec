// Limits the total time for which a backup waits for the replicas of a cluster node.
import type { GapKind } from './copies.ts';
import type { CopyPorts } from './copy-logs.ts';

/** How long the backup waits for each kind of gap to close. */
const WAIT_MS: Readonly<Record<GapKind, number>> = { lag: 30_000, doubt: 5_000, absent: 0, unchecked: 0 };
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 2_000;
/** A busy node confirms its replicas once a second, which is not worth a notice. */
const NOTICE_AFTER_MS = 3_000;

export interface BackupPorts extends CopyPorts {
  readonly monotonicMs: () => number;
  /** The host's wall clock. Without it, the backup does not notice that the server has crashed. */
  readonly wallMs?: () => number;
  /** No server runs on the source, so no replica will catch up. */
  readonly isStopped?: boolean;
  /** Called once if the backup has to wait for a replica. */
  readonly onWait?: (reason: string) => void;
}

export class Patience {
  readonly #ports: BackupPorts;
  #waitedMs = 0;
  #hasNotified = false;

  constructor(ports: BackupPorts) {
    this.#ports = ports;
  }

  awaits(kind: GapKind): boolean {
    return this.#ports.isStopped !== true && this.#waitedMs < WAIT_MS[kind];
  }

  /** Pauses, and then runs `retry`, whose duration also counts as waiting. */
  async pause(reason: string, retry?: () => Promise<void>): Promise<void> {
    const { sleep, onWait, monotonicMs } = this.#ports;
    if (this.#waitedMs >= NOTICE_AFTER_MS && !this.#hasNotified) {
      this.#hasNotified = true;
      onWait?.(reason);
    }
    const pauseMs = Math.min(PAUSE_MS_MIN + Math.floor(this.#waitedMs / 4), PAUSE_MS_MAX);
    const beganMs = monotonicMs();
    await sleep(pauseMs);
    await retry?.();
    this.#waitedMs += Math.max(pauseMs, monotonicMs() - beganMs);
  }
}
