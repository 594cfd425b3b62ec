// The name and meaning of every feature bit, for docs/reference.md. The program does not import this file.
import * as bits from '../src/wire/features.ts';

export interface FeatureExplanation {
  readonly mask: number;
  /** The name in the specification. */
  readonly name: string;
  readonly meaning: string;
}

export const FEATURES: readonly FeatureExplanation[] = [
  { mask: bits.FEATURE_ORIGIN, name: 'origin', meaning: "Appends with a sender's cursor, for forwards" },
  { mask: bits.FEATURE_GROUPS, name: 'groups', meaning: 'Consumer groups, claims and leases' },
  { mask: bits.FEATURE_JOBS, name: 'jobs', meaning: 'Inspecting jobs, and changing jobs and groups' },
  { mask: bits.FEATURE_SCHEDULES, name: 'schedules', meaning: 'Records that are appended later' },
  { mask: bits.FEATURE_IDEMPOTENCY, name: 'idempotency', meaning: 'Appends with an idempotency key' },
  { mask: bits.FEATURE_KEYS, name: 'keys', meaning: 'Reads by key and conditional appends' },
  { mask: bits.FEATURE_CRON, name: 'cron', meaning: 'Recurring records' },
  { mask: bits.FEATURE_OUTCOMES, name: 'outcomes', meaning: 'Outcomes and results of jobs' },
  {
    mask: bits.FEATURE_SCHEDULE_IDS,
    name: 'schedule-ids',
    meaning: 'Looking up and replacing scheduled records',
  },
  { mask: bits.FEATURE_BUDGET, name: 'budget', meaning: 'Disk budgets and drop-read' },
  { mask: bits.FEATURE_APPEND_ID_CHECK, name: 'append-id-check', meaning: 'Detection of reused append ids' },
  { mask: bits.FEATURE_ATTEMPTS, name: 'attempts', meaning: 'Attempt details of finished jobs' },
  { mask: bits.FEATURE_FOLLOW_KEY, name: 'follow-key', meaning: "Waiting for a key's next record" },
  { mask: bits.FEATURE_FAIR, name: 'fair', meaning: 'Fair groups and per-key limits' },
  { mask: bits.FEATURE_JOB_SEARCH, name: 'job-search', meaning: 'Finding and changing jobs by filter' },
];
