// The settings of a group as options of `group create` and `group alter`.
import type { GroupChanges, GroupOptions } from '../../client/client.ts';
import { exactDuration, parseDuration } from '../../text/units.ts';
import * as limits from '../../wire/group-settings.ts';
import { ATTEMPTS_MAX, DELAY_MS_MAX, LEASE_MS_MIN, OPEN_PER_GROUP_MAX } from '../../wire/groups.ts';
import type { OptionSpecs, OptionValues } from '../command.ts';
import { CliError, Exit } from '../command.ts';
import { numberOption, parsedOption } from '../connection.ts';
import { checkName, parseWhere } from '../operands.ts';
import { durationWithin, leaseOption } from './arguments.ts';

const ON_OFF = { type: 'string', hint: 'on|off' } as const;

export const CHANGE_OPTIONS: OptionSpecs = {
  lease: {
    type: 'string',
    hint: 'TIME',
    help: 'visibility timeout: how long a worker holds a record without extending (default 30s)',
  },
  attempts: { type: 'string', hint: 'N', help: 'after so many a record becomes a dead letter (default 10)' },
  delay: { type: 'string', hint: 'TIME', help: 'wait before the second attempt; it doubles (default 1s)' },
  'max-delay': { type: 'string', hint: 'TIME', help: 'longest wait between attempts (default 5m)' },
  timeout: { type: 'string', hint: 'TIME', help: 'an attempt that takes longer has failed (default none)' },
  'max-held': { type: 'string', hint: 'N', help: 'records in work at once, over all workers (default none)' },
  rate: {
    type: 'string',
    hint: 'N/TIME',
    help: 'attempts that may begin, as in 10/s or 500/15m (default none)',
  },
  isolation: { ...ON_OFF, help: 'run a record alone that may be what kills workers (default on)' },
  'dead-log': { type: 'string', hint: 'LOG', help: 'the dead-letter queue (default LOG.GROUP.dead)' },
  'share-dead-log': { ...ON_OFF, help: 'it may hold the letters of other logs too (default off)' },
  label: { type: 'string', multiple: true, hint: 'KEY=VALUE', help: 'a note of your own; KEY- removes it' },
};

export const CREATE_OPTIONS: OptionSpecs = {
  'by-key': { type: 'boolean', help: 'work records with the same key one at a time, in order' },
  ...CHANGE_OPTIONS,
  from: { type: 'string', hint: 'WHERE', help: 'an offset, earliest (default), next or time:ISO' },
  paused: { type: 'boolean', help: 'hand out nothing until: sidelog group resume' },
};

/** What is not given is undefined. Throws CliError (usage). */
export function changesOf(values: OptionValues): GroupChanges {
  const deadLog = values['dead-log'] as string | undefined;
  if (deadLog !== undefined) checkName('--dead-log', deadLog);
  const orNone = (name: string, read: () => number | undefined): number | undefined =>
    values[name] === 'none' || values[name] === '0' ? 0 : read();
  return {
    leaseMs: leaseOption(values),
    maxAttempts: numberOption(values, 'attempts', 1, ATTEMPTS_MAX),
    delayMs: orNone('delay', () => durationWithin(values, 'delay', 0, DELAY_MS_MAX)),
    maxDelayMs: orNone('max-delay', () => durationWithin(values, 'max-delay', 0, DELAY_MS_MAX)),
    timeoutMs: orNone('timeout', () =>
      durationWithin(values, 'timeout', LEASE_MS_MIN, limits.ATTEMPT_TIMEOUT_MS_MAX),
    ),
    maxHeld: orNone('max-held', () => numberOption(values, 'max-held', 1, OPEN_PER_GROUP_MAX)),
    ...parsedOption(values, 'rate', parseRate),
    isolation: parsedOption(values, 'isolation', parseSwitch),
    deadLog,
    sharesDeadLog: parsedOption(values, 'share-dead-log', parseSwitch),
    labels: labelsOf(values['label'] as string[] | undefined),
  };
}

/** Throws CliError (usage). */
export function settingsOf(values: OptionValues): GroupOptions {
  return {
    ...changesOf(values),
    byKey: values['by-key'] === true,
    paused: values['paused'] as true | undefined,
    from: parsedOption(values, 'from', parseStart),
  };
}

function parseStart(text: string): GroupOptions['from'] {
  if (/^(\d{1,15}|earliest|next|time:.*)$/.test(text)) return parseWhere(text) as GroupOptions['from'];
  throw new RangeError('an offset, earliest, next or time:ISO');
}

function parseSwitch(text: string): boolean {
  if (text !== 'on' && text !== 'off') throw new RangeError('on or off');
  return text === 'on';
}

function parseRate(text: string): Pick<GroupChanges, 'rateLimit' | 'ratePerMs'> {
  if (text === 'none' || text === '0') return { rateLimit: 0 };
  const { RATE_LIMIT_MAX, RATE_PER_MS_MIN, RATE_PER_MS_MAX } = limits;
  const [, count, length, unit] = /^(\d+)\/(\d{0,8})(ms|s|m|h|d)$/.exec(text) ?? [];
  const rateLimit = Number(count);
  const ratePerMs = unit === undefined ? 0 : parseDuration(`${length || 1}${unit}`);
  const isInRange = ratePerMs >= RATE_PER_MS_MIN && ratePerMs <= RATE_PER_MS_MAX;
  if (isInRange && rateLimit >= 1 && rateLimit <= RATE_LIMIT_MAX) return { rateLimit, ratePerMs };
  const span = `${exactDuration(RATE_PER_MS_MIN)} to ${exactDuration(RATE_PER_MS_MAX)}`;
  throw new RangeError(`none, or as in 10/s and 500/15m: 1 to ${RATE_LIMIT_MAX} attempts in ${span}`);
}

function labelsOf(given: readonly string[] | undefined): GroupChanges['labels'] {
  if (given === undefined) return undefined;
  if (
    given.length > limits.LABELS_MAX ||
    Buffer.byteLength(given.join('')) > limits.LABELS_SIZE_MAX + given.length
  ) {
    const rule = `at most ${limits.LABELS_MAX} labels, of ${limits.LABELS_SIZE_MAX} bytes together`;
    throw new CliError(`--label: a group has ${rule}`, Exit.usage);
  }
  const pairs = given.map((text): [string, string | null] => {
    const [, key, value] = /^([^=]+)(?:=(.*)|-)$/s.exec(text) ?? [];
    if (key !== undefined) return [key, value ?? null];
    throw new CliError(
      `--label: "${text}" is not accepted; expected KEY=VALUE, or KEY- to remove one`,
      Exit.usage,
    );
  });
  return Object.fromEntries(pairs);
}
