// Handles requests for scheduled records (wire/schedules/schedules.ts). A request takes this path:
//
// any node → the target's leader → ASK_SCHEDULE_LOG → the leader of the schedule log
//
// The target's leader knows the permission, the fence and the series. The schedule log's leader has the
// records.
import { requireWritable } from '../../replica/admission.ts';
import { requireNoGrowth } from '../../replica/modules/kafka/growth.ts';
import { SCHEDULE } from '../../replica/modules/schedules/schedule.ts';
import { SCHEDULE_HISTORY } from '../../replica/modules/schedules/schedule-history.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { Client } from '../../serve/client.ts';
import { type HandlerSteps, handler, type LogRequest, type Reply } from '../../serve/request.ts';
import type { Handlers } from '../../serve/service.ts';
import { batchCount } from '../../wire/batch.ts';
import { Reader, Writer } from '../../wire/bytes.ts';
import { ErrorCode, FieldError, invalidField, ProtocolError } from '../../wire/errors.ts';
import { FEATURE } from '../../wire/features.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../wire/limits.ts';
import type { LogOperation, Requester } from '../../wire/operation.ts';
import * as ops from '../../wire/operations/schedules.ts';
import type { Op } from '../../wire/ops.ts';
import * as wire from '../../wire/schedules/schedules.ts';
import type { LogRef } from '../../wire/session/logs.ts';
import { keyWindowOf } from '../../replica/idempotency.ts';
import { COPY_SCHEDULE_LOG, READ_SCHEDULE } from './copy/operations.ts';
import { ASK_SCHEDULE_LOG, ENTER_SCHEDULED, ENTER_SCHEDULED_IDS } from './operations.ts';
import type { ScheduleService } from './service.ts';
import { admit, enter } from './target.ts';

/**
 * The maximum list requests in flight per connection, because each page uses memory before it can be sent.
 */
const PAGES_MAX = 8;

/** A client's request at the target's leader. */
interface Call<Fields> {
  readonly schedules: ScheduleService;
  readonly client: Client;
  readonly op: Op;
  readonly fields: Fields;
  readonly payload: Buffer;
  /** True if the request may change the records of other identities. */
  readonly isAdmin: boolean;
  readonly replica: LogReplica;
}

const pagesUnderWay = new WeakMap<Client, number>();

export function scheduleHandlers(schedules: ScheduleService): Handlers {
  return {
    ...clientHandler(schedules, ops.SCHEDULE, schedule, { validate: checkSchedule }),
    ...clientHandler(schedules, ops.CANCEL_SCHEDULED, change),
    ...clientHandler(schedules, ops.RUN_SCHEDULED, change),
    ...clientHandler(schedules, ops.CANCEL_SCHEDULED_KEY, cancelByKey),
    ...clientHandler(schedules, ops.DESCRIBE_SCHEDULED, describe),
    ...clientHandler(schedules, ops.LIST_SCHEDULED, list),
    ...handler(
      ASK_SCHEDULE_LOG,
      async ({ fields }, replica) => {
        const encode = await (await schedules.leaderOf(replica)).answer(fields);
        const w = new Writer();
        encode(w);
        return w.view();
      },
      { validate: requireServer },
    ),
    ...handler(READ_SCHEDULE, async ({ fields }, replica, deadlineMs) =>
      (await import('./copy/handlers.ts'))
        .readSchedule(schedules, replica, fields, deadlineMs)
        .catch((error: unknown) => {
          throw asOfTarget(error);
        }),
    ),
    ...handler(
      COPY_SCHEDULE_LOG,
      async ({ fields }, replica, deadlineMs) =>
        (await import('./copy/handlers.ts')).runStep(replica, fields.step, deadlineMs),
      { validate: requireServer },
    ),
    ...handler(
      ENTER_SCHEDULED,
      ({ fields }, replica) => enter(replica, fields, schedules.service.deadline()),
      { validate: requireServer },
    ),
    ...handler(
      ENTER_SCHEDULED_IDS,
      ({ fields }, replica) => enter(replica, fields, schedules.service.deadline()),
      { validate: requireServer },
    ),
  };
}

function checkSchedule({ fields, client }: LogRequest<wire.ScheduleRequest, wire.ScheduleResponse>): void {
  if (fields.debounce !== undefined) checkDebounce(fields, fields.debounce);
  if (!wire.isReplace(fields)) return;
  if (client.session.lacksFeature?.(FEATURE.scheduleIds)) throw new FieldError('flags');
  if (fields.idempotencyKey !== undefined) return;
  throw invalidField('flags', 'replacing a scheduled record needs its idempotency key');
}

function checkDebounce(
  { flags, time, batch }: wire.ScheduleRequest,
  { maxWaitMs }: wire.DebounceFields,
): void {
  if (flags !== wire.SCHEDULE_AFTER)
    throw invalidField('flags', 'a debounced record must have a delay, and neither a due time nor replace');
  if (batch.length >= BATCH_HEADER_SIZE && batchCount(batch, 0) !== 1)
    throw invalidField('debounce', `a debounced request must have one record, not ${batchCount(batch, 0)}`);
  if (maxWaitMs !== NONE && maxWaitMs < time)
    throw invalidField(
      'debounce',
      `the longest wait must be at least the delay of ${time} ms, not ${maxWaitMs} ms`,
    );
}

function requireServer({ isServer }: Requester): void {
  if (!isServer) throw new ProtocolError(ErrorCode.UNKNOWN_OP);
}

