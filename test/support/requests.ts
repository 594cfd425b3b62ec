// A request of each op that concerns a log or a node, with the right that it needs.
import type { Codec } from '../../src/wire/bytes.ts';
import * as budget from '../../src/wire/budget.ts';
import * as cron from '../../src/wire/schedules/cron.ts';
import { alterGroupRequest, defineGroupRequest } from '../../src/wire/groups/group-settings.ts';
import * as groups from '../../src/wire/groups/groups.ts';
import { TOKEN_SIZE } from '../../src/wire/groups/tokens.ts';
import { EMPTY_RESULT } from '../../src/wire/groups/job-outcomes.ts';
import { completeRequest, jobStatusRequest } from '../../src/wire/groups/job-status.ts';
import { DESCRIBE_COMPACTION, ENABLE_COMPACTION } from '../../src/wire/operations/compaction.ts';
import * as search from '../../src/wire/groups/job-search/messages.ts';
import * as jobs from '../../src/wire/groups/jobs.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../src/wire/limits.ts';
import {
  alterLogRequest, createLogRequest, deleteLogRequest, describeClusterRequest, describeLogRequest, fenceRequest, fetchRequest, findOffsetRequest,
  getPositionRequest, initProducerRequest, listPositionsRequest, produceRequest, putPositionRequest, recoverLogRequest, removeNodeRequest,
  subscribeRequest, transferLeaderRequest, trimRequest, upgradeClusterRequest,
} from '../../src/wire/messages.ts';
import * as keys from '../../src/wire/keys.ts';
import { appendOnceRequest, setKeyWindowRequest } from '../../src/wire/idempotency.ts';
import { Op } from '../../src/wire/ops.ts';
import { appendOriginRequest } from '../../src/wire/forwards/origin.ts';
import * as schedules from '../../src/wire/schedules/schedules.ts';
import { SOFT_POSITION } from '../../src/wire/operations/soft-positions.ts';
import { SenderAction, sendersRequest } from '../../src/wire/forwards/senders.ts';
import { encode, records } from '../replica/support.ts';
import { NO_PLACE, READ_SCHEDULE } from '../../src/features/schedules/copy/operations.ts';
import { DESCRIBE_READERS } from '../../src/wire/operations/mirror-readers.ts';
import { MIRROR_ROLE } from '../../src/wire/operations/mirrors.ts';

export const ALL = ['read', 'produce', 'consume', 'admin'] as const;
export type Right = (typeof ALL)[number] | 'any' | 'cluster';

export interface Case {
  readonly needs: Right;
  /** Serves as well. */
  readonly or?: Right;
  /** Is needed in addition. */
  readonly and?: Right;
  payload(log: string): Buffer;
  /** Of a refusal. */
  readonly field?: string;
}

function ask<T>(needs: Right, codec: Codec<T>, rest: Omit<T, 'log'>, field = 'log'): Case {
  return { needs, payload: (log) => encode(codec, { log, ...rest } as T), field };
}

