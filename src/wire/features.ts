// The feature bits of HELLO (docs/protocol.md §5.1). An op that belongs to a bit is unknown on a connection
// where that bit is not active. The table in ops.ts says which op belongs to which bit.

interface FeatureRow {
  /** Released bits never change, and are never reused. */
  readonly bit: number;
  /** The name in the specification. */
  readonly specName: string;
  /** The doc comment in `ServerFeatures`, and the text in the reference. */
  readonly description: string;
  /** Completes the error "node N runs a build without …". */
  readonly noun: string;
  /** True if the bit changes how a log's leader handles a request, so that a node must pass it on. */
  readonly isForwarded?: true;
}

export const FEATURE_TABLE = {
  originCursor: {
    bit: 0,
    specName: 'origin',
    description: "Appends with a sender's cursor, for forwards.",
    noun: 'origin cursors',
  },
  groups: { bit: 1, specName: 'groups', description: 'Consumer groups, claims and leases.', noun: 'groups' },
  jobs: {
    bit: 2,
    specName: 'jobs',
    description: 'Altering groups, snoozing, and handling single jobs.',
    noun: 'the management of groups and jobs',
  },
  schedules: {
    bit: 3,
    specName: 'schedules',
    description: 'Records that are appended later.',
    noun: 'scheduled records',
  },
  idempotencyKeys: {
    bit: 4,
    specName: 'idempotency',
    description: 'Appends with an idempotency key.',
    noun: 'idempotency keys',
  },
  keyIndex: {
    bit: 5,
    specName: 'keys',
    description: 'Reads by key and conditional appends.',
    noun: 'key indexes',
  },
  cron: { bit: 6, specName: 'cron', description: 'Recurring records.', noun: 'crons' },
  outcomes: {
    bit: 7,
    specName: 'outcomes',
    description: 'The outcomes and results of jobs.',
    noun: 'job outcomes and results',
  },
  scheduleIds: {
    bit: 8,
    specName: 'schedule-ids',
    description: 'The status of a scheduled record, and canceling or replacing it by key.',
    noun: 'the status of scheduled records, and canceling or replacing them by key',
  },
  budget: {
    bit: 9,
    specName: 'budget',
    description: 'The settings `budgetBytes` and `dropRead`, and `logs.settings`.',
    noun: "the ops for a log's budget and drop-read setting",
  },
  appendIdCheck: {
    bit: 10,
    specName: 'append-id-check',
    description:
      'The server refuses an `appendId` that is reused with other keys or another number of records.',
    noun: 'the check for reused append ids',
    isForwarded: true,
  },
  attempts: {
    bit: 11,
    specName: 'attempts',
    description: 'Attempt details of finished jobs.',
    noun: 'the attempt details of finished jobs',
    isForwarded: true,
  },
  followKey: {
    bit: 12,
    specName: 'follow-key',
    description: 'A read by key can wait for new records.',
    noun: 'support for following a key',
  },
  fair: {
    bit: 13,
    specName: 'fair',
    description: 'Groups have the settings `fair` and `maxHeldPerKey`, and report their lanes.',
    noun: 'fair groups and concurrency limits per key',
    isForwarded: true,
  },
  jobSearch: {
    bit: 14,
    specName: 'job-search',
    description: 'Jobs can be filtered, and retried, canceled or discarded in bulk.',
    noun: 'job filters and bulk actions',
  },
  compaction: {
    bit: 15,
    specName: 'compaction',
    description: 'Logs that keep the latest record of each key: the setting `compact`.',
    noun: 'compacted logs',
    isForwarded: true,
  },
  tableStart: {
    bit: 16,
    specName: 'table-start',
    description: 'A compacted log reports where a new reader may start, and its records without a key.',
    noun: 'the table start of compacted logs',
    isForwarded: true,
  },
  prevTerm: {
    bit: 17,
    specName: 'prev-term',
    description:
      'A log without fsync reports the term before a read, and checks it when a position is stored.',
    noun: 'the terms with which a reader detects a rollback',
    isForwarded: true,
  },
} as const satisfies Record<string, FeatureRow>;

export type FeatureName = keyof typeof FEATURE_TABLE;

export type FeatureFlags = { readonly [Name in keyof typeof FEATURE_TABLE]: boolean };

export const FEATURE_NAMES = Object.keys(FEATURE_TABLE) as readonly FeatureName[];

/** The mask of each feature's bit. */
export const FEATURE = Object.fromEntries(
  FEATURE_NAMES.map((name) => [name, 1 << FEATURE_TABLE[name].bit]),
) as Readonly<Record<FeatureName, number>>;

/** All feature bits that this build supports. */
export const FEATURES_KNOWN = FEATURE_NAMES.reduce((bits, name) => bits | FEATURE[name], 0);

export const FEATURES_FORWARDED: readonly number[] = FEATURE_NAMES.filter(
  (name) => 'isForwarded' in FEATURE_TABLE[name],
).map((name) => FEATURE[name]);

/**
 * The minor protocol version that introduced feature bits. They are ignored for clients of minor version 0.
 */
export const FEATURES_MINOR = 1;

/** The bits that become active for a HELLO. `&` keeps the low 32 bits of any safe integer. */
export function activeFeatures(minor: number, offered: number): number {
  return minor >= FEATURES_MINOR ? offered & FEATURES_KNOWN : 0;
}
