// One connection's waits for new records.
//
// A Fetch of several logs ends when one of them has records. The waits at the other logs cannot be canceled singly,
// so they stay, and serve the next Fetch.
import { ProtocolError } from '../../wire/errors.ts';
import { From } from '../../wire/ops.ts';
import type { KafkaCaller } from './caller.ts';

/** A wait that has failed wakes the Fetch after this delay, so that a repeated failure cannot cause a busy loop. */
const FAILURE_DELAY_MS = 50;

export interface LogEnd {
  readonly log: string;
  readonly logUid: Buffer;
  readonly offset: number;
}

export class LogWatches {
  readonly #caller: KafkaCaller;
  readonly #watched = new Set<string>();
  #wake: () => void = () => {};

  constructor(caller: KafkaCaller) {
    this.#caller = caller;
  }

  /** Resolves when one of the logs may have changed, and at the latest at `deadlineMs`. */
  waitForRecords(ends: readonly LogEnd[], deadlineMs: number): Promise<void> {
    const { front, alarms } = this.#caller;
    const { waitingReads } = front.options;
    const woken = new Promise<void>((resolve) => {
      this.#wake = resolve;
    });
    const waitMs = Math.max(1, Math.ceil(deadlineMs - front.nowMs));
    // Beyond the node's limit, the client finds new records with its next Fetch.
    for (const end of ends) {
      if (!this.#watched.has(end.log) && waitingReads.count < waitingReads.max) void this.#watch(end, waitMs);
    }
    return alarms.waitUntil(deadlineMs, woken);
  }

  async #watch({ log, logUid, offset }: LogEnd, waitMs: number): Promise<void> {
    const { front, logs, alarms } = this.#caller;
    const start = { from: From.OFFSET, value: offset };
    this.#watched.add(log);
    front.options.waitingReads.count++;
    try {
      const { batches, closed } = await logs.read({ log, logUid }, start, { maxBytes: 1, waitMs });
      // A read does not wait at the end of a closed log. The Fetch has to wait anyway, or its consumer would spin.
      if (closed && batches.length === 0) return;
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      await alarms.waitUntil(front.nowMs + FAILURE_DELAY_MS);
    } finally {
      this.#watched.delete(log);
      front.options.waitingReads.count--;
    }
    this.#wake();
  }
}
