// Dead letters are records of the logs that they come from, so reading them takes `read` on those too.
// An SQS dead-letter queue requires that only while it may still hold messages of a source. For this, it stores
// the offset at which the messages of each source end (`untilOrigin`), including the sources of its sources.
// Results have no such offsets, so their source always counts, whatever groups the results log has.
//
// Invariant: a source's end is stored no later than its dead letters, so no reader sees them without the check.
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import { KEY_INDEX } from '../../replica/modules/key-index.ts';
import { ORIGINS, sourceOf, untilOrigin } from '../../replica/modules/forwards/origins.ts';
import type { ModuleStates } from '../../replica/modules/states.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { batchCount } from '../../wire/batch.ts';
import { SHARING_CHECK, splitDeadHeaders } from '../../wire/dead-letter.ts';
import { contentOf, QUEUE_GROUP } from '../../wire/groups/groups.ts';
import { BATCH_HEADER_SIZE } from '../../wire/limits.ts';
import { type AppendOriginRequest, SERVER_ORIGIN_PREFIX } from '../../wire/forwards/origin.ts';
import type { Identity } from '../../wire/session/ports.ts';
import type { Policy } from './policy.ts';

const NO_SOURCES: readonly string[] = [];
const NO_CHECK = Buffer.alloc(0);

/**
 * The logs whose records this log may hold as dead letters or results. A read in progress passes its first offset as `from`,
 * because a trim may have overtaken it.
 */
export function sourcesOf(
  { state: { modules }, logStart, committedEnd }: LogReplica,
  from = logStart,
): readonly string[] {
  if (!modules.has(ORIGINS)) return NO_SOURCES;
  const { sources, writers, ends } = modules.of(ORIGINS);
  if (!hasQueueRules(modules)) return [...new Set([...sources, ...ends.keys()])];
  const start = hasRetries(modules) ? 0 : Math.min(from, logStart);
  const present = [...ends].flatMap(([log, end]) => (end > start ? log : []));
  // Before active version 4, the log did not record where each source's dead letters end, so any retained
  // record may come from such a source.
  const unknown = committedEnd > start ? [...writers].filter((log) => !ends.has(log)) : [];
  return [...new Set([...present, ...unknown, ...resultSources(modules)])];
}

/**
 * Returns the sources that may store results in this log. A results log has had a key index since its creation, and
 * its source has bound it without sharing it, unlike a queue with a redrive policy. Both facts survive an undelete
 * under another name.
 */
function resultSources(modules: ModuleStates): readonly string[] {
  if (!modules.has(KEY_INDEX)) return NO_SOURCES;
  const origins = modules.of(ORIGINS);
  return [...origins.sources].filter(
    (log) => !origins.get(SERVER_ORIGIN_PREFIX + log)?.check.equals(SHARING_CHECK),
  );
}

/** Returns the logs that this log's records came from. Reading its own dead letters requires permission on them too. */
export function inheritedSources(replica: LogReplica): string[] {
  return [...sourcesOf(replica)];
}

/**
 * Whether the identity may read the log's records. Also checked before showing anything that may quote a
 * record, such as a job's error.
 */
export function mayReadRecords(policy: Policy, identity: Identity, replica: LogReplica): boolean {
  return (
    policy.allows(identity, 'read', replica.name) && forbiddenSource(policy, identity, replica) === undefined
  );
}

/** Returns a source that the identity may not read. A read that has waited must ask again before it responds. */
export function forbiddenSource(
  policy: Policy,
  identity: Identity,
  replica: LogReplica,
  from?: number,
): string | undefined {
  return sourcesOf(replica, from).find((log) => !policy.allows(identity, 'read', log));
}

/**
 * Records, for each log that a batch of dead letters came from, the offset at which its dead letters end.
 * Call this directly before the batch is appended.
 */
export function noteSources(
  replica: LogReplica,
  { origin, batch, inherited = [] }: AppendOriginRequest,
): void {
  const { modules, overlay } = replica;
  const { writers, ends } = modules.view(ORIGINS);
  if (ends.size === 0 && inherited.length === 0 && !hasQueueRules(overlay.modules)) return;
  const note = (source: string, log: string, next: number): void =>
    modules.stage(ORIGINS, { origin: untilOrigin(source, log), next, check: NO_CHECK });
  for (const log of writers) if (!ends.has(log)) note(log, log, overlay.nextOffset);
  const source = sourceOf(origin);
  for (const log of [source, ...inherited]) note(source, log, overlay.nextOffset + batchCount(batch, 0));
}

/**
 * Like `noteSources`, for messages that a redrive moves back to a dead-letter queue. Their remaining
 * dead-letter headers name the logs that they came from. Call this directly before the batches are appended.
 */
export function noteReturnedSources({ modules, overlay }: LogReplica, batches: readonly Buffer[]): void {
  if (!overlay.modules.has(ORIGINS) || !hasQueueRules(overlay.modules)) return;
  const { sources, ends } = modules.view(ORIGINS);
  const next = batches.reduce((end, batch) => end + batchCount(batch, 0), overlay.nextOffset);
  const origins = new Set<string>();
  for (const batch of batches) {
    const logs = logsDiedIn(contentOf(batch.subarray(BATCH_HEADER_SIZE))?.headers ?? []);
    // Any producer can write these headers, so they count only for logs that are known as sources.
    if (!sources.has(logs[0] ?? '')) continue;
    for (const log of logs) if (sources.has(log) || ends.has(log)) origins.add(untilOrigin(logs[0]!, log));
  }
  for (const origin of origins) modules.stage(ORIGINS, { origin, next, check: NO_CHECK });
}

/** Returns the logs that the headers of a dead letter name, latest death first. */
function logsDiedIn(headers: Parameters<typeof splitDeadHeaders>[0]): string[] {
  const logs: string[] = [];
  for (
    let split = splitDeadHeaders(headers);
    split.facts.log !== undefined;
    split = splitDeadHeaders(split.own)
  ) {
    logs.push(split.facts.log);
  }
  return logs;
}

/** A retried job is read from its dead letter, so its group can hand out a record that the log has dropped. */
function hasRetries(modules: ModuleStates): boolean {
  return modules.has(GROUPS) && [...modules.of(GROUPS).groups()].some((group) => group.retriedCount > 0);
}

function hasQueueRules(modules: ModuleStates): boolean {
  return modules.has(GROUPS) && modules.of(GROUPS).isV4 && modules.of(GROUPS).get(QUEUE_GROUP) !== undefined;
}
