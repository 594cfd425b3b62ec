// The feature bits of HELLO (docs/protocol.md §5.1). An op that belongs to a bit is unknown on a connection
// where that bit is not active. The table in ops.ts says which op belongs to which bit.

export const FEATURE_ORIGIN = 1;
export const FEATURE_GROUPS = 2;
export const FEATURE_JOBS = 4;
export const FEATURE_SCHEDULES = 8;
export const FEATURE_IDEMPOTENCY = 16;

/** All that this build knows. */
export const FEATURES_KNOWN =
  FEATURE_ORIGIN | FEATURE_GROUPS | FEATURE_JOBS | FEATURE_SCHEDULES | FEATURE_IDEMPOTENCY;

/** The minor version that brought these bits. For a client of minor 0 they have no meaning. */
export const FEATURES_MINOR = 1;

/** The bits that become active for a HELLO. `&` keeps the low 32 bits of any safe integer. */
export function activeFeatures(minor: number, offered: number): number {
  return minor >= FEATURES_MINOR ? offered & FEATURES_KNOWN : 0;
}
