// The TLVs that an extension adds to the ops of other profiles. An op's own TLVs are in layouts.ts.
import { FEATURE_BITS, type Feature, layoutOf, type OpName } from './layouts.ts';

/** The feature is null if the TLV needs no feature bit. */
type AddedTlv = readonly [op: OpName, type: number, name: string, feature: Feature | null];

const LOG_UID = 2;
export const PARTITIONS = 3;

export const IN_REQUESTS: readonly AddedTlv[] = [
  ['FETCH_KEY', 3, 'max_wait_ms', 'follow-key'],
  ['PUT_POSITION', 3, 'prev_term', 'prev-term'],
  ['DESCRIBE_BUDGET', 3, 'with_replication', null],
  ['LIST_POSITIONS', 10, 'with_soft', null],
  ...(['FETCH', 'FETCH_KEY', 'FIND_OFFSET', 'DESCRIBE_LOG'] as const).map(
    (op): AddedTlv => [op, 4, 'current', null],
  ),
  ['CREATE_GROUP', 16, 'backlog', 'jobs'],
  ['CREATE_GROUP', 19, 'default_start', 'jobs'],
  ['DEFINE_GROUP', 19, 'default_start', 'jobs'],
  ['DELETE_GROUP', 16, 'wants_resume_offset', 'jobs'],
  ['CLAIM', 16, 'worker_name', 'jobs'],
  ['EXTEND', 16, 'worker_name', 'jobs'],
  ['EXTEND', 17, 'lease_ms', 'jobs'],
  ['SETTLE', 112, 'interrupted', 'attempts'],
  ...(['DEFINE_GROUP', 'ALTER_GROUP'] as const).flatMap((op): AddedTlv[] => [
    [op, 16, 'results_ms', 'outcomes'],
    [op, 17, 'fair', 'fair'],
    [op, 18, 'max_held_per_key', 'fair'],
  ]),
];

export const IN_RESPONSES: readonly AddedTlv[] = [
  ['DESCRIBE_LOG', PARTITIONS, 'partitions', null],
  ['FETCH', 3, 'prev_term', 'prev-term'],
  ['SUBSCRIBE', 3, 'prev_term', 'prev-term'],
  ['LIST_POSITIONS', 9, 'kafka_groups', null],
  ['LIST_POSITIONS', 10, 'soft_positions', null],
  ['CREATE_GROUP', 16, 'backlog', 'jobs'],
  ['DEFINE_GROUP', 16, 'backlog', 'jobs'],
  ['DELETE_GROUP', 16, 'resume_offset', 'jobs'],
  ['CLAIM', 16, 'timeout_ms', 'jobs'],
  ['CLAIM', 17, 'result_size_max', 'outcomes'],
  ['INSPECT_GROUPS', 16, 'results_ms', 'outcomes'],
  ['INSPECT_GROUPS', 17, 'fairness', 'fair'],
  ['INSPECT_GROUPS', 18, 'lanes', 'fair'],
  ['JOB_STATUS', 16, 'completion', 'attempts'],
  ['JOB_STATUS', 17, 'snooze_reason', 'attempts'],
  ['DESCRIBE_BUDGET', 1, 'compacted', 'compaction'],
  ['DESCRIBE_BUDGET', 2, 'mirror_loading', null],
  ['DESCRIBE_BUDGET', 3, 'requested_replication', null],
  ['FETCH_KEY', 3, 'first_is_copy', 'compaction'],
  ['DESCRIBE_COMPACTION', 1, 'table_start', 'table-start'],
  ['DESCRIBE_COMPACTION', 2, 'keyless_retained', 'table-start'],
];

/** Returns the TLV types that an OK response may have on a connection with these feature bits. */
export function responseTlvTypes(op: OpName, features: bigint): number[] {
  const added = IN_RESPONSES.filter(
    ([to, , , feature]) => to === op && (feature === null || (features & FEATURE_BITS[feature]) !== 0n),
  );
  return [...(layoutOf(op).answersUid ? [LOG_UID] : []), ...added.map(([, type]) => type)];
}

/** `type` must not include the critical bit. */
export function tlvName(op: OpName, type: number, isResponse: boolean): string | undefined {
  const added = (isResponse ? IN_RESPONSES : IN_REQUESTS).find((row) => row[0] === op && row[1] === type);
  if (added !== undefined) return added[2];
  if (isResponse) return type === LOG_UID ? 'log_uid' : undefined;
  return layoutOf(op).tlvs[type]?.[0];
}
