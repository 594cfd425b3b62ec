// The rules of a salvage, in the order in which they finish. Each state module must belong to exactly one of them.
import type { SalvageRule } from '../rule.ts';
import { COMPACTION_RULE } from './compaction.ts';
import { CRONS_RULE } from './crons.ts';
import { DEFINITIONS_RULE } from './definitions.ts';
import { DESCRIBED_READERS_RULE } from './described-readers.ts';
import { FORWARDS_RULE } from './forwards.ts';
import { KAFKA_PRODUCERS_RULE } from './kafka-producers.ts';
import { KEY_INDEX_RULE } from './key-index.ts';
import { MIRROR_RULE } from './mirror.ts';
import { ORIGINS_RULE } from './origins.ts';
import { GROUPS_RULE } from './groups.ts';
import { POSITIONS_RULE } from './positions.ts';
import { RECORDS_RULE } from './records.ts';
import { SCHEDULES_RULE } from './schedules.ts';
import { SKIPPED_RANGES_RULE } from './skipped-ranges.ts';
import { SOFT_POSITIONS_RULE } from './soft-positions.ts';
import { FENCE_RULE, IDEMPOTENCY_RULE, PRODUCERS_RULE, STREAM_RULE } from './writers.ts';

export const RULES: readonly SalvageRule[] = [
  // This rule comes first, because it sets the log's start.
  RECORDS_RULE,
  COMPACTION_RULE,
  KAFKA_PRODUCERS_RULE,
  PRODUCERS_RULE,
  IDEMPOTENCY_RULE,
  FENCE_RULE,
  STREAM_RULE,
  // This rule needs the drop-read setting, which the previous one restores.
  POSITIONS_RULE,
  SOFT_POSITIONS_RULE,
  ORIGINS_RULE,
  FORWARDS_RULE,
  SKIPPED_RANGES_RULE,
  MIRROR_RULE,
  DESCRIBED_READERS_RULE,
  SCHEDULES_RULE,
  CRONS_RULE,
  GROUPS_RULE,
  KEY_INDEX_RULE,
  DEFINITIONS_RULE,
];
