// Suggests a replacement for an expression in another scheduler's dialect.
//
// The server never applies these translations itself, because the dialects conflict: a sixth field holds
// seconds or years, and weekday 1 is Monday or Sunday. Every suggestion is a valid schedule.
import { EVERY_MS_MAX, EVERY_MS_MIN } from '../../wire/schedules/cron.ts';
import { DAY_MS, FIELDS, isExpression } from './expression.ts';

const UNITS: Readonly<Record<string, number>> = { d: DAY_MS, h: 3_600_000, m: 60_000, s: 1000 };
const DURATION_PART = /(\d+) ?(d(?:ays?)?|h(?:ours?)?|m(?:in(?:ute)?s?)?|s(?:ec(?:ond)?s?)?) ?/g;
const ZONE = /^(UTC|(Africa|America|Asia|Atlantic|Australia|Europe|Indian|Pacific|Etc|US)\/[\w/+-]+)$/;
/** Distinguishes a sixth field from the user or command of a crontab line. */
const SIXTH_FIELD = /^([\d*?,/#l-]|sun|mon|tue|wed|thu|fri|sat)+$/i;

/** Returns null if the parser's own error is the best advice. `prefix` precedes each suggested expression. */
export function adviceFor(text: string, prefix: string): string | null {
  const [, duration] = /^(?:@?every |rate ?\()(.*?)\)?$/.exec(text.toLowerCase()) ?? [];
  if (duration !== undefined) return intervalAdvice(durationMs(duration));
  const [, wrapped] = /^cron ?\( ?(.*?) ?\)$/i.exec(text) ?? [];
  const fields = (wrapped ?? text).replace(/([\d*])(?=\*)/g, '$1 ').split(' ');
  const count = text.startsWith('@') ? 1 : 5;
  const extra = fields[count];
  const schedule = fields.slice(0, count);
  if (extra === undefined) return explain(`"${text}" is not supported`, suggest(schedule, prefix));
  if (ZONE.test(extra))
    return explain('the time zone must come first', suggest(schedule, `CRON_TZ=${extra} `));
  if (count === 1 || !SIXTH_FIELD.test(extra)) {
    return explain('it must not include a user or a command', suggest(schedule, prefix));
  }
  if (fields.length > 7) return null;
  const isAws = wrapped !== undefined || fields[2] === '?' || fields[4] === '?';
  const advice = secondsAndYearAdvice(isAws && fields.length === 6 ? ['0', ...fields] : fields, prefix);
  return explain('it must have 5 fields, without seconds or a year', advice);
}

function explain(problem: string, advice: string | null): string | null {
  return advice === null ? null : `${problem}; ${advice}`;
}

/** Returns 0 if the text is not a duration. */
function durationMs(text: string): number {
  if (text.replace(DURATION_PART, '') !== '') return 0;
  const parts = [...text.matchAll(DURATION_PART)];
  return parts.reduce((sum, [, count, unit]) => sum + Number(count) * UNITS[unit![0]!]!, 0);
}

function intervalAdvice(ms: number): string {
  if (ms < EVERY_MS_MIN || ms > EVERY_MS_MAX) {
    return 'use five fields, as in "0 9 * * 1-5", or an interval from 1s to 366d, as in --every 10m';
  }
  const [unit, unitMs] = Object.entries(UNITS).find(([, size]) => ms % size === 0)!;
  return `use an interval instead: --every ${ms / unitMs}${unit}, or everyMs ${ms} in the API`;
}

/** `all` has the seconds, the five standard fields, and optionally the year. */
function secondsAndYearAdvice(all: readonly string[], prefix: string): string | null {
  const [seconds, year] = [all[0]!, all[6]];
  const fields = all.slice(1, 6).map((field) => (field === '?' ? '*' : field));
  const step = /^(?:\*|[*0]\/(\d+))$/.exec(seconds);
  if (step !== null && fields.every((field) => field === '*')) {
    return intervalAdvice(Number(step[1] ?? 1) * 1000);
  }
  // Quartz and AWS count weekdays from Sunday = 1, and require a "?". Spring does neither, and has no year.
  const named = fields[4]!.replace(/(?<![/#\d])[1-7](?!\d)/g, (day) => FIELDS[4]!.names![Number(day) - 1]!);
  const standard = suggest(fields, prefix);
  const quartz = all.includes('?') ? suggest([...fields.slice(0, 4), named], prefix) : standard;
  if (standard === null || quartz === null) return null;
  const isAmbiguous = year === undefined && standard !== quartz;
  const notes = [isAmbiguous ? `for Spring's weekdays, ${standard}; for Quartz's, ${quartz}` : quartz];
  if (Number(seconds) !== 0) notes.push('it runs once, at the start of the minute');
  if (year !== undefined && year !== '*') notes.push('it runs every year');
  if (!fields[2]!.startsWith('*') && !named.startsWith('*'))
    notes.push('it runs if either day field matches');
  return notes.join('; ');
}

function suggest(fields: readonly string[], prefix: string): string | null {
  const exact = fields.map((field, i) => field.replace(/[^,]+/g, (item) => standardItem(item, i)));
  const widened = exact.map(withoutSpecialDays).join(' ');
  if (!isExpression(widened)) return null;
  const note = widened === exact.join(' ') ? '' : ' and check the date in the handler';
  return `use "${prefix}${widened}"${note}`;
}

/** Replaces Jenkins's `H`, a step without a range, and a range that wraps around. */
function standardItem(item: string, index: number): string {
  const { min, max } = FIELDS[index]!;
  if (/^h$/i.test(item)) return String(min);
  const [, from, to] = /^(\w+)-(\w+)$/.exec(item) ?? [];
  const alone = FIELDS.map((_, i) => (i === index ? item : '*')).join(' ');
  if (from !== undefined && !isExpression(alone)) return `${from}-${max},${min}-${to}`;
  return item.replace(/^h?\//i, '*/');
}

/** Replaces `L`, `W` and `#` with a set of days that includes theirs. */
function withoutSpecialDays(field: string, index: number): string {
  if (index === 2) return field.replace(/^l$/i, '28-31').replace(/^(l|\d+)w$/i, '*');
  return index === 4 ? field.replace(/(#[1-5]|l)$/i, '') : field;
}
