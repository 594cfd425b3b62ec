// The arguments and results of `client.cron`.
import type { CronStatus } from '../../wire/schedules/described-cron.ts';

export type { CronStatus };

/** Give exactly one of `expression` and `everyMs`. */
export interface CronOptions {
  /** Five fields, such as `0 9 * * 1-5`, or a shorthand such as `@daily`. */
  expression?: string | undefined;
  /** An interval of 1 second to 366 days. The runs are due at its multiples since 1970. */
  everyMs?: number | undefined;
  /** The IANA time zone of the expression, such as `Europe/Berlin`. The default is UTC. */
  zone?: string | undefined;
  /** A group of the log. A run is skipped while the group has not finished the previous one. */
  skipWhile?: string | undefined;
}

/** The result of `cron.set`. */
export interface CronReceipt extends CronStatus {
  /** After an automatic retry, this can be `unchanged` although the first attempt made the change. */
  readonly result: 'created' | 'changed' | 'unchanged';
}

/** The options of `cron.get` and `cron.list`. */
export interface CronQuery {
  /** Include each cron's record, which needs the permission `read`. The default is false. */
  records?: boolean | undefined;
}

/** The record that a cron appends at each run. */
export interface CronRecord {
  /** The record's value, or null if it has none. */
  readonly value: Buffer | null;
  /** The record's key, or null if it has none. */
  readonly key: Buffer | null;
  /** The record's headers, as pairs of name and value. */
  readonly headers: readonly [string, Buffer][];
  /** The timestamp set by the producer, or 0 if unset. */
  readonly clientTime: number;
}

/** A cron's schedule, statistics and record. */
export interface Cron extends CronStatus {
  /** Null unless the query asked for records. */
  readonly record: CronRecord | null;
}
