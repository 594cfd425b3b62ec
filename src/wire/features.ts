// The feature bits of HELLO (docs/protocol.md §5.1). An op that belongs to a bit is unknown on a connection
// where that bit is not active. The table in ops.ts says which op belongs to which bit.

export const FEATURE_ORIGIN = 1;
export const FEATURE_GROUPS = 2;
export const FEATURE_JOBS = 4;
export const FEATURE_SCHEDULES = 8;
export const FEATURE_IDEMPOTENCY = 16;
export const FEATURE_KEYS = 32;
export const FEATURE_OUTCOMES = 128;
export const FEATURE_CRON = 64;
export const FEATURE_SCHEDULE_IDS = 256;
export const FEATURE_BUDGET = 512;
export const FEATURE_APPEND_ID_CHECK = 1024;
export const FEATURE_ATTEMPTS = 2048;
export const FEATURE_FOLLOW_KEY = 4096;
export const FEATURE_FAIR = 8192;
export const FEATURE_JOB_SEARCH = 16384;

/** All feature bits that this build supports. */
export const FEATURES_KNOWN =
  FEATURE_ORIGIN |
  FEATURE_GROUPS |
  FEATURE_JOBS |
  FEATURE_SCHEDULES |
  FEATURE_IDEMPOTENCY |
  FEATURE_KEYS |
  FEATURE_OUTCOMES |
  FEATURE_CRON |
  FEATURE_SCHEDULE_IDS |
  FEATURE_BUDGET |
  FEATURE_APPEND_ID_CHECK |
  FEATURE_ATTEMPTS |
  FEATURE_FOLLOW_KEY |
  FEATURE_FAIR |
  FEATURE_JOB_SEARCH;

/** The bits that change how a log's leader handles a request, so that a node must pass them on with it. */
export const FEATURES_FORWARDED: readonly number[] = [
  FEATURE_APPEND_ID_CHECK,
  FEATURE_ATTEMPTS,
  FEATURE_FAIR,
];

/**
 * The minor protocol version that introduced feature bits. They are ignored for clients of minor version 0.
 */
export const FEATURES_MINOR = 1;

/** The bits that become active for a HELLO. `&` keeps the low 32 bits of any safe integer. */
export function activeFeatures(minor: number, offered: number): number {
  return minor >= FEATURES_MINOR ? offered & FEATURES_KNOWN : 0;
}
