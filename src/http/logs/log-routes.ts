// /v1/logs and /v1/logs/NAME: list, create, describe, alter and delete logs, in JSON.
import { ErrorCode, ignoreError, ProtocolError } from '../../wire/errors.ts';
import { NAME_SIZE_MAX, NONE } from '../../wire/limits.ts';
import { MIRROR_ROLE } from '../../wire/operations/mirrors.ts';
import { ADD_PARTITIONS, PartitionAction } from '../../wire/operations/topics.ts';
import { partitionName } from '../../wire/partitions.ts';
import { requireKeyIndexes } from '../../wire/session/keyed-logs.ts';
import type { LogRef, LogState } from '../../wire/session/logs.ts';
import { NO_NOTE } from '../../wire/streams/stream.ts';
import { answer, answerJson } from '../answer.ts';
import { NO_BODY } from '../body.ts';
import type { Call, Methods } from '../call.ts';
import { positionsWarning, requireCompaction } from '../compaction/settings.ts';
import { checkConditions, isConditional, isUnchanged } from '../conditions.ts';
import type { IsCurrent } from '../conditions.ts';
import { ensureLog, isBlank } from '../ensure-log.ts';
import { bodyOf, LOG_UID, queryOf, refuseBody, text, whole } from '../fields.ts';
import { HttpError } from '../http-error.ts';
import {
  CHANGE_FIELDS,
  CREATE_FIELDS,
  descriptionOf,
  differences,
  newPropertiesOf,
  newSettingsOf,
} from './log-settings.ts';
import type { Wanted, FullDescription } from './log-settings.ts';
import { KEY_WINDOW_MS_DEFAULT } from '../../wire/idempotency.ts';

const PAGE_LENGTH = 1000;
const NAME_PART = new RegExp(`^[A-Za-z0-9._-]{0,${NAME_SIZE_MAX}}$`);
const namePart = (description: string) => text(description, NAME_PART, 'the beginning of a name', String);

export const LIST_QUERY = {
  prefix: namePart('Only logs whose names begin with this.'),
  after: namePart('The `next` of the previous page.'),
  limit: whole(`Logs in the page; ${PAGE_LENGTH} by default.`, 1, PAGE_LENGTH),
};

export const LOG_QUERY = { logUid: LOG_UID };

export const LOGS: Methods = { GET: list, HEAD: list };

export const LOG: Methods = {
  GET: get,
  HEAD: get,
  PUT: create,
  async PATCH(call) {
    const { partitions, convert, recreatePartition, ...change } = await bodyOf(call, CHANGE_FIELDS);
    const target = await targetOf(call);
    const ofRecreation =
      recreatePartition === undefined ? undefined : await recreateOffline(call, target, recreatePartition);
    const ofCompaction = change.compact === true ? await positionsWarning(call.logs, target) : undefined;
    await call.logs.alter(target, change);
    // Growth cannot be undone, so it comes after the changes that may be refused.
    const ofGrowth =
      partitions === undefined ? undefined : await grow(call, target, partitions, convert === true);
    const warning = ofCompaction ?? ofGrowth ?? ofRecreation;
    answerJson(call.response, 200, { ...(await describe(call, target)), warning });
  },
  async DELETE(call) {
    await refuseBody(call);
    await call.logs.delete(await targetOf(call));
    answer(call.response, 204);
  },
};

/**
 * Lists only names, so that the cost of a page does not depend on how many logs are closed or on other nodes.
 */
function list(call: Call): void {
  const { prefix = '', after = '', limit = PAGE_LENGTH } = queryOf(call, LIST_QUERY);
  const found = call.logs.list(prefix, after, limit + 1);
  const logs = found.slice(0, limit).map((listed) => ({ ...listed, logUid: listed.logUid.toString('hex') }));
  answerJson(call.response, 200, { logs, next: found.length > limit ? logs.at(-1)!.log : null });
}

async function get(call: Call): Promise<void> {
  const description = await describe(call, { log: call.log, ...queryOf(call, LOG_QUERY) });
  if (isUnchanged(call.request.headers, NO_TAG)) return answer(call.response, 304);
  answerJson(call.response, 200, description);
}

async function describe({ logs }: Call, ref: LogRef): Promise<FullDescription> {
  const state = await logs.confirmedState(ref);
  const description = descriptionOf(await logs.describe(state), state, logs.topicRoleOf(ref.log));
  if (state.mirrorLoading === undefined) return description;
  const request = { log: ref.log, logUid: state.logUid, promotes: 0 } as const;
  const role = await logs.invoke(MIRROR_ROLE, request).catch(ignoreError(ProtocolError, null));
  return { ...description, mirror: { source: role?.source ?? null, loading: state.mirrorLoading } };
}

/** A description has no entity tag, so only `*` matches it. */
const NO_TAG: IsCurrent = () => false;

async function targetOf(call: Call): Promise<LogRef> {
  const ref = { log: call.log, ...queryOf(call, LOG_QUERY) };
  if (!isConditional(call.request.headers)) return ref;
  const state = await call.logs.confirmedState(ref);
  checkConditions(call.request.headers, NO_TAG);
  return state;
}

