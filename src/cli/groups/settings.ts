// The settings of a group as options of `group create` and `group alter`.
import type { GroupChanges, GroupOptions } from '../../client/client.ts';
import { exactDuration, parseDuration } from '../../text/units.ts';
import { tryOr } from '../../wire/errors.ts';
import {
  GROUP_SETTING_ROWS,
  RATE_LIMIT_MAX,
  RATE_PER_MS_MAX,
  RATE_PER_MS_MIN,
  type Setting,
} from '../../wire/groups/group-setting-table.ts';
import * as limits from '../../wire/groups/group-settings.ts';
import type { OptionSpecs, OptionValues } from '../command.ts';
import { CliError, Exit } from '../command.ts';
import { choiceOption, numberOption, parsedOption } from '../connection.ts';
import { checkName, parseWhere } from '../operands.ts';
import { durationWithin } from './arguments.ts';

const NO_LIMIT = /^(0|none|unlimited)$/;

const HINTS = { count: 'N', duration: 'TIME', switch: 'on|off', log: 'LOG' } as const;

/** One flag sets both `rateLimit` and `ratePerMs`. */
const RATE_OPTION: OptionSpecs[string] = {
  type: 'string',
  hint: 'N/TIME',
  help: 'rate limit for attempts, such as 10/s or 500/15m (default none)',
};

const FAIR_OPTIONS: OptionSpecs = {
  fair: { type: 'boolean', help: "share the workers among keys, so that one key's backlog delays no other" },
  'no-fair': { type: 'boolean', help: 'deliver jobs in log order (default)' },
};

function defaultText(setting: Setting): string {
  if (setting.kind === 'switch') return setting.default ? 'on' : 'off';
  if (setting.default === 0) return 'none';
  return setting.kind === 'duration' ? exactDuration(setting.default) : String(setting.default);
}

function settingOptions(): OptionSpecs {
  const options: Record<string, OptionSpecs[string]> = {};
  for (const [key, setting] of GROUP_SETTING_ROWS) {
    if (key === 'rateLimit') options.rate = RATE_OPTION;
    if (key === 'fair') Object.assign(options, FAIR_OPTIONS);
    if (setting.flag === undefined) continue;
    const help = `${setting.flag.help} (default ${defaultText(setting)})`;
    options[setting.flag.name] = { type: 'string', hint: HINTS[setting.kind], help };
  }
  return options;
}

export const CHANGE_OPTIONS: OptionSpecs = {
  ...settingOptions(),
  label: {
    type: 'string',
    multiple: true,
    hint: 'KEY=VALUE',
    help: 'a label of your choice; KEY- removes it',
  },
};

export const CREATE_OPTIONS: OptionSpecs = {
  'by-key': { type: 'boolean', help: 'run jobs with the same key one at a time, in order' },
  order: { type: 'string', hint: 'none|by-key', help: 'by-key is the same as --by-key' },
  ...CHANGE_OPTIONS,
  from: { type: 'string', hint: 'WHERE', help: 'an offset, earliest, next or time:ISO' },
  paused: { type: 'boolean', help: 'deliver no jobs until sidelog group resume' },
};

/** Parses the options that change a group. Omitted settings are undefined. Throws CliError (usage). */
export function changesOf(values: OptionValues): GroupChanges {
  const changes = GROUP_SETTING_ROWS.flatMap(([key, setting]) =>
    setting.flag === undefined ? [] : [[key, readFlag(values, setting.flag.name, setting)]],
  );
  return {
    ...Object.fromEntries(changes),
    ...parsedOption(values, 'rate', parseRate),
    fair: readFair(values),
    labels: labelsOf(values['label'] as string[] | undefined),
  };
}

function readFair(values: OptionValues): boolean | undefined {
  const isOn = values['fair'] === true;
  const isOff = values['no-fair'] === true;
  if (isOn && isOff) throw new CliError('--fair and --no-fair cannot be used together', Exit.usage);
  return isOn || isOff ? isOn : undefined;
}

function readFlag(values: OptionValues, name: string, setting: Setting): unknown {
  const given = values[name] as string | undefined;
  if (given === undefined) return undefined;
  if (setting.kind === 'switch') return parsedOption(values, name, parseSwitch);
  if (setting.kind === 'log') {
    checkName(`--${name}`, given);
    return given;
  }
  const { min, max, allowsZero } = setting;
  if ((min === 0 || allowsZero) && NO_LIMIT.test(given)) return 0;
  if (setting.kind === 'duration') return durationWithin(values, name, min, max);
  return numberOption(values, name, Math.max(1, min), max);
}

/** Throws CliError (usage). */
export function settingsOf(values: OptionValues): GroupOptions {
  return {
    ...changesOf(values),
    byKey: readOrder(values),
    paused: values['paused'] as true | undefined,
    from: parsedOption(values, 'from', parseStart),
  };
}

function readOrder(values: OptionValues): boolean {
  const hasFlag = values['by-key'] === true;
  const order = choiceOption(values, 'order', ['none', 'by-key'], hasFlag ? 'by-key' : 'none');
  if (hasFlag && order === 'none')
    throw new CliError('--by-key and --order none cannot be used together', Exit.usage);
  return order === 'by-key';
}

function parseStart(text: string): GroupOptions['from'] {
  if (/^(\d{1,15}|earliest|next|end|time:.*)$/.test(text)) return parseWhere(text) as GroupOptions['from'];
  throw new RangeError('an offset, earliest, next or time:ISO');
}

function parseSwitch(text: string): boolean {
  if (/^(on|yes|true)$/i.test(text)) return true;
  if (/^(off|no|false)$/i.test(text)) return false;
  throw new RangeError('on or off');
}

/** Accepts `10/s`, and the displayed form `10 attempts in 1s`. */
function parseRate(text: string): Pick<GroupChanges, 'rateLimit' | 'ratePerMs'> {
  if (NO_LIMIT.test(text)) return { rateLimit: 0 };
  const [, count, period] = /^(\d+(?:,\d{3})*)(?:\/|(?: attempts?)? (?:in|per) )(.+)$/.exec(text) ?? [];
  const rateLimit = Number(count?.replaceAll(',', ''));
  const ratePerMs = period === undefined ? 0 : parsePeriod(period);
  const isInRange = ratePerMs >= RATE_PER_MS_MIN && ratePerMs <= RATE_PER_MS_MAX;
  if (isInRange && rateLimit >= 1 && rateLimit <= RATE_LIMIT_MAX) return { rateLimit, ratePerMs };
  const span = `${exactDuration(RATE_PER_MS_MIN)} to ${exactDuration(RATE_PER_MS_MAX)}`;
  throw new RangeError(`none, or as in 10/s and 500/15m: 1 to ${RATE_LIMIT_MAX} attempts in ${span}`);
}

/**
 * Parses a period into milliseconds. A bare unit, as in `10/s`, means one of that unit. Returns NaN if the
 * text is not a duration.
 */
function parsePeriod(text: string): number {
  return tryOr(() => parseDuration(/^\d/.test(text) ? text : `1${text}`), Number.NaN);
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
