// The statistics of groups and forwards, one row each. Types, OpenAPI schemas, Prometheus metrics and the
// fields of /status derive from these tables. This file imports nothing, so the dashboard can use its types.

export interface Statistic {
  /** The description in the OpenAPI document, and the help text of the metric. */
  readonly description: string;
  /**
   * The name of the metric without its prefix. A name that ends in `_total` is a counter, and one that ends
   * in `_seconds` is converted from milliseconds. A statistic with a metric also appears in /status.
   */
  readonly metric?: string;
}

export type StatisticTable = Readonly<Record<string, Statistic>>;

export const GROUP_STATISTICS = {
  lowestOffset: { description: 'Every record below this offset is done, dead or lost.' },
  nextOffset: { description: 'The first offset that the group has not read.' },
  backlog: { description: 'Records that are neither done, dead nor lost.', metric: 'backlog_records' },
  waiting: { description: 'Records that the group has read, and that wait for a worker or for their key.' },
  held: { description: 'Records that workers hold.' },
  delayed: { description: 'Records that wait for their next attempt.' },
  dying: { description: 'Records whose dead letters are being written.' },
  waitingClaims: { description: 'Claims that wait for a record.' },
  oldestAgeMs: { description: 'Age of the oldest record of the backlog.', metric: 'oldest_age_seconds' },
  attempts: { description: 'Times a record was handed to a worker.', metric: 'attempts_total' },
  redeliveries: { description: "Attempts after a record's first.", metric: 'redeliveries_total' },
  expiredLeases: { description: 'Leases that have expired.' },
  done: { description: 'Records done.', metric: 'done_records_total' },
  dead: { description: 'Records written to the dead-letter log.', metric: 'dead_records_total' },
  lost: { description: 'Records deleted or unreadable before they were done.', metric: 'lost_records_total' },
  retried: { description: 'Dead letters that were retried.' },
  snoozed: { description: 'Settlements with the action snooze.' },
  canceled: { description: 'Jobs that were canceled or purged.' },
  discarded: { description: 'Dead letters that were discarded.' },
  deadWaiting: {
    description: 'Dead letters that were neither retried nor discarded.',
    metric: 'waiting_dead_letters',
  },
  waitMs: { description: 'Age of the oldest record that has had no attempt.', metric: 'wait_seconds' },
  unattendedMs: {
    description: 'For how long jobs have waited with no worker.',
    metric: 'unattended_seconds',
  },
  workerCount: {
    description: 'Workers that run a job, wait for one, or have recently asked for one.',
    metric: 'workers',
  },
  laneCount: {
    description: 'Keys with unfinished jobs, in a group that is fair, ordered by key or limited per key.',
    metric: 'lanes',
  },
} as const satisfies StatisticTable;

export const FORWARD_STATISTICS = {
  position: { description: 'The next offset to send.' },
  end: { description: "The log's next offset." },
  behind: { description: 'Records that the upstream does not have yet.', metric: 'behind_records' },
  oldestAgeMs: {
    description: 'Age of the oldest unsent record; 0 without one.',
    metric: 'oldest_age_seconds',
  },
  sent: { description: 'Records delivered.', metric: 'sent_records_total' },
  dead: { description: 'Records written to the dead-letter log instead.', metric: 'dead_records_total' },
  lost: { description: 'Records deleted or unreadable before they were sent.', metric: 'lost_records_total' },
  discarded: { description: 'Records that an administrator has dropped.', metric: 'discarded_records_total' },
  failures: { description: 'Failed attempts since this leader took over.' },
  deadWaiting: {
    description: 'Dead letters that were neither resent nor discarded.',
    metric: 'waiting_dead_letters',
  },
  resending: { description: 'An upper bound on the dead letters that are queued to be sent again.' },
  resent: { description: 'Dead letters that the upstream has accepted.' },
  refusalsInARow: {
    description: 'Records refused since the last accepted one.',
    metric: 'refusals_in_a_row',
  },
  possiblyRepeated: {
    description: 'Records that Kafka may have stored twice; 0 for other targets.',
    metric: 'possibly_repeated_records_total',
  },
  retimed: {
    description: 'Records that were sent to Kafka with another timestamp; 0 for other targets.',
    metric: 'retimed_records_total',
  },
} as const satisfies StatisticTable;

export type Statistics<Table> = { readonly [Name in keyof Table]: number };
/** The statistics of a table that have a metric. */
export type Monitored<Table> = {
  readonly [Name in keyof Table as Table[Name] extends { metric: string } ? Name : never]: number;
};

export type GroupStatistics = Statistics<typeof GROUP_STATISTICS>;
export type ForwardStatistics = Statistics<typeof FORWARD_STATISTICS>;

/** Copies the statistics that have a metric. */
export function monitored<Table extends StatisticTable>(
  table: Table,
  values: Statistics<Table>,
): Monitored<Table> {
  const names = Object.keys(table).filter((name) => table[name]!.metric !== undefined);
  return Object.fromEntries(names.map((name) => [name, values[name]])) as Monitored<Table>;
}

/** One mirrored log in /status. docs/reference/mirrors.md explains the fields. */
export interface MirrorStatus {
  readonly log: string;
  readonly state: 'starting' | 'loading' | 'following' | 'retrying' | 'held' | 'standby' | 'promoted';
  readonly sourceOffset: number;
  readonly behind: number | null;
  readonly staleMs: number | null;
  readonly lost: number;
  readonly lostAgoMs: number | null;
  readonly lastError: string;
  readonly source: string;
  readonly extra: number;
  readonly passedOver: number | null;
  readonly deletedKeys: number;
  readonly replacedAgoMs: number | null;
  readonly warning: string;
}