async function create(call: Call): Promise<void> {
  const { logs, log, request, response } = call;
  queryOf(call, {});
  const wanted = await bodyOf(call, CREATE_FIELDS);
  const settings = newSettingsOf(wanted);
  newPropertiesOf(wanted);
  if (wanted.keyIndex === true) await requireKeyIndexes(logs, log);
  if (wanted.compact === true) await requireCompaction(logs, log);
  const { partitions = 1 } = wanted;
  const check = (state: LogState | null): void => checkConditions(request.headers, state && NO_TAG);
  const { logUid, found } = await ensureLog(logs, log, settings, check, partitions);
  const ref = { log, logUid };
  if (found === null || (await isUnfinished(call, found, wanted))) await finish(call, ref, wanted);
  if (found === null && partitions > 1) await addPartitions(call, ref, PartitionAction.FINISH, partitions);
  const description = await describe(call, ref);
  if (found === null) return answerJson(response, 201, description, { Location: `/v1/logs/${log}` });
  const other = differences(wanted, description);
  if (other.length === 0) return answerJson(response, 200, description);
  const message = `the log exists, and differs in ${other.join(', ')}: GET shows its settings, PATCH changes some`;
  throw new HttpError(409, message, {}, { code: 'LOG_EXISTS', details: { logUid: description.logUid } });
}

/** Resolves with the warning about the new partitions, if there is one. */
async function addPartitions(
  { logs }: Call,
  ref: LogRef,
  action: PartitionAction,
  value: number,
): Promise<string | undefined> {
  return (await logs.invoke(ADD_PARTITIONS, { log: ref.log, logUid: ref.logUid, action, value })).warning;
}

/** A conversion disconnects the log's native clients, so the request must ask for it. */
async function grow(
  call: Call,
  ref: LogRef,
  count: number,
  mayConvert: boolean,
): Promise<string | undefined> {
  const { partitions, topic } = await describe(call, ref);
  if (count === (partitions ?? 1)) return undefined;
  if (partitions === undefined && topic === undefined && !mayConvert) {
    const effect = "all clients except Kafka's must then name a partition";
    const message = `${ref.log} is a plain log: add "convert": true to make it a topic permanently; ${effect}`;
    throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { message });
  }
  return addPartitions(call, ref, PartitionAction.GROW, count);
}

/** The op also runs for a partition that exists, because it then finishes an interrupted attempt. */
async function recreateOffline(call: Call, ref: LogRef, index: number): Promise<string | undefined> {
  const { offlinePartitions = [] } = await describe(call, ref);
  const warning = await addPartitions(call, ref, PartitionAction.RECREATE, index);
  if (offlinePartitions.includes(index)) return warning;
  const message = `the partition ${partitionName(ref.log, index)} is not offline, so it keeps its records`;
  throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { field: 'recreatePartition', message });
}

/** The settings that are stored as log entries, and so are applied after the log is created. */
const LATER: readonly string[] = ['contentType', 'ttlSeconds', 'expiresAtMs', 'budgetBytes', 'dropRead'];

/**
 * Whether an identical PUT created the log and is still running or has failed. In that case the log is empty
 * and lacks only the settings that are applied after creation.
 */
async function isUnfinished({ logs }: Call, found: LogState, wanted: Wanted): Promise<boolean> {
  // A head is always empty, although its topic may have records.
  if (!isBlank(found) || logs.topicRoleOf(found.log) !== null) return false;
  const described = descriptionOf(await logs.describe(found), found, null);
  const other = differences(wanted, described);
  const awaitsCompaction =
    wanted.compact === true && described.retainMs === 0 && described.compressions.join() === 'none';
  const hasRules = found.rules.budgetBytes > 0 || found.rules.dropRead;
  const isMissing = (name: string): boolean => {
    if (name === 'idempotencyWindowMs') return found.idempotencyWindowMs === KEY_WINDOW_MS_DEFAULT;
    if (name === 'keyIndex') return !found.keyIndex;
    if (name === 'compact' || name === 'retainMs') return awaitsCompaction;
    return LATER.includes(name) && !(hasRules && name in found.rules);
  };
  return other.length > 0 && other.every(isMissing);
}

/**
 * Applies the remaining settings. The content type is set last, so a log that has one is fully configured.
 */
async function finish({ logs }: Call, ref: LogRef, wanted: Wanted): Promise<void> {
  const { budgetBytes, dropRead, idempotencyWindowMs } = wanted;
  await logs.alter(ref, {
    budgetBytes,
    dropRead,
    idempotencyWindowMs,
    keyIndex: wanted.keyIndex || undefined,
    ...(wanted.compact === true && { compact: true, retainMs: wanted.retainMs }),
  });
  const made = newPropertiesOf(wanted);
  if (made !== null)
    await logs.append(ref, { batch: NO_BODY, note: { ...NO_NOTE, made }, expectedOffset: NONE });
}
