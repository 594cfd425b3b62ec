// What the engine needs to know about one forward. Addresses, certificates and secrets stay with its upstream
// (upstream.ts), so the engine has nothing secret that it could show.
import type { Partitioner } from '../../replica/modules/forwards/kafka-rounds.ts';
import type { SpoolSettings } from '../../wire/forwards/spooled.ts';

export interface ForwardSettings {
  /** Unique in a node, and valid as a log's name. Part of the origin and of the idempotency key. */
  readonly name: string;
  /** The log that is forwarded. Several forwards may share one. */
  readonly log: string;
  /** The target as status shows it: without user, password or query. */
  readonly target: string;
  /** The name of the log at a sidelog target. */
  readonly targetLog?: string | undefined;
  /** True for a `local://` target. Such a forward does not create its source. */
  readonly isLocal?: boolean | undefined;
  /** Where refused records and lost ranges are written. It belongs to this forward alone. */
  readonly deadLetterLog: string;
  /** The budget of the log, if the forward has to create it. */
  readonly budgetBytes: number;
  /** True if the settings name a budget. */
  readonly isBudgetGiven?: boolean | undefined;
  /** HTTP only: how many records one request may carry. 1 = no joining. */
  readonly joinRecords: number;
  /** HTTP only: the maximum total size of the values in a joined request. A larger record is sent alone. */
  readonly joinBytes: number;
  /** HTTP only: the maximum number of requests in flight. Above 1, order is not preserved. */
  readonly parallel: number;
  /** HTTP only: the statuses, from 400 to 599, that make a dead letter. All other failures are retried. */
  readonly deadStatuses?: readonly number[] | undefined;
  /** HTTP only: what happens to a refused record once REFUSALS_IN_A_ROW have been refused. */
  readonly onRefusals?: RefusalPolicy | undefined;
  /** HTTP only: the maximum number of requests per second, which may be fractional. 0 means no limit. */
  readonly rate?: number | undefined;
  /** What the spool stores in the log, and how it responds. */
  readonly spool?: SpoolSettings | undefined;
  /** Records are stamped with this node's name and their append time (wire/forwards/stamps.ts). */
  readonly stamps?: boolean | undefined;
  /** Present if the target is a topic of Kafka. */
  readonly kafka?: KafkaSettings | undefined;
}

export interface KafkaSettings {
  readonly partitioner: keyof typeof Partitioner;
  readonly isIdempotent: boolean;
  /** True if no timestamp is replaced, even if Kafka would then refuse the record or delete it at once. */
  readonly keepsTimes: boolean;
  readonly timeoutMs: number;
}

export const REFUSAL_POLICIES = ['dead-letter', 'hold'] as const;
type RefusalPolicy = (typeof REFUSAL_POLICIES)[number];

export const FORWARD_DEFAULTS = {
  budgetBytes: 2 ** 30,
  joinRecords: 1,
  joinBytes: 2 ** 20,
  parallel: 1,
  /** Only these statuses indicate a bad record. A wrong password or path must not destroy data. */
  deadStatuses: [400, 413, 422],
  onRefusals: 'dead-letter',
  rate: 0,
} as const;

export const FORWARD_PARALLEL_MAX = 64;

/** Returns the budget with which these forwards create their common log, or null if they do not create it. */
export function bufferBytesOf(forwards: readonly ForwardSettings[]): number | null {
  if (forwards.some(({ isLocal }) => isLocal)) return null;
  return Math.max(...forwards.map(({ budgetBytes }) => budgetBytes));
}

export { defaultDeadLetterLog } from '../../wire/dead-letter.ts';
