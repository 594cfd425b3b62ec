// Prepares a group's results log when results are switched on or their retention changes. Like a dead-letter
// log, it is bound to its source, which restricts who may read it and orders backups.
//
// Invariant: the retention of a log that holds anything but this source's results is never changed.
import { GROUPS } from '../../../replica/modules/groups/groups.ts';
import { recordEnd, unpackOrEmpty } from '../../../replica/records/unpack.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { SERVER_IDENTITY } from '../../../serve/permissions/policy.ts';
import type { NodeService } from '../../../serve/service.ts';
import { ErrorCode, hasCode, invalidArgument, optionsOf, ProtocolError } from '../../../wire/errors.ts';
import { resultsLogOf, resultsLogsOf } from '../../../wire/groups/job-outcomes.ts';
import { NAME_SIZE_MAX, NONE } from '../../../wire/limits.ts';
import { SERVER_ORIGIN_PREFIX } from '../../../wire/forwards/origin.ts';
import { From } from '../../../wire/ops.ts';
import { ensureKeyedLog, UNCOMPRESSED_ONLY } from '../../../wire/session/keyed-logs.ts';
import type { Logs } from '../../../wire/session/logs.ts';
import { DeadLetterWriter } from '../../dead-letters/writer.ts';
import { makeRoom, prepareFreeName, useOf } from '../dead-letters/dead-log.ts';
import type { GroupRequest } from '../requests.ts';
import { parseResult } from './result-records.ts';
import { findResultsLog } from './results-name.ts';

type Request = GroupRequest<{ log: string; group: string }>;

const NO_BYTES = Buffer.alloc(0);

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
  const name = await findResultsLog(service, fields.log, fields.group);
  const prepare = (chosen: string): Promise<void> => prepareLog(request, replica, plan, chosen);
  const isFixed = name !== resultsLogOf(fields.log, fields.group);
  await (isFixed ? prepare(name) : prepareFreeName(request, name, prepare));
}

async function prepareLog(
  request: Request,
  replica: LogReplica,
  plan: ResultsPlan,
  name: string,
): Promise<void> {
  const { service, fields } = request;
  const logs = service.open(SERVER_IDENTITY);
  try {
    await checkName(request, replica, logs, plan, name);
    await createResultsLog(service, logs, fields, name, plan.resultsMs);
    await endSharing(logs, name, fields.log);
    await logs.alter({ log: name }, { retainMs: plan.resultsMs, compressions: UNCOMPRESSED_ONLY });
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    const message = `the results log ${name} cannot be used: ${error.message}`;
    throw new ProtocolError(error.status, { ...optionsOf(error), field: 'results_ms', message });
  } finally {
    logs.end();
  }
}

/** Creates the log `name` if it is missing, and binds it to the group's log. Safe to repeat. Rejects with ProtocolError. */
export async function createResultsLog(
  service: NodeService,
  logs: Logs,
  { log, group }: Request['fields'],
  name: string,
  resultsMs: number,
): Promise<void> {
  await ensureKeyedLog(logs, name, { retainMs: resultsMs });
  const source = { log, kind: 'group', name: group } as const;
  await new DeadLetterWriter(logs, name, source, service.parts.context.maxBatchBytes).prepare();
}

/** The log may once have been a shared dead-letter log, whose source need not count for readers (serve/permissions/sources.ts). */
async function endSharing(logs: Logs, log: string, source: string): Promise<void> {
  const binding = { origin: SERVER_ORIGIN_PREFIX + source, check: NO_BYTES, batch: NO_BYTES };
  const { check } = await logs.appendOrigin({ log }, { ...binding, expected: NONE, next: NONE });
  if (check.length > 0) await logs.appendOrigin({ log }, { ...binding, expected: 0, next: 0 });
}

async function checkName(
  request: Request,
  replica: LogReplica,
  logs: Logs,
  plan: ResultsPlan,
  name: string,
): Promise<void> {
  const { service, client, fields } = request;
  if (name.length > NAME_SIZE_MAX)
    throw invalidArgument(`its name has over ${NAME_SIZE_MAX} characters: use a shorter group name`);
  const groups = [...replica.modules.view(GROUPS).groups()];
  if (plan.deadLog === name || groups.some(({ settings }) => settings.deadLog === name)) {
    throw invalidArgument('it is a dead-letter log: give that group another one');
  }
  const isAdmin = service.parts.policy.allows(client.session.identity, 'manage', name);
  const use = await useOf(logs, name, fields.log);
  if (use === 'none' && !isAdmin) {
    const inUse = groups.flatMap((group) => resultsLogsOf(fields.log, group.name));
    await makeRoom(request, logs, '.results', new Set(inUse));
  }
  const group = replica.modules.view(GROUPS).get(fields.group);
  // Damage can destroy the entry that binds a results log to its source.
  const mayBeUnbound = isAdmin && use === 'other' && group !== undefined && group.resultsMs > 0;
  if (mayBeUnbound && (await beginsWithResult(logs, name, group.series))) return;
  // An admin may adopt an empty log, such as one that an interrupted request has left.
  const isTaken = use === 'other' || use === 'foreign';
  if (isTaken && !(isAdmin && (await logs.confirmedState({ log: name })).nextOffset === 0)) {
    if (!isAdmin) service.parts.judged(client.session.identity, request.op, name, false);
    throw invalidArgument('another log has that name: delete it, or use another group name');
  }
}

/** Whether the log's first intact record is a result of the group with this series, or the log has no intact record. */
async function beginsWithResult(logs: Logs, log: string, series: string): Promise<boolean> {
  const { logStart, nextOffset } = await logs.confirmedState({ log });
  for (let offset = logStart; offset < nextOffset;) {
    try {
      const { batches } = await logs.read(
        { log },
        { from: From.OFFSET, value: offset },
        { maxBytes: 1, waitMs: 0 },
      );
      const records = batches.length === 0 ? NO_BYTES : unpackOrEmpty(batches[0]!, 0);
      return records.length > 0 && parseResult(records.subarray(0, recordEnd(records, 0)))?.series === series;
    } catch (error) {
      const next = hasCode(error, ErrorCode.DATA_LOSS) ? error.detail.range?.committedEnd : undefined;
      if (next === undefined || next <= offset) throw error;
      offset = next;
    }
  }
  return true;
}
