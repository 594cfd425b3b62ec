// The settings of a log as options of `log create`, `log alter` and `log buffer`. Each option also accepts the
// value that `log describe` displays.
import type { CompressionName, LogAlteration, LogSettings } from '../../client/client.ts';
import {
  exactSize,
  parseDuration,
  parseDurationOrMs,
  parseSize,
  parseSizeOrBytes,
} from '../../text/units.ts';
import { KEY_WINDOW_MS_MAX, KEY_WINDOW_MS_MIN } from '../../wire/idempotency.ts';
import { BUDGET_BYTES_MIN } from '../../wire/streams/stream.ts';
import { durationOption, sizeOption, warnAbout } from '../amounts.ts';
import { CliError, Exit, type OptionSpecs, type OptionValues } from '../command.ts';
import { parsedOption } from '../connection.ts';

export const BUFFER_OPTIONS: OptionSpecs = {
  budget: {
    type: 'string',
    hint: 'SIZE',
    help: 'refuse new records while the log is at least this large; 0 for no limit',
  },
  'drop-read': {
    type: 'boolean',
    help: 'delete records that all positions, groups and forwards have passed',
  },
  'keep-read': { type: 'boolean', help: 'keep them (default)' },
};

const ALTERABLE_OPTIONS: OptionSpecs = {
  'retain-bytes': { type: 'string', hint: 'SIZE', help: 'data to keep, for example 10GiB; 0 keeps all' },
  'retain-time': {
    type: 'string',
    hint: 'TIME',
    help: 'time to keep records, for example 7d; 0 keeps them forever',
  },
  ...BUFFER_OPTIONS,
  compressions: {
    type: 'string',
    hint: 'LIST',
    help: 'compressions producers may use, for example none,gzip',
  },
  replication: {
    type: 'string',
    hint: '1|3|5',
    help: 'number of replicas (default: 3 from three servers on, 5 from five)',
  },
  'idempotency-window': {
    type: 'string',
    hint: 'TIME',
    help: 'how long idempotency keys are remembered (default 10m)',
  },
  'key-index': {
    type: 'boolean',
    help: 'index the keys, for reads by key and conditional appends; excludes compression',
  },
  compact: {
    type: 'boolean',
    help: "keep each key's latest record beyond --retain-time; implies --key-index, and is permanent",
  },
};

export const ALTER_OPTIONS: OptionSpecs = {
  ...ALTERABLE_OPTIONS,
  'no-key-index': { type: 'boolean', help: 'delete the key index' },
  partitions: { type: 'string', hint: 'N', help: 'raise the number of partitions of a topic or a plain log' },
  'recreate-partition': {
    type: 'string',
    hint: 'N',
    help: 'replace this offline partition with an empty one',
  },
};

export const CREATE_OPTIONS: OptionSpecs = {
  partitions: {
    type: 'string',
    hint: 'N',
    help: 'create a topic whose records are in N logs, LOG.p0 and up (at most 256)',
  },
  durability: {
    type: 'string',
    hint: 'MODE',
    choices: ['fsync', 'interval', 'memory'],
    help: 'fsync (default), interval:TIME (for example interval:50ms) or memory',
  },
  'sync-interval': { type: 'string', hint: 'TIME', help: 'time between syncs, with --durability interval' },
  'segment-bytes': { type: 'string', hint: 'SIZE', help: 'size of a segment file, 1MiB to 1GiB' },
  'content-type': {
    type: 'string',
    hint: 'TYPE',
    help: 'create an HTTP stream of this type, such as application/json',
  },
  ttl: { type: 'string', hint: 'TIME', help: 'delete the stream after this long without a read or append' },
  'expires-at': { type: 'string', hint: 'TIME', help: 'delete the stream at this time' },
  ...ALTERABLE_OPTIONS,
};

type DurabilitySettings = Pick<LogSettings, 'durability' | 'intervalMs'>;

/** Throws CliError (usage). */
export function createSettings(values: OptionValues): LogSettings {
  return {
    ...alteration(values),
    segmentBytes: sizeOption(values, 'segment-bytes'),
    ...readDurability(values),
  };
}

/** Omitted settings are undefined. Throws CliError (usage). */
export function alteration(values: OptionValues): LogAlteration {
  return {
    keyIndex: readPair(values, 'key-index', 'no-key-index'),
    compact: values['compact'] === true || undefined,
    retainBytes: readLimit(values, 'retain-bytes', parseSize),
    retainMs: readLimit(values, 'retain-time', parseDuration),
    compressions: parsedOption(values, 'compressions', parseCompressions),
    replication: parsedOption(values, 'replication', parseReplication),
    idempotencyWindowMs: parsedOption(values, 'idempotency-window', parseKeyWindow),
    ...bufferChanges(values),
  };
}

/** Throws CliError (usage). */
export function bufferChanges(values: OptionValues): Pick<LogAlteration, 'budgetBytes' | 'dropRead'> {
  return {
    budgetBytes: readLimit(values, 'budget', parseBudget),
    dropRead: readPair(values, 'drop-read', 'keep-read'),
  };
}

/** Returns 0 for the words that mean "no limit". */
function readLimit(values: OptionValues, name: string, parse: (text: string) => number): number | undefined {
  return parsedOption(values, name, (text) =>
    /^(everything|forever|none|unlimited)$/i.test(text) ? 0 : parse(text),
  );
}

/** Reads two flags that turn one setting on and off. */
function readPair(values: OptionValues, on: string, off: string): boolean | undefined {
  const isOn = values[on] === true;
  const isOff = values[off] === true;
  if (isOn && isOff) throw new CliError(`give --${on} or --${off}, not both`, Exit.usage);
  return isOn || isOff ? isOn : undefined;
}

function readDurability(values: OptionValues): DurabilitySettings {
  // The other modes display the interval 0.
  const intervalMs = durationOption(values, 'sync-interval') ?? 0;
  if (intervalMs === 0) return parsedOption(values, 'durability', parseDurability) ?? {};
  if (values['durability'] === 'interval') return { durability: 'interval', intervalMs };
  throw new CliError('--sync-interval must be used with --durability interval', Exit.usage);
}

function parseDurability(text: string): DurabilitySettings {
  if (text === 'fsync' || text === 'memory') return { durability: text };
  if (text === 'interval')
    throw new RangeError('a time too: write interval:50ms, or add --sync-interval 50ms');
  if (!text.startsWith('interval:')) throw new RangeError('fsync, interval:TIME or memory');
  const intervalMs = parseDurationOrMs(text.slice('interval:'.length), warnAbout('durability'));
  return { durability: 'interval', intervalMs };
}

function parseBudget(text: string): number {
  const bytes = parseSizeOrBytes(text, warnAbout('budget'));
  if (bytes === 0 || bytes >= BUDGET_BYTES_MIN) return bytes;
  throw new RangeError(`0, or at least ${exactSize(BUDGET_BYTES_MIN)}`);
}

function parseKeyWindow(text: string): number {
  const ms = parseDuration(text);
  if (ms < KEY_WINDOW_MS_MIN || ms > KEY_WINDOW_MS_MAX) throw new RangeError('a time from 1s to 30d');
  return ms;
}

function parseReplication(text: string): 1 | 3 | 5 {
  const copies = Number(text);
  if (copies === 1 || copies === 3 || copies === 5) return copies;
  throw new RangeError('1, 3 or 5');
}

function parseCompressions(text: string): CompressionName[] {
  return text.split(/, ?/).map((name) => {
    if (name === 'none' || name === 'gzip' || name === 'zstd') return name;
    throw new RangeError('a list of none, gzip and zstd');
  });
}
