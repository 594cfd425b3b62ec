// docs/protocol/schedules.md: the due times of crons, as `next_due` reveals them.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { CLOCK_SLACK_MS, expectFields, expectTime, serverClock } from '../observe.ts';
import { nextMatch } from './calendar.ts';
import { Cron, CRON_FLAGS, LEAP_DAY } from './cron.ts';
import { HOUR } from './scheduler.ts';

const define = area('cron', 'cron');

/** `utc` is the equivalent numeric expression in UTC, if that differs. */
type Example = readonly [expression: string, utc?: string, zone?: string];

const MONTHS = 'jan FEB Mar apr may jun jul aug sep oct nov dec'.split(' ');
const WEEKDAYS = 'sun MON Tue wed thu fri sat'.split(' ');

const EXAMPLES: readonly Example[] = [
  ['* * * * *'],
  ['59 23 31 12 *'],
  ['0 0 29 2 *'],
  ['0 0 31 2,4,7 *'],
  ['40,10-20/5 9,3 1 1 *'],
  ['*/60 */24 */32 */13 *'],
  ['*/7 * * * *'],
  ['3-50/11 * * * *'],
  ['0 */5 * * *'],
  ['0 0 */10 * *'],
  ['0 0 1 */5 *'],
  ['0 0 1 2-11/4 *'],
  ['0 0 * * 0'],
  ['0 0 * * 7'],
  ['0 0 */31 * 6-7'],
  // Either day field can match.
  ['0 0 30 2 1'],
  ['0 0 1 6 2'],
  ['0 0 1 6 3'],
  ['0 0 1-31 * 1'],
  ['0 0 1-31 * 4'],
  // Both day fields must match.
  ['0 0 */15 * 1'],
  ['0 0 */15 * 4'],
  ['0 0 13 * */5'],
  ['0 9 * jun-aug mon-fri', '0 9 * 6-8 1-5'],
  ['@hourly', '0 * * * *'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@weekly', '0 0 * * 0'],
  ['@monthly', '0 0 1 * *'],
  ['@yearly', '0 0 1 1 *'],
  ['@annually', '0 0 1 1 *'],
  ...MONTHS.map((name, i): Example => [`0 0 1 ${name} *`, `0 0 1 ${i + 1} *`]),
  ...WEEKDAYS.map((name, i): Example => [`0 0 * * ${name}`, `0 0 * * ${i}`]),
  // On any date, the next match of some of these is the end of a range, or lies beyond the start of a step.
  ...WEEKDAYS.flatMap((_, i): Example[] => [[`0 0 * * ${i}-${i + 1}`], [`0 0 * * ${i}/2`]]),
];

/** Berlin changes its clocks at 01:00 UTC on the last Sundays of March and October. */
const ZONE_EXAMPLES: readonly Example[] = [
  ['0 0 1 1 *', '30 18 31 12 *', 'Asia/Kolkata'],
  ['0 20 * * 1', '0 6 * * 2', 'Pacific/Honolulu'],
  ['0 9 15 1 *', '0 8 15 1 *', 'Europe/Berlin'],
  ['0 9 15 7 *', '0 7 15 7 *', 'Europe/Berlin'],
  ['30 2 25-31 3 */7', '0 1 25-31 3 */7', 'Europe/Berlin'],
  ['*/60 2,4 25-31 3 */7', '0 2 25-31 3 */7', 'Europe/Berlin'],
  ['30 2 25-31 10 */7', '30 0 25-31 10 */7', 'Europe/Berlin'],
  ['30 3 25-31 10 */7', '30 2 25-31 10 */7', 'Europe/Berlin'],
];

async function expectDueTimes(t: Context, examples: readonly Example[]): Promise<void> {
  const cron = await Cron.begin(t);
  const clock = await serverClock(t, cron.client);
  let before = await clock();
  for (const [i, [expression, utc = expression, zone = 'UTC']] of examples.entries()) {
    const { next_due } = await cron.set({ name: `c${i}`, expression, zone });
    const now = await clock();
    const allowed = [nextMatch(utc, before - CLOCK_SLACK_MS), nextMatch(utc, now + CLOCK_SLACK_MS)];
    if (!allowed.includes(next_due))
      t.fail(`next_due of "${expression}" in ${zone}`, dateOf(allowed[0]!), dateOf(next_due));
    before = now;
  }
}

function dateOf(time: bigint): string {
  return `${new Date(Number(time)).toUTCString()} (${time})`;
}

const expressions = define(
  'expressions',
  'Lists, ranges, steps, names, macros and the two day fields give the specified due times.',
  'CRON-6 CRON-12',
  {
    kills: [
      'srv:cron-needs-both-days',
      'srv:cron-star-step-restricts',
      'srv:cron-seven-is-saturday',
      'srv:cron-step-without-range',
    ],
  },
  (t) => expectDueTimes(t, EXAMPLES),
);

const zones = define(
  'zones',
  "Due times follow the zone's clock, also where daylight saving skips or repeats a time.",
  'CRON-12 CRON-13',
  { kills: ['request-zero:SET_CRON.zone', 'srv:cron-gap-runs-late', 'srv:cron-always-fixed-time'] },
  (t) => expectDueTimes(t, ZONE_EXAMPLES),
);

const intervals = define(
  'intervals',
  'An interval is due at its next multiple since 1970.',
  'CRON-6 CRON-12',
  { kills: ['srv:cron-interval-from-now'] },
  async (t) => {
    const cron = await Cron.begin(t);
    const clock = await serverClock(t, cron.client);
    await cron.set(LEAP_DAY);
    for (const every_ms of [366n * 24n * HOUR, 7n * HOUR, 1001n]) {
      const before = await clock();
      const response = await cron.set({ every_ms }, CRON_FLAGS.changed);
      expectFields(t, response, { every_ms, expression: '', zone: 'UTC' }, 'the cron');
      t.equal(response.next_due % every_ms, 0n, `next_due modulo ${every_ms}`);
      expectTime(t, response.next_due, before, (await clock()) + every_ms, 'next_due');
    }
  },
);

export const cronTimeCases = [expressions, zones, intervals];
