// The fields by which the server orders debounced calls, even if their requests are resent out of order.
import { randomInt } from 'node:crypto';
import { IDEMPOTENCY_KEY_SIZE_MAX } from '../../wire/idempotency.ts';
import { NONE } from '../../wire/limits.ts';
import { refused } from '../../wire/record.ts';
import { AHEAD_MS_MAX, type DebounceFields } from '../../wire/schedules/schedules.ts';
import { type Checks, checkOptions, text, whole } from '../options.ts';
import { performance } from '../timers.ts';
import type { ScheduleDebounce } from './types.ts';

const CALLER_MAX = 2 ** 48 - 1;

export const DEBOUNCE: Checks<ScheduleDebounce> = {
  key: (_, value) => text(IDEMPOTENCY_KEY_SIZE_MAX)('debounce.key', value),
  maxWaitMs: (_, value) => whole(0, AHEAD_MS_MAX)('debounce.maxWaitMs', value),
};

/** A call that has its place among the debounced calls of this process. */
export class DebouncedCall implements ScheduleDebounce {
  static #caller = 0;
  static #count = 0;
  readonly key: string;
  readonly maxWaitMs: number | undefined;
  readonly #sequence = ++DebouncedCall.#count;

  /** @throws TypeError */
  constructor(given: ScheduleDebounce, delayMs: number) {
    const { key, maxWaitMs } = checkOptions('debounce', given, DEBOUNCE);
    if (!key) throw refused('debounce.key', key, 'a string that is not empty');
    if (maxWaitMs !== undefined && maxWaitMs < delayMs)
      throw new TypeError(`debounce.maxWaitMs must be at least the delay of ${delayMs} ms, not ${maxWaitMs}`);
    this.key = key;
    this.maxWaitMs = maxWaitMs;
  }

  /** The client encodes a request again for each attempt, and `ageMs` counts from the first encoding. */
  fields(): DebounceFields {
    let sentAtMs: number | undefined;
    DebouncedCall.#caller ||= randomInt(1, CALLER_MAX);
    return {
      key: Buffer.from(this.key),
      maxWaitMs: this.maxWaitMs ?? NONE,
      caller: DebouncedCall.#caller,
      sequence: this.#sequence,
      get ageMs(): number {
        sentAtMs ??= performance.now();
        return Math.floor(performance.now() - sentAtMs);
      },
    };
  }
}
