// Handles CREATE_GROUP and DEFINE_GROUP on the log's leader.
import { isDeepStrictEqual } from 'node:util';
import { RoomFor } from '../../replica/context.ts';
import { isCompacted, notWhileCompacted } from '../../replica/modules/compaction/compaction.ts';
import { Outcome, settle, uncreated } from '../../replica/modules/described-readers.ts';
import { type Fairness, GroupChangeType } from '../../replica/modules/groups/group-changes.ts';
import { type GroupRows, usesFairness } from '../../replica/modules/groups/group-rows.ts';
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import { refusalByGrowth } from '../../replica/modules/kafka/growth.ts';
import { offsetOfTime } from '../../replica/read.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { ErrorCode, FieldError, invalidField, ProtocolError } from '../../wire/errors.ts';
import type { DefineGroupRequest, GroupConfig } from '../../wire/groups/group-settings.ts';
import { CONTROL_NAMES, COPIED_LABEL, newConfig } from '../../wire/groups/group-settings.ts';
import type { GroupSettings } from '../../wire/groups/groups.ts';
import { GROUPS_MAX } from '../../wire/groups/groups.ts';
import { isDefaultDeadLog } from '../../wire/groups/log-names.ts';
import type { ResponseOf } from '../../wire/operation.ts';
import type { CREATE_GROUP } from '../../wire/operations/groups.ts';
import { ReaderKind } from '../../wire/operations/mirror-readers.ts';
import { Durability, From, Op } from '../../wire/ops.ts';
import { prepareDeadLog, prepareDefaultDeadLog } from './dead-letters/dead-log.ts';
import { refusalOf, refuseByState, stageChange } from './leader.ts';
import { originalSettings } from './original-settings.ts';
import type { GroupRequest } from './requests.ts';
import { prepareResultsLog } from './results/results-log.ts';

type Response = ResponseOf<typeof CREATE_GROUP>;
type Request = GroupRequest<{ log: string; group: string; wantsBacklog?: true | undefined }, Response>;

interface Creation {
  readonly request: Request;
  readonly asked: DefineGroupRequest;
  readonly config: GroupConfig;
  readonly replica: LogReplica;
}

const SERIES_SIZE = 8;

export function createGroup(request: Request, asked: DefineGroupRequest): void {
  const config = newConfig(asked);
  request.atLeader(null, async (replica) => {
    const creation = { request, asked, config, replica };
    checkSyncs(replica);
    const obstacle = obstacleOf(creation);
    if (obstacle !== null) return answerByState(creation, obstacle);
    return request.groups.inTurn(replica, () => create(creation));
  });
}

async function create(creation: Creation): Promise<Response> {
  const { request, asked, replica } = creation;
  const { service } = request;
  // Check again, because other requests may have run while this one was queued.
  checkRoom(replica);
  const early = obstacleOf(creation);
  if (early !== null) return answerByState(creation, early);
  const { resultsMs = 0, fair = false, maxHeldPerKey = 0 } = asked.changes;
  const config = await withDeadLog(creation);
  if (resultsMs > 0)
    await prepareResultsLog(request, replica, { resultsMs, deadLog: config.settings.deadLog });
  const value = asked.from === From.TIME ? await findTime(replica, asked.value) : asked.value;
  checkRoom(replica);
  const late = obstacleOf(creation);
  if (late !== null) return answerByState(creation, late);
  const { logStart, nextOffset } = replica.overlay;
  const named = asked.from === From.EARLIEST ? logStart : asked.from === From.NEXT ? nextOffset : value;
  const start = (asked.isDefaultStart && defaultStartOf(replica, asked.group)) ?? named;
  settleDescribed(request, replica);
  const series = replica.context.randomBytes(SERIES_SIZE).toString('hex');
  const copy = replica.modules.view(GROUPS).get(asked.group);
  if (copy !== undefined) {
    const leader = request.groups.of(replica);
    leader?.forget(leader.get(asked.group)!);
    // The deletion and the creation must share an entry, so that drop-read always waits for one of the groups.
    replica.modules.flushNow();
    stageChange(service, replica, { type: GroupChangeType.DELETE, groupId: copy.id });
  }
  const group = { name: asked.group, series, next: copy ? logStart : Math.max(logStart, start) };
  const change =
    request.op === Op.DEFINE_GROUP
      ? { type: GroupChangeType.DEFINE, ...group, config }
      : { type: GroupChangeType.CREATE, ...group, settings: config.settings };
  stageChange(service, replica, change);
  const groupId = replica.modules.view(GROUPS).get(asked.group)!.id;
  const fairness = { fair, maxHeldPerKey };
  if (usesFairness(fairness)) {
    stageChange(service, replica, { type: GroupChangeType.SET_FAIRNESS, groupId, fairness, isFirst: true });
  }
  if (resultsMs > 0) {
    stageChange(service, replica, { type: GroupChangeType.SET_RESULTS, groupId, resultsMs, isFirst: true });
  }
  // Start the group's dispatcher now, so that the leader monitors the group even if no request uses it.
  request.groups.of(replica)?.get(asked.group);
  await replica.modules.committed(service.deadline());
  const knowsBacklog = request.op === Op.DEFINE_GROUP || request.fields.wantsBacklog;
  const backlog = knowsBacklog && nextOffset > group.next ? nextOffset - group.next : undefined;
  return { created: 1, backlog };
}

