// Prepares the dead-letter log when a group is created or altered. The log is created immediately, so that
// any problem is reported to the person who can fix it instead of appearing when the first record is
// dead-lettered.
//
// Invariant: the `admin` permission on one log can create only a bounded share of the node's logs.
import { GROUPS } from '../../../replica/modules/groups/groups.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { DeadLetterWriter } from '../../dead-letters/writer.ts';
import { SHARING_CHECK } from '../../../wire/dead-letter.ts';
import { ErrorCode, hasCode, optionsOf, ProtocolError } from '../../../wire/errors.ts';
import type { GroupConfig } from '../../../wire/groups/group-settings.ts';
import { GROUPS_MAX } from '../../../wire/groups/groups.ts';
import { alternateLogName, defaultDeadLog, isDefaultDeadLog } from '../../../wire/groups/log-names.ts';
import { NAME_SIZE_MAX, NONE } from '../../../wire/limits.ts';
import { SERVER_ORIGIN_PREFIX } from '../../../wire/forwards/origin.ts';
import type { Logs } from '../../../wire/session/logs.ts';
import type { GroupRequest } from '../requests.ts';

type Request = GroupRequest<{ log: string; group: string }>;

/** The fraction of --max-logs that the admins of one log may create as dead-letter logs, and as results logs. */
const LOGS_SHARE = 1 / 10;
const NO_BYTES = Buffer.alloc(0);

/**
 * Like `prepareDeadLog`, for a request that names no dead-letter log. Resolves with the name that it has chosen.
 */
export function prepareDefaultDeadLog(
  request: Request,
  replica: LogReplica,
  config: GroupConfig,
): Promise<string> {
  const { log, group } = request.fields;
  return prepareFreeName(request, defaultDeadLog(log, group), (deadLog) =>
    prepareDeadLog(request, replica, { ...config, settings: { ...config.settings, deadLog } }),
  );
}

/**
 * Calls `prepare` with the usual name of a group's log, or with the alternate name if the usual one belongs to another
 * log. Resolves with the name.
 */
export async function prepareFreeName(
  { service, fields }: Request,
  usual: string,
  prepare: (name: string) => Promise<void>,
): Promise<string> {
  const alternate = alternateLogName(usual, fields.group);
  const mustAvoid = async (): Promise<boolean> =>
    alternate.length <= NAME_SIZE_MAX &&
    service.find(usual, null) !== null &&
    (await service.asServer((logs) => useOf(logs, usual, fields.log))) === 'foreign';
  if (!(await mustAvoid())) {
    try {
      await prepare(usual);
      return usual;
    } catch (error) {
      // A concurrent request for another log may have taken the name.
      if (!(error instanceof ProtocolError) || error.retriable || !(await mustAvoid())) throw error;
    }
  }
  await prepare(alternate);
  return alternate;
}

/**
 * Checks the permission and creates the log. Calls for one log must be serialized: see `GroupService.inTurn`.
 */
export function prepareDeadLog(request: Request, replica: LogReplica, config: GroupConfig): Promise<void> {
  const { service, fields } = request;
  const { deadLog } = config.settings;
  return withLogs(request, deadLog, async (logs) => {
    const isPermitted = await checkPermission(request, logs, deadLog);
    if (!isPermitted && service.find(deadLog, null) === null) {
      const inUse = [...replica.modules.view(GROUPS).groups()].map(({ settings }) => settings.deadLog);
      await makeRoom(request, logs, '.dead', new Set(inUse));
    }
    const { sharesDeadLog: isShared } = config.controls;
    const source = { log: fields.log, kind: 'group', name: fields.group, isShared } as const;
    await new DeadLetterWriter(logs, deadLog, source, service.parts.context.maxBatchBytes).prepare();
  });
}

async function withLogs(
  request: Request,
  deadLog: string,
  work: (logs: Logs) => Promise<void>,
): Promise<void> {
  try {
    await request.service.asServer(work);
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    const message = `the dead-letter log ${deadLog} cannot be used: ${error.message}`;
    throw new ProtocolError(error.status, { ...optionsOf(error), field: 'dead_log', message });
  }
}

/**
 * Returns true if the client is an admin of the dead-letter log. Any other client may use only a default
 * name, and only if that name is not used for something else. Throws FORBIDDEN otherwise.
 */
async function checkPermission(request: Request, logs: Logs, deadLog: string): Promise<boolean> {
  const { service, client, fields } = request;
  if (service.parts.policy.allows(client.session.identity, 'manage', deadLog)) return true;
  if (isDefaultDeadLog(deadLog, fields.log, fields.group)) {
    const use = await useOf(logs, deadLog, fields.log);
    if (use === 'none' || use === 'own') return false;
  }
  throw forbidden(request, deadLog, '');
}

/**
 * Reports how `deadLog` is used. It is 'own' if it holds the dead letters or results of `log`, 'foreign' if it holds
 * only those of other logs, and 'other' if it is an ordinary log.
 */
export async function useOf(
  logs: Logs,
  deadLog: string,
  log: string,
): Promise<'none' | 'own' | 'foreign' | 'other'> {
  const question = { origin: SERVER_ORIGIN_PREFIX + log, expected: NONE, next: NONE, batch: NO_BYTES };
  const ask = (check: Buffer) => logs.appendOrigin({ log: deadLog }, { ...question, check });
  try {
    try {
      return (await ask(NO_BYTES)).cursor === NONE ? 'other' : 'own';
    } catch (error) {
      if (!hasCode(error, ErrorCode.INVALID_ARGUMENT)) throw error;
    }
    // Of the logs that refuse the first question, only one that is bound to other sources accepts this one.
    await ask(SHARING_CHECK);
    return 'foreign';
  } catch (error) {
    if (!(error instanceof ProtocolError) || error.retriable) throw error;
    return error.status === ErrorCode.LOG_NOT_FOUND ? 'none' : 'other';
  }
}

/** If the log has used up its share, deletes an empty log left by a deleted group, or throws. */
export async function makeRoom(
  request: Request,
  logs: Logs,
  suffix: string,
  inUse: ReadonlySet<string>,
): Promise<void> {
  const { log, group } = request.fields;
  const { directory, context } = request.service.parts;
  const share = Math.max(1, Math.min(GROUPS_MAX, Math.floor(context.logsMax * LOGS_SHARE)));
  const names = directory.list(`${log}.`).map((place) => place.log.name);
  const taken = names.filter((name) =>
    name
      .slice(log.length + 1)
      .replace(/-\d+$/, '')
      .endsWith(suffix),
  );
  let count = taken.length;
  if (count < share) return;
  const unused: string[] = [];
  for (const name of taken.filter((one) => !inUse.has(one))) {
    const use = await useOf(logs, name, log);
    if (use === 'own') unused.push(name);
    // The groups of another log can have names with this prefix too, and use that log's share.
    if (use === 'foreign' && --count < share) return;
  }
  for (const name of unused) {
    const { logUid, logStart, nextOffset } = await logs.confirmedState({ log: name });
    if (logStart === nextOffset) return logs.delete({ log: name, logUid });
  }
  const limit = `, and without that ${log} may have ${share} logs named ${log}.*${suffix}`;
  throw forbidden(request, `${log}.${group}${suffix}`, `${limit}: have those deleted that are not needed`);
}

function forbidden({ service, client, op }: Request, deadLog: string, more: string): ProtocolError {
  const { identity } = client.session;
  service.parts.judged(identity, op, deadLog, false);
  const message = `"${identity.name}" lacks the permission admin on it${more}`;
  return new ProtocolError(ErrorCode.FORBIDDEN, { message });
}
