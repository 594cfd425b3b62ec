// Keeps the timestamps of records in the range that a topic accepts and retains. Pure; times are Unix ms.
//
// Kafka judges retention by the records' own timestamps, so it may delete an old backlog directly after it has
// acknowledged it.
import { NONE } from '../../../wire/limits.ts';

const HOUR_MS = 3_600_000;
const AHEAD_LIMIT_LIFE_MS = HOUR_MS;
/** For a topic whose configs cannot be read. Assuming too much loses records; too little only changes timestamps. */
const RETENTION_MS_ASSUMED = 600_000;
/** Kafka's default. */
const AHEAD_MS_DEFAULT = HOUR_MS;
/** The rest of the topic's limit allows for a difference between the clocks. */
const AHEAD_SHARE = 0.9;
/** Kafka's default for `producer.id.expiration.ms`, less a margin for the clocks and the request's duration. */
const PRODUCER_LIFE_MS = 23 * HOUR_MS;

/** The value is the record's own timestamp, in decimal. */
export const ORIGINAL_TIME_HEADER = 'sidelog-original-time';

export const TIME_CONFIGS: readonly string[] = [
  'cleanup.policy',
  'retention.ms',
  'message.timestamp.type',
  'message.timestamp.after.max.ms',
  'message.timestamp.before.max.ms',
  'message.timestamp.difference.max.ms',
];

export interface TimeRules {
  readonly ageMsMax: number;
  readonly aheadMsMax: number;
  /** True if `ageMsMax` rests on an assumed retention, because the topic's is unknown. */
  readonly isRetentionAssumed: boolean;
}

export function timeRulesOf(configs: ReadonlyMap<string, string> | null, keepsTimes: boolean): TimeRules {
  const isStampedByBroker = configs?.get('message.timestamp.type') === 'LogAppendTime';
  if (keepsTimes || isStampedByBroker)
    return { ageMsMax: Infinity, aheadMsMax: Infinity, isRetentionAssumed: false };
  const limit = (name: string): number | undefined => {
    const text = configs?.get(name) ?? '';
    if (!/^-?\d+$/.test(text)) return undefined;
    return Number(text) < 0 ? Infinity : Number(text);
  };
  const deletes = configs?.get('cleanup.policy')?.includes('delete') ?? true;
  const retentionMs = deletes ? (limit('retention.ms') ?? RETENTION_MS_ASSUMED) : Infinity;
  // Before Kafka 3.6, one config limits both directions.
  const differenceMs = limit('message.timestamp.difference.max.ms');
  const beforeMs = Math.min(limit('message.timestamp.before.max.ms') ?? Infinity, differenceMs ?? Infinity);
  const afterMs = limit('message.timestamp.after.max.ms') ?? differenceMs ?? AHEAD_MS_DEFAULT;
  return {
    ageMsMax: Math.floor(Math.min(retentionMs, beforeMs) / 2),
    aheadMsMax: Math.floor(Math.min(afterMs, differenceMs ?? Infinity) * AHEAD_SHARE),
    isRetentionAssumed: deletes && limit('retention.ms') === undefined,
  };
}

/** Returns the timestamp with which a record is sent at `nowMs`. */
export function timeToSend(timeMs: number, rules: TimeRules, nowMs: number): number {
  if (nowMs - timeMs > rules.ageMsMax) return nowMs - rules.ageMsMax;
  return timeMs - nowMs > rules.aheadMsMax ? nowMs : timeMs;
}

/**
 * Whether Kafka still recognizes a batch that it may have stored since `openedAt`. It forgets a producer whose newest
 * timestamp is a day old. `newestMs` is the highest original timestamp in the batch.
 */
export function isRemembered(newestMs: number, openedAt: number, nowMs: number): boolean {
  return nowMs - Math.min(openedAt, newestMs) < PRODUCER_LIFE_MS;
}

/**
 * Decides how far ahead a timestamp may be. If this node's clock is behind, lowering a correct timestamp could make Kafka
 * delete the record. A timestamp is therefore lowered only after Kafka has refused one that was about as far ahead.
 */
export class AheadLimit {
  #limitMs = NONE;
  #untilMs = 0;

  /** Returns NONE if there is no limit. `monotonicMs` is the current time on that clock. */
  at(monotonicMs: number): number {
    return monotonicMs < this.#untilMs ? this.#limitMs : NONE;
  }

  /** Notes a refused batch whose highest timestamp was `aheadMs` ahead. Returns false if lowering cannot help. */
  refused(aheadMs: number, rules: TimeRules, monotonicMs: number): boolean {
    if (aheadMs <= rules.aheadMsMax) return false;
    this.#limitMs = Math.max(rules.aheadMsMax, Math.floor(aheadMs / 2));
    this.#untilMs = monotonicMs + AHEAD_LIMIT_LIFE_MS;
    return true;
  }
}
