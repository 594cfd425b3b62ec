// Converts a schedule as a user typed or pasted it into the stored form.
//
// Invariant: only SET_CRON rewrites expressions, and the result has the syntax of expression.ts. Every release
// with crons can therefore run it. An expression that already has that syntax keeps its spelling.
import { type CronSchedule, EXPRESSION_SIZE_MAX } from '../../wire/schedules/cron.ts';
import { invalidField } from '../../wire/errors.ts';
import { adviceFor } from './dialects.ts';
import { invalidExpression, isExpression } from './expression.ts';
import { normalized } from './timetable.ts';

const LONG_MONTHS =
  /\b(january|february|march|april|june|july|august|sept(ember)?|(octo|novem|decem)ber)\b/gi;
const LONG_WEEKDAYS = /\b((sun|mon|tues|wednes|thurs|fri|satur)day|tues|weds|thurs?)\b/gi;

/** The caller must still validate the result. @throws FieldError if there is specific advice */
export function storedSchedule(typed: CronSchedule): CronSchedule {
  const text = plainText(typed.expression);
  const [prefix = '', zone = typed.zone] = /^(?:CRON_)?TZ ?= ?([^ ;]+);? /i.exec(text) ?? [];
  if (typed.zone !== '' && typed.zone.toLowerCase() !== zone.toLowerCase()) {
    const zones = `${JSON.stringify(zone)} and ${JSON.stringify(typed.zone)}`;
    throw invalidField('zone', `the cron has two time zones, ${zones}: remove one of them`);
  }
  const written = withStandardNames(text.slice(prefix.length));
  const expression = withStandardDays(written);
  if (expression.length > EXPRESSION_SIZE_MAX) {
    throw invalidExpression(`it must have at most ${EXPRESSION_SIZE_MAX} characters`);
  }
  if (/^[ -~]+$/.test(text) && !isExpression(expression)) {
    const advice = adviceFor(expression, prefix === '' ? '' : `CRON_TZ=${zone} `);
    if (advice !== null) throw invalidExpression(advice);
  }
  return normalized({ expression, everyMs: typed.everyMs, zone });
}

/** Removes quotes, a trailing comment, and the typography of web pages and word processors. */
function plainText(text: string): string {
  return text
    .normalize('NFKC')
    .replace(/[\p{Cf}"'`‘’“”„«»]/gu, '')
    .replace(/[\p{Pd}−]/gu, '-')
    .replace(/\\\*|∗/g, '*')
    .replace(/\s+/g, ' ')
    .replace(/ #.*/, '')
    .replace(/ ?, ?/g, ',')
    .replace(/ - /g, '-')
    .trim();
}

function withStandardNames(text: string): string {
  if (/^@?(minutely|every_minute)$/i.test(text)) return '* * * * *';
  if (isExpression(`@${text}`)) return `@${text}`;
  const shorten = (name: string): string => name.slice(0, 3);
  return text.replace(LONG_MONTHS, shorten).replace(LONG_WEEKDAYS, shorten);
}

/** Rewrites `?` in a day field, and a range that ends on Sunday. */
function withStandardDays(text: string): string {
  const fields = text.split(' ');
  if (fields.length !== 5) return text;
  for (const i of [2, 4]) if (fields[i] === '?') fields[i] = '*';
  fields[4] = fields[4]!.replace(/\b([1-6]|mon|tue|wed|thu|fri|sat)-(sun|0)\b/gi, '$1-7');
  return fields.join(' ');
}
