// CREATE_GROUP at the log's leader. The dead-letter log is made first, so that what is wrong with it is told
// to whoever creates the group, and not found when the first record dies.
import { RoomFor } from '../replica/context.ts';
import { GroupChangeType } from '../replica/modules/group-changes.ts';
import { GROUPS } from '../replica/modules/groups.ts';
import { offsetOfTime } from '../replica/read.ts';
import type { LogReplica } from '../replica/replica.ts';
import { DeadLetterWriter } from '../serve/dead-letters.ts';
import { SERVER_IDENTITY } from '../serve/policy.ts';
import { ErrorCode, FieldError, optionsOf, ProtocolError } from '../wire/errors.ts';
import type { CreateGroupRequest, GroupSettings } from '../wire/groups.ts';
import { defaultDeadLog, GROUPS_MAX } from '../wire/groups.ts';
import { NONE } from '../wire/limits.ts';
import { Durability, From } from '../wire/ops.ts';
import { SERVER_ORIGIN_PREFIX } from '../wire/origin.ts';
import type { Logs } from '../wire/session/logs.ts';
import { refusalOf } from './leader.ts';
import type { GroupRequest } from './requests.ts';

type Request = GroupRequest<CreateGroupRequest>;

const SERIES_SIZE = 8;
const NO_BYTES = Buffer.alloc(0);

/** False if the group was there with these settings. */
export async function createGroup(
  request: Request,
  replica: LogReplica,
  settings: GroupSettings,
): Promise<boolean> {
  const { service, fields } = request;
  checkSyncs(replica);
  const early = obstacleOf(request, replica, settings);
  if (early !== null) return answerByState(request, replica, early);
  replica.pin();
  try {
    await prepareDeadLog(request, settings.deadLog);
    const value = fields.from === From.TIME ? await findTime(replica, fields.value) : fields.value;
    const refusal = refusalOf(replica, RoomFor.SMALL_STATE);
    if (refusal !== null) throw refusal;
    const late = obstacleOf(request, replica, settings);
    if (late !== null) return await answerByState(request, replica, late);
    const { logStart, nextOffset } = replica.overlay;
    const asked = fields.from === From.EARLIEST ? logStart : fields.from === From.NEXT ? nextOffset : value;
    const series = replica.context.randomBytes(SERIES_SIZE).toString('hex');
    const next = Math.max(logStart, asked);
    replica.modules.stage(GROUPS, {
      type: GroupChangeType.CREATE,
      name: fields.group,
      series,
      next,
      settings,
    });
    // Its leader watches it from now on, also if no request ever names it.
    request.groups.of(replica)?.get(fields.group);
    await replica.modules.committed(service.deadline());
    return true;
  } finally {
    replica.unpin();
  }
}

/** Throws the refusals that need no new kind of entry: the active version cannot be lowered again. */
export async function checkBeforeUpgrade(
  request: Request,
  replica: LogReplica,
  settings: GroupSettings,
): Promise<void> {
  const { service } = request;
  const { deadLog } = settings;
  checkSyncs(replica);
  const obstacle = obstacleOf(request, replica, settings);
  if (obstacle instanceof ProtocolError) await request.refuseByState(replica, obstacle);
  const existing = service.find(deadLog, null)?.log;
  try {
    // Below that version no log holds dead letters.
    await checkPermission(request, deadLog, async () => existing === undefined);
    if (existing !== undefined && existing.settings.durability !== Durability.FSYNC)
      throw invalid('log', 'it acknowledges before it syncs: use a log with the durability fsync');
  } catch (error) {
    throw aboutDeadLog(error, deadLog);
  }
  const refusal = refusalOf(replica, RoomFor.SMALL_STATE);
  if (refusal !== null) throw refusal;
}

function checkSyncs(replica: LogReplica): void {
  if (replica.descriptor.settings.durability !== Durability.FSYNC) {
    const why = `${replica.name} acknowledges before it syncs, so a crash could undo claims and settlements`;
    throw invalid('log', `${why}: use a log with the durability fsync`);
  }
}

