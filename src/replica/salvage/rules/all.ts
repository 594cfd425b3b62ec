// The rules of a salvage, in the order in which they finish. Each state module must belong to exactly one of them.
import type { SalvageRule } from '../rule.ts';
import { COMPACTION_RULE } from './compaction.ts';
import { DEFINITIONS_RULE } from './definitions.ts';
import { KAFKA_PRODUCERS_RULE } from './kafka-producers.ts';
import { KEY_INDEX_RULE } from './key-index.ts';
import { POSITIONS_RULE } from './positions.ts';
import { RECORDS_RULE } from './records.ts';
import { FENCE_RULE, IDEMPOTENCY_RULE, PRODUCERS_RULE, STREAM_RULE } from './writers.ts';

export const RULES: readonly SalvageRule[] = [
  // This rule comes first, because it sets the log's start.
  RECORDS_RULE,
  COMPACTION_RULE,
  KEY_INDEX_RULE,
  KAFKA_PRODUCERS_RULE,
  POSITIONS_RULE,
  PRODUCERS_RULE,
  IDEMPOTENCY_RULE,
  FENCE_RULE,
  STREAM_RULE,
  DEFINITIONS_RULE,
];
