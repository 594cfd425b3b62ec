// Optional protocol features. The client offers their bits in HELLO, and the response says which features are
// active on that connection.
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import {
  FEATURE_APPEND_ID_CHECK,
  FEATURE_BUDGET,
  FEATURE_CRON,
  FEATURE_FAIR,
  FEATURE_FOLLOW_KEY,
  FEATURE_GROUPS,
  FEATURE_IDEMPOTENCY,
  FEATURE_JOB_SEARCH,
  FEATURE_JOBS,
  FEATURE_KEYS,
  FEATURE_ORIGIN,
  FEATURE_OUTCOMES,
  FEATURE_SCHEDULE_IDS,
  FEATURE_SCHEDULES,
} from '../wire/features.ts';
import type { ServerFeatures, ServerInfo } from './types.ts';

export type Feature = keyof ServerFeatures;

const NAMES: Readonly<Record<Feature, string>> = {
  originCursor: 'origin cursors',
  groups: 'groups',
  jobs: 'the management of groups and jobs',
  outcomes: 'job outcomes and results',
  schedules: 'scheduled records',
  scheduleIds: 'the status of scheduled records, and canceling or replacing them by key',
  idempotencyKeys: 'idempotency keys',
  keyIndex: 'key indexes',
  cron: 'crons',
  budget: "the ops for a log's budget and drop-read setting",
  appendIdCheck: 'the check for reused append ids',
  followKey: 'support for following a key',
  fair: 'fair groups and concurrency limits per key',
  jobSearch: 'job filters and bulk actions',
};

export function featuresOf(bits: number): ServerFeatures {
  return {
    originCursor: (bits & FEATURE_ORIGIN) !== 0,
    groups: (bits & FEATURE_GROUPS) !== 0,
    jobs: (bits & FEATURE_JOBS) !== 0,
    outcomes: (bits & FEATURE_OUTCOMES) !== 0,
    schedules: (bits & FEATURE_SCHEDULES) !== 0,
    scheduleIds: (bits & FEATURE_SCHEDULE_IDS) !== 0,
    idempotencyKeys: (bits & FEATURE_IDEMPOTENCY) !== 0,
    keyIndex: (bits & FEATURE_KEYS) !== 0,
    cron: (bits & FEATURE_CRON) !== 0,
    budget: (bits & FEATURE_BUDGET) !== 0,
    appendIdCheck: (bits & FEATURE_APPEND_ID_CHECK) !== 0,
    followKey: (bits & FEATURE_FOLLOW_KEY) !== 0,
    fair: (bits & FEATURE_FAIR) !== 0,
    jobSearch: (bits & FEATURE_JOB_SEARCH) !== 0,
  };
}

export function lacksFeature({ node, server }: ServerInfo, feature: Feature): ProtocolError {
  const advice = 'install the current release on all nodes, then run "sidelog cluster upgrade"';
  const message = `node ${node} (${server}) runs a build without ${NAMES[feature]}: ${advice}`;
  return new ProtocolError(ErrorCode.UNSUPPORTED_FEATURE, { message });
}