/** A group continues where that of a promoted log's source was, or where a deleted group of its name stopped. */
function defaultStartOf(replica: LogReplica, group: string): number | undefined {
  const described = uncreated(replica, ReaderKind.GROUP, group);
  return described?.reader.offset ?? replica.modules.view(GROUPS).deleted.offsetOf(group);
}

/** The group must be created in the same turn. It then shares an entry with the end of its described row. */
function settleDescribed({ fields, isServer }: Request, replica: LogReplica): void {
  const described = uncreated(replica, ReaderKind.GROUP, fields.group);
  if (described === undefined) return;
  replica.modules.flushNow();
  settle(replica, described, isServer ? Outcome.CREATED : Outcome.KEPT);
}

/** Prepares the dead-letter log, and returns the configuration with that log's name. */
async function withDeadLog({ request, asked, config, replica }: Creation): Promise<GroupConfig> {
  if (asked.changes.deadLog) {
    await prepareDeadLog(request, replica, config);
    return config;
  }
  const deadLog = await prepareDefaultDeadLog(request, replica, config);
  return { ...config, settings: { ...config.settings, deadLog } };
}

function checkSyncs(replica: LogReplica): void {
  if (replica.descriptor.settings.durability !== Durability.FSYNC) {
    const why = `${replica.name} acknowledges before it syncs, so a crash could undo claims and settlements`;
    throw invalidField('log', `${why}: use a log with the durability fsync`);
  }
}

function checkRoom(replica: LogReplica): void {
  const refusal = refusalOf(replica, RoomFor.SMALL_STATE);
  if (refusal !== null) throw refusal;
}

/**
 * Returns the error that prevents creating the group, based on the leader's view, or null. Returns 'same' if
 * the group already exists with the requested configuration.
 */
function obstacleOf(creation: Creation): ProtocolError | 'same' | null {
  const { replica, asked } = creation;
  const table = replica.modules.view(GROUPS);
  const { log, group, from, value } = asked;
  const existing = table.get(group);
  if (existing !== undefined) {
    if (replacesCopy(creation, existing)) return null;
    const original = originalSettings(log, existing);
    const isSame =
      isAskedFor(creation, original.config, original.resultsMs, original.fairness) ||
      isAskedFor(creation, existing.firstConfig, existing.firstResultsMs, existing.firstFairness) ||
      isAskedFor(creation, existing.config, existing.resultsMs, existing.fairness);
    return isSame ? 'same' : otherSettings(creation, existing);
  }
  const refusal = refusalByGrowth(replica, log);
  if (refusal !== null) return refusal;
  if (isCompacted(replica))
    return notWhileCompacted(log, 'have groups, which would process copies as jobs: use a plain log');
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

/** A client's creation replaces the group that an added partition got from its topic, unless that has been used. */
function replacesCopy({ request, replica }: Creation, group: GroupRows): boolean {
  if (request.isServer || !(COPIED_LABEL in group.config.labels)) return false;
  const first = [group.firstConfig, group.firstResultsMs, group.firstFairness];
  const isAltered = !isDeepStrictEqual([group.config, group.resultsMs, group.fairness], first);
  const hasHistory = group.size > 0 || Object.values(group.totals).some((count) => count > 0);
  return !isAltered && !hasHistory && !request.groups.of(replica)?.get(group.name)?.dispatcher.waitingClaims;
}

/**
 * Whether an existing configuration matches the request. An operator's pause, labels and limits that the
 * request does not set are ignored, so that they cannot make an application fail at startup.
 */
function isAskedFor(
  { asked, config }: Creation,
  { settings, controls }: GroupConfig,
  resultsMs: number,
  { fair, maxHeldPerKey }: Fairness,
): boolean {
  const keys = Object.keys(settings) as (keyof GroupSettings)[];
  const keepsDefault = !asked.changes.deadLog && isDefaultDeadLog(settings.deadLog, asked.log, asked.group);
  const named = CONTROL_NAMES.filter((key) => key !== 'paused' && asked.changes[key] !== undefined);
  return (
    (asked.changes.resultsMs ?? resultsMs) === resultsMs &&
    (asked.changes.fair ?? fair) === fair &&
    (asked.changes.maxHeldPerKey ?? maxHeldPerKey) === maxHeldPerKey &&
    keys.every((key) => settings[key] === config.settings[key] || (key === 'deadLog' && keepsDefault)) &&
    named.every((key) => controls[key] === config.controls[key])
  );
}

function otherSettings({ asked: { log, group }, config }: Creation, existing: GroupRows): ProtocolError {
  const remedy =
    existing.settings.byKey === config.settings.byKey
      ? `"sidelog group alter ${log} ${group}" changes them`
      : 'order by key cannot change: delete the group, and create it again';
  const problem = `the log ${log} has a group ${group} with other settings`;
  const message = `${problem}: "sidelog group show ${log} ${group}" shows them; ${remedy}`;
  return new ProtocolError(ErrorCode.GROUP_EXISTS, { field: 'group', message });
}

async function answerByState(
  { request, replica }: Creation,
  obstacle: ProtocolError | 'same',
): Promise<Response> {
  if (obstacle !== 'same') return refuseByState(request.service, replica, obstacle);
  await replica.modules.confirmed(request.service.deadline());
  return { created: 0 };
}

async function findTime(replica: LogReplica, timeMs: number): Promise<number> {
  try {
    return await replica.log.ask(() => offsetOfTime(replica, timeMs));
  } catch (error) {
    const { code, options } = replica.readFailure(error);
    throw new ProtocolError(code, options);
  }
}
