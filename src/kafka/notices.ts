// Reports the problems of Kafka's clients in the server's log. Clients retry without end, so each report is limited.
import type { ReplicaContext } from '../replica/context.ts';
import { isNameText } from '../wire/layout.ts';

/** The number of reports of one kind that are remembered. While all of them are recent, further ones are dropped. */
const REPORTS_MAX = 1000;
export const OVERTAKEN_EVERY_MS = 60_000;
const FORGET_AFTER_MS = 3_600_000;

/** The client that a report is about. */
export interface Culprit {
  readonly clientId: string;
  readonly address: string;
}

/** Lets the report with a given key pass once per interval. */
export class ReportLimit {
  readonly #everyMs: number;
  readonly #reportedMs = new Map<string, number>();

  constructor(everyMs: number) {
    this.#everyMs = everyMs;
  }

  isDue(key: string, nowMs: number): boolean {
    const reportedMs = this.#reportedMs.get(key);
    if (reportedMs !== undefined && nowMs - reportedMs < this.#everyMs) return false;
    this.#reportedMs.delete(key);
    if (this.#reportedMs.size >= REPORTS_MAX) {
      const [oldestKey, oldestMs] = this.#reportedMs.entries().next().value!;
      if (nowMs - oldestMs < Math.min(this.#everyMs, FORGET_AFTER_MS)) return false;
      this.#reportedMs.delete(oldestKey);
    }
    this.#reportedMs.set(key, nowMs);
    return true;
  }
}

export class Notices {
  readonly #context: Pick<ReplicaContext, 'clock' | 'logEvent'>;
  readonly #refusals = new ReportLimit(Infinity);
  readonly #configs = new ReportLimit(Infinity);
  readonly #overtaken = new ReportLimit(OVERTAKEN_EVERY_MS);

  constructor(context: Pick<ReplicaContext, 'clock' | 'logEvent'>) {
    this.#context = context;
  }

  /** Logs each reason once. */
  refused(reason: string, { clientId, address }: Culprit, log = ''): void {
    if (!this.#refusals.isDue(reason, this.#context.clock.monotonicMs())) return;
    const fields = { reason, clientId, peer: address, ...(isNameText(log) && { log }) };
    this.#context.logEvent('warn', 'kafka request refused', fields);
  }

  /** Logs each config once, and `max.message.bytes` once for each log, because its producers depend on it. */
  ignoredConfig(config: string, reason: string, { clientId, address }: Culprit, log: string): void {
    const isLimit = config === 'max.message.bytes';
    if (!this.#configs.isDue(isLimit ? `${config} ${log}` : config, this.#context.clock.monotonicMs()))
      return;
    const fields = { config, reason, log, clientId, peer: address };
    this.#context.logEvent(isLimit ? 'warn' : 'info', 'kafka config ignored', fields);
  }

  /** A consumer continues at the start of a compacted topic. */
  behindCompaction(log: string, offset: number, { clientId, address }: Culprit): void {
    if (!this.#overtaken.isDue(log, this.#context.clock.monotonicMs())) return;
    this.#context.logEvent('warn', 'kafka consumer behind compaction', {
      log,
      offset,
      clientId,
      peer: address,
    });
  }

  /** A consumer continues at `nextOffset`, after records whose loss an operator has accepted. */
  skippedLoss(log: string, offset: number, nextOffset: number, { clientId, address }: Culprit): void {
    if (!this.#overtaken.isDue(log, this.#context.clock.monotonicMs())) return;
    const fields = { log, offset, nextOffset, clientId, peer: address };
    this.#context.logEvent('warn', 'kafka consumer skipped lost records', fields);
  }

  /** A consumer got OFFSET_OUT_OF_RANGE, after which most clients silently continue elsewhere. */
  outOfRange(log: string, offset: number, reason: string, { clientId, address }: Culprit): void {
    if (!this.#overtaken.isDue(log, this.#context.clock.monotonicMs())) return;
    this.#context.logEvent('warn', 'kafka offset out of range', {
      log,
      offset,
      reason,
      clientId,
      peer: address,
    });
  }
}
