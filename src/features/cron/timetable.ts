// Computes the due times of a cron from its interval, or from its expression and time zone.
//
// Daylight saving follows Debian's cron. A fixed time that the clock skips is due at the end of the gap, and
// one that the clock repeats is due only the first time. Other expressions follow the wall clock.
import { type CronSchedule, EVERY_MS_MAX, EVERY_MS_MIN, UTC } from '../../wire/schedules/cron.ts';
import { invalidField } from '../../wire/errors.ts';
import { DAY_MS, Expression, invalidExpression, type Matches } from './expression.ts';
import { type Zone, zoneNamed } from './zone.ts';

const MINUTE_MS = 60_000;
/** February 29 falls on a given weekday at least once in 40 years. */
const SEARCH_DAYS_MAX = 41 * 366;

/** All times are Unix milliseconds. */
export interface Timetable {
  /** Returns the first due time after `afterMs`. @throws FieldError if there is none */
  next(afterMs: number): number;
  /** Counts the due times after `afterMs` up to and including `untilMs`. `last` is valid if there are any. */
  between(afterMs: number, untilMs: number): { count: number; last: number };
}

/** Returns the form in which schedules are stored and compared. */
export function normalized({ expression, everyMs, zone }: CronSchedule): CronSchedule {
  const isUtc = zone === '' || zone.toUpperCase() === UTC;
  return { expression: expression.trim().replace(/\s+/g, ' '), everyMs, zone: isUtc ? UTC : zone };
}

/** `schedule` must be normalized. @throws FieldError if it is invalid */
export function timetableOf({ expression, everyMs, zone }: CronSchedule): Timetable {
  if ((expression === '') === (everyMs === 0)) {
    throw invalidField('expression', 'a cron needs either an expression or an interval, but not both');
  }
  if (expression !== '') return new CalendarTimetable(new Expression(expression), zoneNamed(zone));
  if (everyMs < EVERY_MS_MIN || everyMs > EVERY_MS_MAX) {
    throw invalidField('every_ms', 'the interval of a cron must be between 1 second and 366 days');
  }
  if (zone !== UTC) {
    throw invalidField('zone', 'an interval has no time zone: remove the zone, or use an expression');
  }
  return intervalTimetable(everyMs);
}

/** The due times are the multiples of the interval, so they do not depend on when the cron was set. */
function intervalTimetable(everyMs: number): Timetable {
  const periods = (ms: number): number => Math.floor(ms / everyMs);
  return {
    next: (afterMs) => (periods(afterMs) + 1) * everyMs,
    between: (afterMs, untilMs) => ({
      count: Math.max(0, periods(untilMs) - periods(afterMs)),
      last: periods(untilMs) * everyMs,
    }),
  };
}

class CalendarTimetable implements Timetable {
  readonly #expression: Expression;
  readonly #zone: Zone;

  constructor(expression: Expression, zone: Zone) {
    this.#expression = expression;
    this.#zone = zone;
  }

  next(afterMs: number): number {
    const today = Math.floor(afterMs / DAY_MS);
    for (let day = today; day <= today + SEARCH_DAYS_MAX; day++) {
      const [earliest] = this.#dueOn(day, afterMs + 1, Infinity);
      if (earliest !== undefined) return earliest.first;
    }
    throw invalidExpression('it never matches, because daylight saving time skips all of its times');
  }

  between(afterMs: number, untilMs: number): { count: number; last: number } {
    const total = { count: 0, last: 0 };
    for (let day = Math.floor(afterMs / DAY_MS); day * DAY_MS <= untilMs; day++) {
      for (const { count, last } of this.#dueOn(day, afterMs + 1, untilMs + 1)) {
        total.count += count;
        total.last = last;
      }
    }
    return total;
  }

  /** Returns the due times of one UTC day within [fromMs, toMs), as nonempty ranges in order. */
  #dueOn(day: number, fromMs: number, toMs: number): Matches[] {
    const expression = this.#expression;
    // Offsets are less than a day, so most days are ruled out without a zone lookup.
    if (![day - 1, day, day + 1].some((localDay) => expression.matchesDay(localDay))) return [];
    const { at, beforeMs, afterMs } = this.#zone.transitionOn(day);
    const start = Math.max(fromMs, day * DAY_MS, this.#repeatEnd(day - 1));
    const end = Math.min(toMs, (day + 1) * DAY_MS);
    const ranges = [this.#dueIn(start, Math.min(end, at), beforeMs)];
    let resume = Math.max(start, at, this.#repeatEnd(day));
    if (at >= start && at < end && this.#skipsFixedTime(at + beforeMs, at + afterMs)) {
      ranges.push({ count: 1, first: at, last: at });
      resume = at + 1;
    }
    ranges.push(this.#dueIn(resume, end, afterMs));
    return ranges.filter(({ count }) => count > 0);
  }

  /** Returns the end of the period in which fixed times are ignored because the clock went back on `day`. */
  #repeatEnd(day: number): number {
    if (!this.#expression.isFixedTime) return 0;
    const { at, beforeMs, afterMs } = this.#zone.transitionOn(day);
    return afterMs < beforeMs ? at + beforeMs - afterMs : 0;
  }

  #skipsFixedTime(wallFromMs: number, wallToMs: number): boolean {
    return this.#expression.isFixedTime && this.#dueIn(wallFromMs, wallToMs, 0).count > 0;
  }

  /** Returns the due times within [fromMs, toMs), during which the zone has one offset. */
  #dueIn(fromMs: number, toMs: number, offsetMs: number): Matches {
    const wallMinute = (ms: number): number => Math.ceil((ms + offsetMs) / MINUTE_MS);
    const { count, first, last } = this.#expression.matches(wallMinute(fromMs), wallMinute(toMs));
    return { count, first: first * MINUTE_MS - offsetMs, last: last * MINUTE_MS - offsetMs };
  }
}