const read = { from: 1, flags: 0, value: 0, positionName: '' } as const;
const group = 'g';
const key = Buffer.from('k');
const token = Buffer.alloc(TOKEN_SIZE);
const groupDefaults = { flags: 0, leaseMs: 0, maxAttempts: 0, delayMs: 0, maxDelayMs: 0, deadLog: '' };
const once = { idempotencyKey: Buffer.from('k'), expectedOffset: NONE, fence: 0 };
const job = { group, offset: 0, letterOffset: NONE };
const filter = { group, states: search.ALL_STATES, key, error: 'e', cursor: Buffer.alloc(0) };
const cronRecord = records('a').subarray(BATCH_HEADER_SIZE);
const move = { origin: 'edge', expected: NONE, next: 1, check: Buffer.alloc(0) };
export const REQUESTS: Readonly<Partial<Record<keyof typeof Op, Case>>> = {
  DESCRIBE_CLUSTER: ask('any', describeClusterRequest, {}, 'op'),
  CREATE_LOG: ask('admin', createLogRequest, { durability: 1, replication: 0, intervalMs: 0, retainBytes: 0, retainMs: 0, segmentBytes: 0, compressions: 0 }),
  DESCRIBE_LOG: ask('any', describeLogRequest, {}),
  TRIM: ask('admin', trimRequest, { offset: 0 }),
  ALTER_LOG: ask('admin', alterLogRequest, { retainBytes: NONE, retainMs: NONE, replication: 0, compressions: 0 }),
  TRANSFER_LEADER: ask('admin', transferLeaderRequest, { node: '' }),
  REMOVE_NODE: ask('cluster', removeNodeRequest, { node: 'n9', flags: 0 }, 'node'),
  UPGRADE_CLUSTER: ask('cluster', upgradeClusterRequest, { version: 1 }, 'op'),
  PRODUCE: ask('produce', produceRequest, { flags: 0, timeoutMs: 0, expectedOffset: NONE, fence: 0, batch: records('a') }),
  INIT_PRODUCER: ask('produce', initProducerRequest, { name: 'p' }),
  FENCE: ask('produce', fenceRequest, { token: 0 }),
  FETCH: ask('read', fetchRequest, { ...read, minBytes: 0, maxBytes: 1024, maxWaitMs: 0 }),
  SUBSCRIBE: ask('read', subscribeRequest, { ...read, creditBytes: 1024 }),
  FIND_OFFSET: ask('read', findOffsetRequest, { time: 0 }),
  PUT_POSITION: ask('consume', putPositionRequest, { name: 'r', offset: 0, expected: NONE }),
  GET_POSITION: ask('read', getPositionRequest, { name: 'r' }),
  LIST_POSITIONS: ask('read', listPositionsRequest, {}),
  APPEND_ORIGIN: ask('produce', appendOriginRequest, { ...move, batch: records('a') }),
  APPEND_ONCE: ask('produce', appendOnceRequest, { ...once, batch: records('a') }),
  SET_KEY_WINDOW: ask('admin', setKeyWindowRequest, { windowMs: 60_000 }),
  SET_BUDGET: ask('admin', budget.setBudgetRequest, { budgetBytes: 0, dropRead: 0 }),
  DESCRIBE_BUDGET: ask('any', budget.describeBudgetRequest, {}),
  ENABLE_COMPACTION: ask('admin', ENABLE_COMPACTION.request, { retainMs: 0 }),
  DESCRIBE_COMPACTION: ask('any', DESCRIBE_COMPACTION.request, {}),
  SET_KEY_INDEX: ask('admin', keys.setKeyIndexRequest, { enabled: 0 }),
  DESCRIBE_KEY_INDEX: ask('any', keys.describeKeyIndexRequest, {}),
  FETCH_KEY: ask('read', keys.fetchKeyRequest, { key, flags: 0, from: NONE, maxRecords: 0, maxBytes: 0 }),
  APPEND_IF: {
    ...ask('produce', keys.appendIfRequest, { appendId: 0, fence: 0, conditions: [{ key, since: 0 }], batch: records('a') }),
    and: 'read',
  },
  CREATE_GROUP: ask('admin', groups.createGroupRequest, { group, ...groupDefaults, from: 1, value: 0 }),
  DESCRIBE_GROUPS: ask('any', groups.describeGroupsRequest, { group }),
  CLAIM: ask('consume', groups.claimRequest, { group, maxRecords: 0, maxBytes: 0, waitMs: 0, leaseMs: 0 }),
  EXTEND: ask('consume', groups.extendRequest, { group, tokens: [token] }),
  SETTLE: ask('consume', groups.settleRequest, {
    group,
    settlements: [{ token, action: groups.Settle.DONE, delayMs: NONE, error: '' }],
  }),
  RETRY_DEAD: ask('admin', groups.retryDeadRequest, { group, maxRecords: 0 }),
  DEFINE_GROUP: ask('admin', defineGroupRequest, { group, flags: 0, from: 1, value: 0, changes: {} }),
  ALTER_GROUP: ask('admin', alterGroupRequest, { group, changes: { maxAttempts: 3 } }),
  PURGE_GROUP: ask('admin', jobs.purgeGroupRequest, { group }),
  INSPECT_GROUPS: ask('any', groups.describeGroupsRequest, { group }),
  LIST_JOBS: ask('any', jobs.listJobsRequest, { group, state: jobs.JobState.WAITING, from: 0, limit: 0 }),
  FIND_JOBS: ask('read', search.findJobsRequest, { ...filter, order: 0, limit: 0 }),
  SUMMARIZE_JOBS: ask('read', search.summarizeJobsRequest, filter),
  CHANGE_JOBS: ask('admin', search.changeJobsRequest, { group, action: 3, selection: token }),
  DESCRIBE_JOB: ask('any', jobs.describeJobRequest, job),
  JOB_STATUS: ask('any', jobStatusRequest, { ...job, waitMs: 0 }),
  COMPLETE: ask('consume', completeRequest, { group, completions: [{ token, ...EMPTY_RESULT }] }),
  CHANGE_JOB: ask('admin', jobs.changeJobRequest, { ...job, action: jobs.JobAction.RUN }),
  DISCARD_DEAD: ask('admin', groups.retryDeadRequest, { group, maxRecords: 0 }),
  SENDERS: ask('read', sendersRequest, { action: SenderAction.LIST, origin: '' }),
  SCHEDULE: ask('produce', schedules.scheduleRequest, {
    flags: schedules.SCHEDULE_AFTER,
    time: 60_000,
    batch: records('a'),
  }),
  LIST_SCHEDULED: ask('read', schedules.listScheduledRequest, { afterDue: 0, afterId: 0, maxRecords: 1 }),
  CANCEL_SCHEDULED: ask('admin', schedules.cancelScheduledRequest, { flags: schedules.CANCEL_ALL, ids: [] }),
  RUN_SCHEDULED: { ...ask('produce', schedules.runScheduledRequest, { ids: [1] }), or: 'admin' },
  CANCEL_SCHEDULED_KEY: { ...ask('produce', schedules.cancelScheduledKeyRequest, { idempotencyKey: once.idempotencyKey }), or: 'admin' },
  DESCRIBE_SCHEDULED: ask('any', schedules.describeScheduledRequest, { id: 1 }),
  SET_CRON: {
    ...ask('admin', cron.setCronRequest, { name: 'c', expression: '@daily', everyMs: 0, zone: '', skipWhile: '', record: cronRecord }),
    and: 'produce',
  },
  RUN_CRON: { ...ask('admin', cron.namedCronRequest, { name: 'c' }), and: 'produce' },
  LIST_CRONS: ask('any', cron.listCronsRequest, { flags: 0, name: '', after: '' }),
  DELETE_CRON: ask('admin', cron.namedCronRequest, { name: 'c' }),
  DELETE_GROUP: ask('admin', groups.deleteGroupRequest, { group }),
  MIRROR_ROLE: ask('admin', MIRROR_ROLE.request, { promotes: 1 }),
  DESCRIBE_READERS: ask('read', DESCRIBE_READERS.request, {
    feed: 0, version: 0, limitsStamp: 0, scheduleStamp: 0, waitMs: 0, isLinearizable: false, withMirrorPositions: false,
  }),
  READ_SCHEDULE: ask('read', READ_SCHEDULE.request, { place: NO_PLACE, maxBytes: 1 }),
  SOFT_POSITION: ask('consume', SOFT_POSITION.request, { name: 'p', reader: 0, action: 0, offset: 0 }),
  UNFENCE: ask('admin', deleteLogRequest, {}),
  RECOVER_LOG: ask('admin', recoverLogRequest, {}),
  ABANDON_LOG: ask('admin', deleteLogRequest, {}),
  DELETE_LOG: ask('admin', deleteLogRequest, {}),
};
