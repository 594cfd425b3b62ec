// The first step of a topic's creation: its head, or its only log. growth.ts then adds the partitions to a head.
import { isDeepStrictEqual } from 'node:util';
import type { Directory, LogFacts, Place } from '../../node/directory.ts';
import { type DeclaredTopic, UNDECLARED } from '../../replica/declared-topic.ts';
import {
  isFault,
  type LogSettings,
  NO_CHANGE,
  plainSettings,
  settingsFromWish,
} from '../../replica/settings.ts';
import { ErrorCode, hasCode, ProtocolError } from '../../wire/errors.ts';
import { UNCOMPRESSED_ONLY } from '../../wire/keys.ts';
import type { FieldsOf } from '../../wire/operation.ts';
import type { CREATE_TOPIC } from '../../wire/operations/topics.ts';
import { SERIES_SIZE } from '../../wire/schedules/schedule-log.ts';
import type { NodeService } from '../service.ts';
import { newDeclaration } from './declaration.ts';
import { requireUnforwardedName } from './forwards.ts';
import { alreadyExists, createUnlessTaken, requireSpace, requireValidCount } from './growth.ts';
import { indexesBelow } from './logs.ts';
import { invalidTopic, requireUnreservedName } from './refusals.ts';

/** Resolves with a plain log, or with a head whose count is 0. Rejects with ProtocolError or DiskError. */
export async function createTopic(
  service: NodeService,
  request: FieldsOf<typeof CREATE_TOPIC>,
): Promise<LogFacts> {
  const { directory, cluster, context } = service.parts;
  const { log: name, partitions } = request;
  const wished = settingsFromWish(request, cluster.segmentBytes);
  if (isFault(wished)) throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, wished);
  if (partitions !== 1) requireValidCount(name, partitions);
  await directory.refresh();
  requireUnreservedName(directory, name);
  const declaration = newDeclaration(directory, name, partitions, request.declared);
  if (partitions === 1) {
    const { log } = await directory.create(name, { ...wished, ...declaration });
    context.logEvent('info', 'log created', { log: name, uid: log.uid });
    return log;
  }
  if (directory.find(name) === null) {
    requireUnforwardedName(service, name);
    const series = context.randomBytes(SERIES_SIZE).toString('hex');
    const settings = { ...wished, ...declaration, series, partitionCount: 0 };
    requireSpace(service, { name, settings }, indexesBelow(partitions), 1);
    await createUnlessTaken(service, name, settings);
  }
  const head = directory.find(name);
  if (head === null) throw new ProtocolError(ErrorCode.NO_LEADER, { message: `${name} was just deleted` });
  if (head.log.settings.partitionCount !== 0) throw alreadyExists(head.log);
  if (!isSameWish(plainSettings(head.log.settings), wished))
    throw invalidTopic(`an unfinished topic ${name} exists with other settings: delete it first`);
  if (request.declared !== null) await redeclare(directory, head, declaration.declared ?? UNDECLARED);
  return head.log;
}

/** A compacted topic gets its retention time after its head was created. */
function isSameWish(current: LogSettings, wished: LogSettings): boolean {
  const mayBeCompacted = wished.retainMs === 0 && wished.compressions === UNCOMPRESSED_ONLY;
  return isDeepStrictEqual(mayBeCompacted ? { ...current, retainMs: 0 } : current, wished);
}

/** The request that resumes a creation may declare other configs than the one that began it. */
async function redeclare(directory: Directory, head: Place, wanted: DeclaredTopic): Promise<void> {
  const { declared = UNDECLARED } = head.log.settings;
  if (isDeepStrictEqual(declared, wanted)) return;
  const change = { ...NO_CHANGE, declared: { ...wanted, removed: declared.configs } };
  // The unchanged count makes the directory refuse this if another request has finished the topic.
  await directory.alter(head, { ...change, partitions: { from: 0, to: 0 } }).catch((error: unknown) => {
    throw hasCode(error, ErrorCode.INVALID_ARGUMENT) ? alreadyExists(head.log) : error;
  });
}
