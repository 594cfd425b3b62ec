// Shorthands for the ops about scheduled records, sent through the typed service.
import { statusOf } from '../../../src/wire/schedules/described-schedules.ts';
import * as ops from '../../../src/wire/operations/schedules.ts';
import {
  CANCEL_ALL,
  LIST_HAS_MORE,
  SCHEDULE_DUPLICATE,
  SCHEDULE_REPLACE,
  timeFieldsOf,
} from '../../../src/wire/schedules/schedules.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';

export function schedulesOf(logs: Logs) {
  const list = (ref, fields) =>
    logs.invoke(ops.LIST_SCHEDULED, { ...ref, ...ops.STATISTICS_ONLY, ...fields });
  const cancel = (ref, flags, ids) => logs.invoke(ops.CANCEL_SCHEDULED, { ...ref, flags, ids });
  const statsOf = ({ pending, nextDue, lateMs, blocked }) => ({ pending, nextDue, lateMs, blocked });
  return {
    async add(ref, { due, ...fields }) {
      const { flags, ...receipt } = await logs.invoke(ops.SCHEDULE, {
        ...ref,
        ...timeFieldsOf(due),
        ...fields,
      });
      return { ...receipt, isDuplicate: (flags & SCHEDULE_DUPLICATE) !== 0 };
    },
    replace(ref, { due, ...fields }) {
      const { flags, time } = timeFieldsOf(due);
      return logs.invoke(ops.SCHEDULE, { ...ref, flags: flags | SCHEDULE_REPLACE, time, ...fields });
    },
    status: async (ref, id) => statusOf(await logs.invoke(ops.DESCRIBE_SCHEDULED, { ...ref, id })),
    cancelByKey: async (ref, idempotencyKey) =>
      (await logs.invoke(ops.CANCEL_SCHEDULED_KEY, { ...ref, idempotencyKey })).outcomes[0],
    stats: async (ref) => statsOf(await list(ref, {})),
    async list(ref, maxRecords, after = { due: 0, id: 0 }) {
      const page = await list(ref, { maxRecords, afterDue: after.due, afterId: after.id });
      return { ...statsOf(page), records: page.records, hasMore: page.flags === LIST_HAS_MORE };
    },
    get: async (ref, id) => (await list(ref, { maxRecords: 1, id })).records[0] ?? null,
    cancel: async (ref, ids) => (await cancel(ref, 0, ids)).outcomes,
    cancelAll: async (ref) => (await cancel(ref, CANCEL_ALL, [])).count,
    run: async (ref, ids) => (await logs.invoke(ops.RUN_SCHEDULED, { ...ref, ids })).outcomes,
  };
}
