// Prepares a group's results log when results are switched on or their retention changes. Like a dead-letter
// log, it is bound to its source, which restricts who may read it and orders backups.
//
// Invariant: the retention of a log that holds anything but this source's results is never changed.
import { GROUPS } from '../../../replica/modules/groups.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { SERVER_IDENTITY } from '../../../serve/policy.ts';
import { ErrorCode, optionsOf, ProtocolError } from '../../../wire/errors.ts';
import { resultsLogOf } from '../../../wire/job-outcomes.ts';
import { NAME_SIZE_MAX } from '../../../wire/limits.ts';
import { ensureKeyedLog, UNCOMPRESSED_ONLY } from '../../../wire/session/keyed-logs.ts';
import type { Logs } from '../../../wire/session/logs.ts';
import { DeadLetterWriter } from '../../dead-letters/writer.ts';
import { makeRoom, useOf } from '../dead-letters/dead-log.ts';
import type { GroupRequest } from '../requests.ts';

type Request = GroupRequest<{ log: string; group: string }>;

interface ResultsPlan {
  readonly resultsMs: number;
  /** The dead-letter log that the group will have. */
  readonly deadLog: string;
}

/** Rejects with ProtocolError. Calls for one log must be serialized: see `GroupService.inTurn`. */
export async function prepareResultsLog(
  request: Request,
  replica: LogReplica,
  plan: ResultsPlan,
): Promise<void> {
  const { service, fields } = request;
  const name = resultsLogOf(fields.log, fields.group);
  const logs = service.open(SERVER_IDENTITY);
  try {
    await checkName(request, replica, logs, plan);
    await ensureKeyedLog(logs, name, { retainMs: plan.resultsMs });
    const source = { log: fields.log, kind: 'group', name: fields.group } as const;
    await new DeadLetterWriter(logs, name, source, service.parts.context.maxBatchBytes).prepare();
    await logs.alter({ log: name }, { retainMs: plan.resultsMs, compressions: UNCOMPRESSED_ONLY });
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    const message = `the results log ${name} cannot be used: ${error.message}`;
    throw new ProtocolError(error.status, { ...optionsOf(error), field: 'results_ms', message });
  } finally {
    logs.end();
  }
}

async function checkName(
  request: Request,
  replica: LogReplica,
  logs: Logs,
  plan: ResultsPlan,
): Promise<void> {
  const { service, client, fields } = request;
  const name = resultsLogOf(fields.log, fields.group);
  if (name.length > NAME_SIZE_MAX)
    throw invalid(`its name has over ${NAME_SIZE_MAX} characters: use a shorter group name`);
  const groups = [...replica.modules.view(GROUPS).groups()];
  if (plan.deadLog === name || groups.some(({ settings }) => settings.deadLog === name)) {
    throw invalid('it is a dead-letter log: give that group another one');
  }
  const isAdmin = service.parts.policy.allows(client.session.identity, 'manage', name);
  const use = await useOf(logs, name, fields.log);
  if (use === 'none' && !isAdmin) {
    const inUse = groups.map((group) => resultsLogOf(fields.log, group.name));
    await makeRoom(request, logs, '.results', new Set(inUse));
  }
  // An admin may adopt an empty log, such as one that an interrupted request has left.
  if (use === 'other' && !(isAdmin && (await logs.confirmedState({ log: name })).nextOffset === 0)) {
    if (!isAdmin) service.parts.judged(client.session.identity, request.op, name, false);
    throw invalid('another log has that name: delete it, or use another group name');
  }
}

function invalid(message: string): ProtocolError {
  return new ProtocolError(ErrorCode.INVALID_ARGUMENT, { message });
}
