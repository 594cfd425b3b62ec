// Checks the records and the counters of one cron with an interval.
//
// A corrected clock makes the server recompute a cron, which breaks the sequence of its due times. Each
// warning about that excuses one break.
import type { LogRecord } from '../../../src/client/types.ts';
import { CronHeader, type CronInfo } from '../../../src/wire/schedules/cron.ts';
import { demand } from '../core/failure.ts';

export class Ledger {
  readonly name: string;
  readonly everyMs: number;
  readonly skipWhile: string;
  /** The number of warnings that this cron was rescheduled. */
  corrections = 0;
  #breaks = 0;
  #records = 0;
  #lastDue: number | null = null;
  /** The first due time, as the counters imply it. */
  #origin: number | null = null;

  constructor(name: string, everyMs: number, skipWhile: string) {
    this.name = name;
    this.everyMs = everyMs;
    this.skipWhile = skipWhile;
  }

  get records(): number {
    return this.#records;
  }

  /** `horizonMs` is the latest time that any node's clock has shown. */
  appended({ headers }: LogRecord, horizonMs: number): void {
    const header = (name: string): number => Number(headers.find(([key]) => key === name)?.[1] ?? 0);
    const [due, missed] = [header(CronHeader.DUE), header(CronHeader.MISSED)];
    const what = `the run of ${this.name} at ${due}`;
    demand(due <= horizonMs, 'never early', () => `${what} was appended by ${horizonMs}`);
    const previous = this.#lastDue;
    this.#lastDue = due;
    this.#records++;
    if (previous === null) return;
    const uncounted = (due - previous) / this.everyMs - 1 - missed;
    // The headers do not count skipped runs. `described` checks those.
    if (uncounted === 0 || (uncounted > 0 && this.skipWhile !== '')) return;
    const rule = uncounted < 0 ? 'once' : 'counted';
    const message = (): string => `${what} with ${missed} missed follows the run at ${previous}`;
    demand(++this.#breaks <= this.corrections, rule, message);
  }

  /** Every due time before `nextDue` must be counted once. */
  described({ nextDue, runs, missed, skipped }: CronInfo): void {
    const origin = nextDue - (runs + missed + skipped) * this.everyMs;
    this.#origin ??= origin;
    const uncounted = (origin - this.#origin) / this.everyMs;
    const message = (): string => `${uncounted} due times of ${this.name} before ${nextDue} are not counted`;
    demand(uncounted === 0 || this.corrections > 0, 'counted', message);
  }
}
