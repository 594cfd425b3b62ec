// The changeable settings of a group, one row each. Types, defaults, validation, command-line flags, HTTP
// fields and OpenAPI schemas derive from this table. The binary layouts in group-settings.ts do not, because
// released layouts must never change when a row is added.
import {
  ATTEMPTS_DEFAULT,
  ATTEMPTS_MAX,
  DELAY_MS_DEFAULT,
  DELAY_MS_MAX,
  LEASE_MS_DEFAULT,
  LEASE_MS_MAX,
  LEASE_MS_MIN,
  MAX_DELAY_MS_DEFAULT,
  OPEN_PER_GROUP_MAX,
} from './groups.ts';

export const RATE_LIMIT_MAX = 1_000_000;
export const RATE_PER_MS_MIN = 100;
export const RATE_PER_MS_MAX = 24 * 3_600_000;

interface Documented {
  /** The description in the OpenAPI document, without the default. */
  readonly description: string;
  /** The flag of `group create` and `group alter`. It is missing if the command has a special syntax. */
  readonly flag?: { readonly name: string; readonly help: string };
}

export interface NumericSetting extends Documented {
  /** A duration is in milliseconds. */
  readonly kind: 'count' | 'duration';
  readonly default: number;
  readonly min: number;
  readonly max: number;
  /** 0 is accepted although it is below `min`, and turns the setting off. */
  readonly allowsZero?: boolean;
  /** What the binary protocol's error messages call the setting. */
  readonly noun: string;
}

export type Setting =
  | NumericSetting
  | (Documented & { readonly kind: 'switch'; readonly default: boolean })
  | (Documented & { readonly kind: 'log'; readonly default: string });

/** `--help` lists the flags in this order. */
export const GROUP_SETTING_TABLE = {
  leaseMs: {
    kind: 'duration',
    default: LEASE_MS_DEFAULT,
    min: LEASE_MS_MIN,
    max: LEASE_MS_MAX,
    noun: 'a lease',
    description: 'How long a claim lasts unless it is extended (the visibility timeout).',
    flag: { name: 'lease', help: 'visibility timeout: how long a worker may hold a job without a heartbeat' },
  },
  maxAttempts: {
    kind: 'count',
    default: ATTEMPTS_DEFAULT,
    min: 1,
    max: ATTEMPTS_MAX,
    noun: 'the number of attempts',
    description: 'The number of attempts after which a record becomes a dead letter.',
    flag: { name: 'attempts', help: 'attempts before a job becomes a dead letter' },
  },
  delayMs: {
    kind: 'duration',
    default: DELAY_MS_DEFAULT,
    min: 0,
    max: DELAY_MS_MAX,
    noun: 'a delay',
    description: 'The delay before the second attempt. It doubles with each further attempt.',
    flag: { name: 'delay', help: 'retry backoff: the delay before the second attempt, which then doubles' },
  },
  maxDelayMs: {
    kind: 'duration',
    default: MAX_DELAY_MS_DEFAULT,
    min: 0,
    max: DELAY_MS_MAX,
    noun: 'a delay',
    description: 'The longest delay between attempts.',
    flag: { name: 'max-delay', help: 'maximum delay between attempts' },
  },
  timeoutMs: {
    kind: 'duration',
    default: 0,
    min: LEASE_MS_MIN,
    max: DELAY_MS_MAX,
    allowsZero: true,
    noun: 'a timeout',
    description: 'The time after a claim at which its lease can no longer be extended; 0 = no limit.',
    flag: { name: 'timeout', help: 'fail an attempt that takes longer' },
  },
  maxHeld: {
    kind: 'count',
    default: 0,
    min: 0,
    max: OPEN_PER_GROUP_MAX,
    noun: 'the concurrency limit',
    description: 'The number of records that all workers together may hold at once; 0 = no limit.',
    flag: { name: 'max-held', help: 'concurrency limit: jobs running at once, over all workers' },
  },
  maxHeldPerKey: {
    kind: 'count',
    default: 0,
    min: 0,
    max: OPEN_PER_GROUP_MAX,
    noun: 'the concurrency limit per key',
    description: 'The number of jobs with the same key that may run at once; 0 = no limit.',
    flag: { name: 'max-held-per-key', help: 'concurrency limit for the jobs of each key' },
  },
  fair: {
    kind: 'switch',
    default: false,
    description: 'Keys share the workers: the key with the fewest running jobs goes next.',
  },
  rateLimit: {
    kind: 'count',
    default: 0,
    min: 0,
    max: RATE_LIMIT_MAX,
    noun: 'a rate',
    description: 'The number of attempts that may begin within ratePerMs; 0 = no limit.',
  },
  ratePerMs: {
    kind: 'duration',
    default: 1_000,
    min: RATE_PER_MS_MIN,
    max: RATE_PER_MS_MAX,
    noun: 'the span of a rate',
    description: 'The period to which rateLimit applies.',
  },
  resultsMs: {
    kind: 'duration',
    default: 0,
    min: 1_000,
    max: 30 * 24 * 3_600_000,
    allowsZero: true,
    noun: 'the retention of results',
    description: 'How long the results of done jobs are kept, in the log LOG.GROUP.results; 0 = no results.',
    flag: { name: 'results', help: 'keep the results of done jobs for this long' },
  },
  paused: {
    kind: 'switch',
    default: false,
    description: 'The group delivers no records. Workers can still finish the records that they hold.',
  },
  isolation: {
    kind: 'switch',
    default: true,
    description: 'A record that may have crashed a worker runs alone on its next attempt.',
    flag: { name: 'isolation', help: 'run a job alone if it may be a poison message that crashes workers' },
  },
  deadLog: {
    kind: 'log',
    default: 'LOG.GROUP.dead',
    description: 'The log that receives the dead letters.',
    flag: { name: 'dead-log', help: 'the dead-letter queue' },
  },
  sharesDeadLog: {
    kind: 'switch',
    default: false,
    description: 'The dead-letter log may also hold the dead letters of other logs.',
    flag: { name: 'share-dead-log', help: 'allow other logs to use the same dead-letter log' },
  },
} as const satisfies Record<string, Setting>;

type Table = typeof GROUP_SETTING_TABLE;
type ValueOfKind = { count: number; duration: number; switch: boolean; log: string };

export type GroupSettingName = keyof Table;
export type GroupSettingValues = { readonly [Name in keyof Table]: ValueOfKind[Table[Name]['kind']] };
export type GroupSettingChanges = {
  -readonly [Name in keyof Table]?: GroupSettingValues[Name] | undefined;
};

export const GROUP_SETTING_ROWS = Object.entries(GROUP_SETTING_TABLE) as [GroupSettingName, Setting][];

/** Builds an object that has one property for each setting. */
export function mapGroupSettings<T>(convert: (setting: Setting) => T): Record<GroupSettingName, T> {
  const entries = GROUP_SETTING_ROWS.map(([name, setting]) => [name, convert(setting)]);
  return Object.fromEntries(entries) as Record<GroupSettingName, T>;
}
