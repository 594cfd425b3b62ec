// The ops about scheduled records.
import { FEATURE } from '../features.ts';
import { listForAudit, logOperation, needs, type Permission, type Requester } from '../operation.ts';
import { Op } from '../ops.ts';
import * as wire from '../schedules/schedules.ts';

const NEEDS_DEBOUNCE = needs(wire.DEBOUNCE_VERSION, 'debouncing');

/** With `produce` alone, the handler changes only the sender's own records. */
function permissionOfChange(_fields: unknown, { mayChangeJobs }: Requester): Permission {
  return mayChangeJobs ? 'jobs' : 'produce';
}

/**
 * A request that replaces records is not retried after an unknown outcome. The retry would be refused if the
 * records of the first attempt were already being appended.
 */
export const SCHEDULE = logOperation({
  op: Op.SCHEDULE,
  request: wire.scheduleRequest,
  response: wire.scheduleResponse,
  permission: 'produce',
  version: ({ debounce }) => (debounce === undefined ? null : NEEDS_DEBOUNCE),
  retry: (fields) => (fields.idempotencyKey === undefined || wire.isReplace(fields) ? 'certain' : 'always'),
  feature: (fields) => (wire.isReplace(fields) ? FEATURE.scheduleIds : FEATURE.schedules),
  audit: null,
});

/** A producer may cancel only its own records. A repeat would wrongly report them as no longer pending. */
export const CANCEL_SCHEDULED = logOperation({
  op: Op.CANCEL_SCHEDULED,
  request: wire.cancelScheduledRequest,
  response: wire.scheduledOutcomesResponse,
  permission: (fields, requester) =>
    fields.flags === wire.CANCEL_ALL ? 'manage' : permissionOfChange(fields, requester),
  version: null,
  retry: 'certain',
  audit: ({ flags, ids }) => ({
    action: 'cancel',
    ids: flags === wire.CANCEL_ALL ? 'all' : listForAudit(ids),
  }),
});

export const CANCEL_SCHEDULED_KEY = logOperation({
  op: Op.CANCEL_SCHEDULED_KEY,
  request: wire.cancelScheduledKeyRequest,
  response: wire.scheduledOutcomesResponse,
  permission: permissionOfChange,
  version: null,
  retry: 'certain',
  audit: () => ({ action: 'cancel' }),
});

export const DESCRIBE_SCHEDULED = logOperation({
  op: Op.DESCRIBE_SCHEDULED,
  request: wire.describeScheduledRequest,
  response: wire.describeScheduledResponse,
  permission: 'describe',
  version: null,
  retry: 'always',
  audit: null,
});

export const RUN_SCHEDULED = logOperation({
  op: Op.RUN_SCHEDULED,
  request: wire.runScheduledRequest,
  response: wire.scheduledOutcomesResponse,
  permission: permissionOfChange,
  version: null,
  retry: 'certain',
  audit: ({ ids }) => ({ action: 'run', ids: listForAudit(ids) }),
});

/** The fields of a LIST_SCHEDULED that asks for the statistics and for no records. */
export const STATISTICS_ONLY = { afterDue: 0, afterId: 0, maxRecords: 0 } as const;

export const LIST_SCHEDULED = logOperation({
  op: Op.LIST_SCHEDULED,
  request: wire.listScheduledRequest,
  response: wire.listScheduledResponse,
  permission: ({ maxRecords }) => (maxRecords === 0 ? 'describe' : 'read'),
  version: null,
  retry: 'always',
  audit: null,
});
