// The parts that the layouts of docs/protocol/jobs.md share. A type that ends in `?` is `opt`.

export const CHANGE_FIELDS = [
  ['lease_ms', 'u32?'],
  ['max_attempts', 'u16?'],
  ['delay_ms', 'u32?'],
  ['max_delay_ms', 'u32?'],
  ['dead_log', 'str?'],
  ['paused', 'u8?'],
  ['max_held', 'u32?'],
  ['rate_limit', 'u32?'],
  ['rate_per_ms', 'u32?'],
  ['timeout_ms', 'u32?'],
  ['isolation', 'u8?'],
  ['shares_dead_log', 'u8?'],
  ['labels', 'label-changes?'],
] as const;

export const LABEL_CHANGE_FIELDS = [
  ['key', 'str'],
  ['value', 'str?'],
] as const;

export const LABEL_FIELDS = [
  ['key', 'str'],
  ['value', 'str'],
] as const;

export const WORKER_FIELDS = [
  ['name', 'str'],
  ['identity', 'str'],
  ['held', 'u32'],
  ['waiting_claims', 'u32'],
  ['silent_ms', 'u32'],
] as const;

/** What INSPECT_GROUPS says of a group besides the fields of DESCRIBE_GROUPS. */
export const INSPECTED_FIELDS = [
  ['paused', 'u8'],
  ['max_held', 'u32'],
  ['rate_limit', 'u32'],
  ['rate_per_ms', 'u32'],
  ['timeout_ms', 'u32'],
  ['isolation', 'u8'],
  ['shares_dead_log', 'u8'],
  ['snoozed', 'u64'],
  ['canceled', 'u64'],
  ['discarded', 'u64'],
  ['dead_waiting', 'u64'],
  ['wait_ms', 'u64'],
  ['unattended_ms', 'u64'],
  ['worker_count', 'u32'],
  ['workers', 'workers'],
  ['labels', 'labels'],
] as const;

export const JOB_FIELDS = [
  ['offset', 'u64'],
  ['state', 'u8'],
  ['attempts', 'u16'],
  ['left_ms', 'u32'],
  ['blocks', 'u32'],
  ['worker', 'str'],
  ['time', 'u64'],
  ['letter_offset', 'u64n'],
  ['reason', 'str'],
  ['error', 'str'],
] as const;

export const COMPLETION_FIELDS = [
  ['token', 'token'],
  ['result_kind', 'u8'],
  ['result', 'bytes'],
] as const;

/** The elements of the two TLVs that docs/protocol/groups.md defines for fair groups. */
export const FAIRNESS_FIELDS = [
  ['fair', 'u8'],
  ['max_held_per_key', 'u32'],
  ['lane_count', 'u32'],
  ['read_ahead_pause', 'u8'],
] as const;

export const LANE_FIELDS = [
  ['flags', 'u8'],
  ['key', 'bytes'],
  ['waiting', 'u64'],
  ['running', 'u32'],
] as const;