/** What keeps the group from being created, in the leader's view; 'same' = it exists as it is asked for. */
function obstacleOf(
  { fields }: Request,
  replica: LogReplica,
  settings: GroupSettings,
): ProtocolError | 'same' | null {
  const table = replica.modules.view(GROUPS);
  const { log, group, from, value } = fields;
  const existing = table.get(group)?.settings;
  if (existing !== undefined) {
    const keys = Object.keys(settings) as (keyof GroupSettings)[];
    if (keys.every((key) => existing[key] === settings[key])) return 'same';
    const remedy = `"sidelog group show ${log} ${group}" shows them; use another name, or delete it first`;
    const message = `the log ${log} has a group ${group} with other settings: ${remedy}`;
    return new ProtocolError(ErrorCode.GROUP_EXISTS, { field: 'group', message });
  }
  if (table.size >= GROUPS_MAX) {
    const message = `the log ${log} has ${GROUPS_MAX} groups, which is the limit: delete one first`;
    return new FieldError('group', ErrorCode.INVALID_ARGUMENT, { message, limit: GROUPS_MAX });
  }
  const { logStart, nextOffset } = replica.overlay;
  if (from !== From.OFFSET || (value >= logStart && value <= nextOffset)) return null;
  const message = `a group of ${log} can start at offsets ${logStart} to ${nextOffset}, not at ${value}`;
  return new ProtocolError(ErrorCode.OFFSET_OUT_OF_RANGE, {
    message,
    range: { logStart, committedEnd: nextOffset },
  });
}

async function answerByState(
  request: Request,
  replica: LogReplica,
  obstacle: ProtocolError | 'same',
): Promise<false> {
  if (obstacle !== 'same') return request.refuseByState(replica, obstacle);
  await replica.modules.confirmed(request.service.deadline());
  return false;
}

async function findTime(replica: LogReplica, timeMs: number): Promise<number> {
  try {
    return await replica.log.ask(() => offsetOfTime(replica, timeMs));
  } catch (error) {
    const { code, options } = replica.readFailure(error);
    throw new ProtocolError(code, options);
  }
}

async function prepareDeadLog(request: Request, deadLog: string): Promise<void> {
  const { service, fields } = request;
  const logs = service.open(SERVER_IDENTITY);
  try {
    await checkPermission(request, deadLog, () => isFreeFor(logs, deadLog, fields.log));
    const source = { log: fields.log, kind: 'group', name: fields.group } as const;
    await new DeadLetterWriter(logs, deadLog, source, service.parts.context.maxBatchBytes).prepare();
  } catch (error) {
    throw aboutDeadLog(error, deadLog);
  } finally {
    logs.end();
  }
}

function aboutDeadLog(error: unknown, deadLog: string): unknown {
  if (!(error instanceof ProtocolError)) return error;
  const message = `the dead-letter log ${deadLog} cannot be used: ${error.message}`;
  return new ProtocolError(error.status, { ...optionsOf(error), field: 'dead_log', message });
}

/** Only the default name is free to every admin of the log, and only if no other use has taken it. */
async function checkPermission(
  { service, client, op, fields }: Request,
  deadLog: string,
  isFree: () => Promise<boolean>,
): Promise<void> {
  const { policy, judged } = service.parts;
  const { identity } = client.session;
  if (policy.allows(identity, 'manage', deadLog)) return;
  if (deadLog === defaultDeadLog(fields.log, fields.group) && (await isFree())) return;
  judged(identity, op, deadLog, false);
  throw new ProtocolError(ErrorCode.FORBIDDEN, {
    message: `"${identity.name}" lacks the permission admin on it`,
  });
}

/** It does not exist, or holds the dead letters of this log already. */
async function isFreeFor(logs: Logs, deadLog: string, log: string): Promise<boolean> {
  const origin = SERVER_ORIGIN_PREFIX + log;
  const question = { origin, expected: NONE, next: NONE, check: NO_BYTES, batch: NO_BYTES };
  try {
    return (await logs.appendOrigin({ log: deadLog }, question)).cursor !== NONE;
  } catch (error) {
    if (!(error instanceof ProtocolError) || error.retriable) throw error;
    return error.status === ErrorCode.LOG_NOT_FOUND;
  }
}

function invalid(field: string, message: string): FieldError {
  return new FieldError(field, ErrorCode.INVALID_ARGUMENT, { message });
}