/** The payload counts against the node's memory limit until the schedule log has responded. */
function clientHandler<Fields extends LogRef, Response>(
  schedules: ScheduleService,
  operation: LogOperation<Fields, Response>,
  work: (call: Call<Fields>) => Promise<Reply<Response>>,
  steps: HandlerSteps<Fields, Response> = {},
): Handlers {
  const run = async (
    request: LogRequest<Fields, Response>,
    replica: LogReplica,
  ): Promise<Reply<Response>> => {
    const { service, client, op, fields, payload } = request;
    const isAdmin = request.permission === 'jobs' ? request.mayChangeJobs : request.isAdmin;
    const { memory } = service.parts.context;
    memory.add(payload.length);
    try {
      return await work({ schedules, client, op, fields, payload, isAdmin, replica });
    } finally {
      memory.remove(payload.length);
    }
  };
  return handler(operation, run, steps);
}

async function schedule(call: Call<wire.ScheduleRequest>): Promise<Reply<wire.ScheduleResponse>> {
  const refusal = admit(call.replica, call.fields);
  // Forward even a refused request: a retry must get its original response, whatever has happened to the log.
  const payload = await passOn(call, refusal === null);
  if (payload === null || wire.scheduleResponse.read(new Reader(payload)).count === 0) throw refusal;
  return payload;
}

async function change(call: Call<LogRef & { ids: number[] }>): Promise<Reply<wire.ScheduledOutcomes>> {
  const payload = await passOn(call, false);
  if (payload !== null) return payload;
  const outcomes = call.fields.ids.map(() => wire.ScheduledOutcome.NOT_PENDING);
  return { count: 0, outcomes };
}

async function cancelByKey(call: Call<LogRef>): Promise<Reply<wire.ScheduledOutcomes>> {
  return (await passOn(call, false)) ?? { count: 0, outcomes: [wire.ScheduledOutcome.NOT_PENDING] };
}

/**
 * Returns the state of a scheduled record. Checks the pending records before the history of appended ids. An
 * id joins that history before it stops being pending, so this order cannot miss it.
 */
async function describe(call: Call<wire.DescribeScheduledRequest>): Promise<wire.DescribeScheduledResponse> {
  const { schedules, fields, replica } = call;
  const payload = await passOn(call, false);
  requireWritable(replica);
  const offset = replica.modules.view(SCHEDULE_HISTORY).find(fields.id);
  await replica.modules.confirmed(schedules.service.deadline()).catch(withoutEffect);
  if (offset !== null) return { state: wire.ScheduledState.APPENDED, offset };
  if (payload === null) return { state: wire.ScheduledState.UNKNOWN, offset: NONE };
  return wire.describeScheduledResponse.read(new Reader(payload));
}

async function list(call: Call<wire.ListScheduledRequest>): Promise<Reply<wire.ListScheduledResponse>> {
  const { client, fields, replica } = call;
  const pages = Number(fields.maxRecords > 0);
  const count = (more: number): number => {
    pagesUnderWay.set(client, (pagesUnderWay.get(client) ?? 0) + more);
    return pagesUnderWay.get(client)!;
  };
  try {
    if (count(pages) > PAGES_MAX && pages > 0)
      throw new ProtocolError(ErrorCode.TOO_MANY_INFLIGHT, { limit: PAGES_MAX });
    const payload = await passOn(call, false);
    if (payload !== null) return payload;
  } finally {
    count(-pages);
  }
  return {
    flags: 0,
    pending: 0,
    nextDue: NONE,
    lateMs: 0,
    blocked: '',
    records: [],
    logUid: replica.uid,
  };
}

/**
 * Forwards a request to the schedule log and returns the response. Returns null if there is no schedule log
 * and `mayStore` is false, or if that log is a mirror's copy.
 */
async function passOn(call: Call<LogRef>, mayStore: boolean): Promise<Buffer | null> {
  const { schedules, client, op, payload, isAdmin, replica } = call;
  requireWritable(replica);
  const { series } = replica.modules.view(SCHEDULE);
  const { budgetBytes } = replica.overlay.stream.rules;
  const keyWindowMs = keyWindowOf(replica);
  const isMirror = replica.overlay.isMirror || undefined;
  // A deposed leader may not know of a fence or a deletion. This also waits for a new series to be committed.
  await replica.modules.confirmed(schedules.service.deadline()).catch(withoutEffect);
  const log = series === '' ? null : await schedules.logs.find(replica, series, mayStore);
  if (log === null) return null;
  if (mayStore && replica.condition.writes === 0) requireNoGrowth(replica, call.fields.log);
  const by = client.session.identity.name;
  const ask = { log, op, targetUid: replica.uid, by, isAdmin, mayStore, budgetBytes, keyWindowMs, payload };
  try {
    const response = await schedules.ask(ASK_SCHEDULE_LOG, { ...ask, isMirror });
    return response.length === 0 ? null : response;
  } catch (error) {
    throw asOfTarget(error);
  }
}

function withoutEffect(error: unknown): never {
  throw error instanceof ProtocolError && error.outcomeUnknown
    ? new ProtocolError(ErrorCode.NO_LEADER)
    : error;
}

/**
 * Translates errors about the schedule log, so that the client does not take them for errors about its own
 * log.
 */
function asOfTarget(error: unknown): unknown {
  const codes: number[] = [ErrorCode.LOG_NOT_FOUND, ErrorCode.NOT_LEADER, ErrorCode.SHUTTING_DOWN];
  if (!(error instanceof ProtocolError) || !codes.includes(error.status)) return error;
  return new ProtocolError(ErrorCode.NO_LEADER, {
    message: 'the scheduled records of this log have no leader now',
  });
}
