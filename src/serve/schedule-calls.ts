// The scheduled records of the typed service (wire/session/schedules.ts), as requests of the binary protocol.
import type { Codec } from '../wire/bytes.ts';
import { Op } from '../wire/ops.ts';
import * as wire from '../wire/schedules.ts';
import type { ScheduledOutcome } from '../wire/schedules.ts';
import type { Answer } from '../wire/session/exchange.ts';
import type { LogRef } from '../wire/session/logs.ts';
import type { Schedules } from '../wire/session/schedules.ts';

type Send = <T>(op: Op, codec: Codec<T>, request: NoInfer<T>) => Promise<Answer>;
type ListFields = Partial<wire.ListScheduledRequest>;

export function scheduleCalls(send: Send): Schedules {
  async function list({ log, logUid }: LogRef, fields: ListFields): Promise<wire.ListScheduledResponse> {
    const request = { log, logUid, afterDue: 0, afterId: 0, maxRecords: 0, ...fields };
    const { payload } = await send(Op.LIST_SCHEDULED, wire.listScheduledRequest, request);
    return wire.listScheduledResponse.read(payload);
  }

  async function cancel(
    { log, logUid }: LogRef,
    flags: number,
    ids: number[],
  ): Promise<wire.ScheduledOutcomes> {
    const { payload } = await send(Op.CANCEL_SCHEDULED, wire.cancelScheduledRequest, {
      log,
      logUid,
      flags,
      ids,
    });
    return wire.scheduledOutcomesResponse.read(payload);
  }

  return {
    async add({ log, logUid }, { batch, due, idempotencyKey, fingerprint }) {
      const request = { log, logUid, ...wire.timeFieldsOf(due), idempotencyKey, fingerprint, batch };
      const { payload } = await send(Op.SCHEDULE, wire.scheduleRequest, request);
      const { flags, ...scheduled } = wire.scheduleResponse.read(payload);
      return { ...scheduled, isDuplicate: flags === wire.SCHEDULE_DUPLICATE };
    },
    stats: async (ref) => statsOf(await list(ref, {})),
    async list(ref, maxRecords, after) {
      const page = await list(ref, { maxRecords, afterDue: after?.due ?? 0, afterId: after?.id ?? 0 });
      return { ...statsOf(page), records: page.records, hasMore: page.flags === wire.LIST_HAS_MORE };
    },
    get: async (ref, id) => (await list(ref, { maxRecords: 1, id })).records[0] ?? null,
    cancel: async (ref, ids) => (await cancel(ref, 0, ids)).outcomes as ScheduledOutcome[],
    cancelAll: async (ref) => (await cancel(ref, wire.CANCEL_ALL, [])).count,
    async run({ log, logUid }, ids) {
      const { payload } = await send(Op.RUN_SCHEDULED, wire.runScheduledRequest, { log, logUid, ids });
      return wire.scheduledOutcomesResponse.read(payload).outcomes as ScheduledOutcome[];
    },
  };
}

function statsOf({ pending, nextDue, lateMs, blocked }: wire.ScheduleStats): wire.ScheduleStats {
  return { pending, nextDue, lateMs, blocked };
}
