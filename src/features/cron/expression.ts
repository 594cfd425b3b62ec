// Parses the five-field cron expressions of Debian's cron, and matches them against wall-clock times.
//
// A wall-clock time is a count of minutes since 1970-01-01 00:00 on the local calendar. This file knows
// nothing about time zones.
import { FieldError, invalidField, tryOr } from '../../wire/errors.ts';

export const DAY_MS = 86_400_000;
const DAY_MINUTES = 1440;

interface FieldRule {
  readonly label: string;
  readonly min: number;
  readonly max: number;
  /** The names of the values, starting at `min`. */
  readonly names?: readonly string[];
}

export const FIELDS: readonly FieldRule[] = [
  { label: 'minute', min: 0, max: 59 },
  { label: 'hour', min: 0, max: 23 },
  { label: 'day of month', min: 1, max: 31 },
  { label: 'month', min: 1, max: 12, names: 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ') },
  { label: 'day of week', min: 0, max: 7, names: 'sun mon tue wed thu fri sat'.split(' ') },
];

const MACROS: ReadonlyMap<string, string> = new Map([
  ['@hourly', '0 * * * *'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@weekly', '0 0 * * 0'],
  ['@monthly', '0 0 1 * *'],
  ['@yearly', '0 0 1 1 *'],
  ['@annually', '0 0 1 1 *'],
]);

const LONGEST_MONTHS = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];

type Five<T> = [T, T, T, T, T];

/** The matches in a range of wall-clock minutes. `first` and `last` are valid only if `count` is above 0. */
export interface Matches {
  count: number;
  first: number;
  last: number;
}

export class Expression {
  /** True if neither the minute nor the hour starts with `*`. Daylight saving treats such times specially. */
  readonly isFixedTime: boolean;
  /** Each list is sorted. */
  readonly #minutes: readonly number[];
  readonly #hours: readonly number[];
  readonly #days: readonly number[];
  readonly #months: readonly number[];
  readonly #weekdays: readonly number[];
  /** If neither day field starts with `*`, a day matches when either field does. */
  readonly #matchesEitherDay: boolean;

  /** @throws FieldError if the text is invalid, or names only dates that do not exist */
  constructor(text: string) {
    const fields = fieldsOf(text.toLowerCase());
    const values = fields.map((field, i) => parseField(field, FIELDS[i]!)) as Five<number[]>;
    const [minute, hour, day, , weekday] = fields.map((field) => field.startsWith('*'));
    [this.#minutes, this.#hours, this.#days, this.#months] = values;
    this.#weekdays = values[4].map((value) => value % 7);
    this.isFixedTime = !minute && !hour;
    this.#matchesEitherDay = !day && !weekday;
    const hasDate = this.#months.some((month) => this.#days[0]! <= LONGEST_MONTHS[month - 1]!);
    if (!hasDate && !this.#matchesEitherDay) {
      throw invalidExpression(`it never matches, because none of its months has a day ${this.#days[0]}`);
    }
  }

  /** `day` counts days since 1970-01-01. */
  matchesDay(day: number): boolean {
    const date = new Date(day * DAY_MS);
    if (!this.#months.includes(date.getUTCMonth() + 1)) return false;
    const isDay = this.#days.includes(date.getUTCDate());
    const isWeekday = this.#weekdays.includes(date.getUTCDay());
    return this.#matchesEitherDay ? isDay || isWeekday : isDay && isWeekday;
  }

  /** Finds the matches among the wall-clock minutes from `from` up to, but not including, `to`. */
  matches(from: number, to: number): Matches {
    const found = { count: 0, first: 0, last: 0 };
    for (let day = Math.floor(from / DAY_MINUTES); day * DAY_MINUTES < to; day++) {
      if (!this.matchesDay(day)) continue;
      const midnight = day * DAY_MINUTES;
      const start = this.#countBefore(Math.max(from - midnight, 0));
      const end = this.#countBefore(Math.min(to - midnight, DAY_MINUTES));
      if (end <= start) continue;
      if (found.count === 0) found.first = midnight + this.#timeAt(start);
      found.last = midnight + this.#timeAt(end - 1);
      found.count += end - start;
    }
    return found;
  }

  /** Counts the times of a matching day that are earlier than `minuteOfDay`. */
  #countBefore(minuteOfDay: number): number {
    const hour = Math.floor(minuteOfDay / 60);
    const inThisHour = this.#hours.includes(hour) ? countBelow(this.#minutes, minuteOfDay % 60) : 0;
    return countBelow(this.#hours, hour) * this.#minutes.length + inThisHour;
  }

  /** Returns the minute of the day of the time that has `index` matching times before it. */
  #timeAt(index: number): number {
    const perHour = this.#minutes.length;
    return this.#hours[Math.floor(index / perHour)]! * 60 + this.#minutes[index % perHour]!;
  }
}

export function isExpression(text: string): boolean {
  return tryOr(() => new Expression(text), null, FieldError) !== null;
}

export function invalidExpression(problem: string): FieldError {
  return invalidField('expression', `invalid cron expression: ${problem}`);
}

function countBelow(sorted: readonly number[], limit: number): number {
  const index = sorted.findIndex((value) => value >= limit);
  return index < 0 ? sorted.length : index;
}

function fieldsOf(text: string): string[] {
  if (!/^[ -~]*$/.test(text)) throw invalidExpression('it must contain only printable ASCII characters');
  if (text.startsWith('@') && !MACROS.has(text)) {
    throw invalidExpression(`"${text}" is not supported; use one of ${[...MACROS.keys()].join(', ')}`);
  }
  const fields = (MACROS.get(text) ?? text).split(' ');
  if (fields.length === FIELDS.length) return fields;
  const expected = `expected 5 fields (${FIELDS.map(({ label }) => label).join(', ')}), as in "0 9 * * 1-5"`;
  const advice = fields.length === 6 ? '; for seconds, use an interval instead' : '';
  throw invalidExpression(`${expected}, but found ${fields.length}${advice}`);
}

function parseField(field: string, rule: FieldRule): number[] {
  const values = new Set(field.split(',').flatMap((item) => parseItem(item, rule)));
  return [...values].sort((a, b) => a - b);
}

/** Parses `*`, `5` or `1-5`, each with an optional `/step`. `5/10` runs from 5 to the field's maximum. */
function parseItem(item: string, rule: FieldRule): number[] {
  const [, from, to, stepText] = /^(?:\*|(\w+)(?:-(\w+))?)(?:\/(\d+))?$/.exec(item) ?? [];
  if (from === undefined && !/^\*(\/\d+)?$/.test(item)) {
    throw invalidExpression(`the ${rule.label} "${item}" is not one of the forms *, 5, 1-5, */5 or 1-9/2`);
  }
  const first = from === undefined ? rule.min : parseValue(from, rule);
  const openEnd = from === undefined || stepText !== undefined ? rule.max : first;
  const last = to === undefined ? openEnd : parseValue(to, rule);
  if (last < first) throw invalidExpression(`the ${rule.label} range "${item}" ends before it starts`);
  const step = Number(stepText ?? 1);
  if (step < 1 || step > rule.max + 1) {
    const advice = 'for a longer period, use an interval instead';
    throw invalidExpression(`the ${rule.label} step in "${item}" must be 1 to ${rule.max + 1}; ${advice}`);
  }
  return Array.from({ length: Math.floor((last - first) / step) + 1 }, (_, i) => first + i * step);
}

function parseValue(text: string, { label, min, max, names = [] }: FieldRule): number {
  const value = /^\d+$/.test(text) ? Number(text) : min + names.indexOf(text);
  if (value >= min && value <= max) return value;
  const orName = names.length === 0 ? '' : `, or ${names[0]} to ${names.at(-1)}`;
  throw invalidExpression(`the ${label} "${text}" must be ${min} to ${max}${orName}`);
}
