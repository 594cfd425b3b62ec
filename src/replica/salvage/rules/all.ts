// The rules of a salvage, in the order in which they finish. Each state module must belong to exactly one of them.
import type { SalvageRule } from '../rule.ts';
import { DEFINITIONS_RULE } from './definitions.ts';
import { POSITIONS_RULE } from './positions.ts';
import { RECORDS_RULE } from './records.ts';
import { FENCE_RULE, IDEMPOTENCY_RULE, PRODUCERS_RULE, STREAM_RULE } from './writers.ts';

export const RULES: readonly SalvageRule[] = [
  // This rule comes first, because it sets the log's start.
  RECORDS_RULE,
  POSITIONS_RULE,
  PRODUCERS_RULE,
  IDEMPOTENCY_RULE,
  FENCE_RULE,
  STREAM_RULE,
  DEFINITIONS_RULE,
];
