// Prepares the dead-letter log when a group is created or altered. The log is created immediately, so that
// any problem is reported to the person who can fix it instead of appearing when the first record is
// dead-lettered.
//
// Invariant: the `admin` permission on one log can create only a bounded share of the node's logs.
import { GROUPS } from '../../../replica/modules/groups.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { DeadLetterWriter } from '../../dead-letters/writer.ts';
import { SERVER_IDENTITY } from '../../../serve/policy.ts';
import { lacksVersion } from '../../../serve/version.ts';
import { ErrorCode, FieldError, optionsOf, ProtocolError } from '../../../wire/errors.ts';
import type { GroupConfig } from '../../../wire/group-settings.ts';
import { defaultDeadLog, GROUPS_MAX } from '../../../wire/groups.ts';
import { NONE } from '../../../wire/limits.ts';
import { Durability } from '../../../wire/ops.ts';
import { SERVER_ORIGIN_PREFIX } from '../../../wire/origin.ts';
import type { Logs } from '../../../wire/session/logs.ts';
import type { GroupRequest } from '../requests.ts';

type Request = GroupRequest<{ log: string; group: string }>;

/** The fraction of --max-logs that the admins of one log may create as dead-letter logs, and as results logs. */
const LOGS_SHARE = 1 / 10;
const NO_BYTES = Buffer.alloc(0);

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

/** Runs the checks on the dead-letter log that do not modify anything. */
export function checkDeadLog(request: Request, deadLog: string): Promise<void> {
  return withLogs(request, deadLog, async (logs) => {
    await checkPermission(request, logs, deadLog);
    const existing = request.service.find(deadLog, null)?.log;
    if (existing === undefined || existing.settings.durability === Durability.FSYNC) return;
    const message = 'it acknowledges before it syncs: use a log with the durability fsync';
    throw new FieldError('log', ErrorCode.INVALID_ARGUMENT, { message });
  });
}

async function withLogs(
  request: Request,
  deadLog: string,
  work: (logs: Logs) => Promise<void>,
): Promise<void> {
  const logs = request.service.open(SERVER_IDENTITY);
  try {
    await work(logs);
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    const message = `the dead-letter log ${deadLog} cannot be used: ${error.message}`;
    throw new ProtocolError(error.status, { ...optionsOf(error), field: 'dead_log', message });
  } finally {
    logs.end();
  }
}

/**
 * Returns true if the client is an admin of the dead-letter log. Any other client may use only the default
 * name, and only if that name is not used for something else. Throws FORBIDDEN otherwise.
 */
async function checkPermission(request: Request, logs: Logs, deadLog: string): Promise<boolean> {
  const { service, client, fields } = request;
  if (service.parts.policy.allows(client.session.identity, 'manage', deadLog)) return true;
  if (deadLog === defaultDeadLog(fields.log, fields.group)) {
    // Before the active version supports groups, an existing log of this name cannot be a dead-letter log.
    const isFree = lacksVersion(service, GROUPS.activeVersion)
      ? service.find(deadLog, null) === null
      : (await useOf(logs, deadLog, fields.log)) !== 'other';
    if (isFree) return false;
  }
  throw forbidden(request, deadLog, '');
}

/** Reports how `deadLog` is used. 'own' means that it holds the dead letters of `log`. */
export async function useOf(logs: Logs, deadLog: string, log: string): Promise<'none' | 'own' | 'other'> {
  const origin = SERVER_ORIGIN_PREFIX + log;
  const question = { origin, expected: NONE, next: NONE, check: NO_BYTES, batch: NO_BYTES };
  try {
    return (await logs.appendOrigin({ log: deadLog }, question)).cursor === NONE ? 'other' : 'own';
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
  const taken = names.filter((name) => name.slice(log.length + 1).endsWith(suffix));
  if (taken.length < share) return;
  for (const name of taken) {
    if (inUse.has(name) || (await useOf(logs, name, log)) !== 'own') continue;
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
