// Tells the operator what a promotion has created, and what only the source has.
import { POSITION_KINDS } from '../../replica/modules/described-rules.ts';
import {
  DESCRIBED_READERS,
  type DescribedReaders,
  Outcome,
  summaryOf,
} from '../../replica/modules/described-readers.ts';
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import { MIRROR } from '../../replica/modules/mirror.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { QUEUE_GROUP } from '../../wire/groups/groups.ts';
import { TASK_GROUP } from '../../wire/groups/task-format.ts';
import { NONE } from '../../wire/limits.ts';
import { type PromotionReport, ReaderKind } from '../../wire/operations/mirror-readers.ts';
import { SOURCE_READERS } from '../../wire/operations/mirrors.ts';
import { listNames } from '../list-names.ts';

/** These limits keep the response of a large topic within a frame. */
const CREATED_MAX = 1_000;
const SENTENCES_MAX = 100;

const OF_GROUPS =
  'The attempts, leases and retry delays of unfinished jobs are not copied, so each of those jobs starts again now. ' +
  'Idempotency keys are not copied either.';
const OF_RESULTS = 'The results of finished jobs are not copied.';
const OF_TASKS =
  'The jobs of a task queue get new job IDs. An unfinished task repeats its completed steps, with new idempotency keys.';
const OF_QUEUES =
  'An SQS queue loses its receipt handles, receive counts and deduplication IDs, and a message can get another message ID.';

const OF_TABLES = 'The scheduled records of a compacted log are not copied.';

export const NO_REPORT: PromotionReport = { created: [], unlisted: 0, scheduled: 0, leftBehind: [] };

/** The replica must be the leader of a promoted log. */
export function reportOf(replica: LogReplica): PromotionReport {
  const table = replica.modules.view(DESCRIBED_READERS);
  const created = table.list().flatMap(({ reader, outcome }) => {
    const { kind, name } = reader;
    return outcome === Outcome.CREATED
      ? { log: replica.name, kind, name, offset: 'offset' in reader ? reader.offset : NONE }
      : [];
  });
  const leftBehind = [...lossesOfGroups(replica, table), ...missingReaders(replica, table)];
  if (replica.modules.view(MIRROR).current?.isTable) leftBehind.push(OF_TABLES);
  return joinReports([{ ...NO_REPORT, created, leftBehind }]);
}

export function joinReports(reports: readonly PromotionReport[]): PromotionReport {
  const created = reports.flatMap((report) => report.created);
  const unlisted = reports.reduce(
    (sum, report) => sum + report.unlisted,
    Math.max(0, created.length - CREATED_MAX),
  );
  const sentences = [...new Set(reports.flatMap((report) => report.leftBehind))];
  const omitted = sentences.splice(SENTENCES_MAX).length;
  if (omitted > 0) sentences.push(`This list omits ${count(omitted, 'further item')}.`);
  const scheduled = reports.reduce((sum, report) => sum + report.scheduled, 0);
  return { created: created.slice(0, CREATED_MAX), unlisted, scheduled, leftBehind: sentences };
}

/** Returns the warnings about readers that may not continue where the source's did. */
export function warningsAboutReaders(replica: LogReplica): string[] {
  const { name: log, overlay, modules } = replica;
  const table = modules.view(DESCRIBED_READERS);
  const kept = table
    .list(...POSITION_KINDS, ReaderKind.GROUP)
    .flatMap(({ reader: { kind, name, offset }, outcome }) => {
      const isGroup = kind === ReaderKind.GROUP;
      const local = isGroup
        ? (modules.view(GROUPS).get(name)?.lowestOffset ?? NONE)
        : overlay.positions.get(name);
      if (outcome !== Outcome.KEPT || local === NONE || local === offset) return [];
      return `the ${isGroup ? 'group' : 'position'} ${name} (at ${local} here, and at ${offset} according to the source)`;
    });
  const refused = table.pending(...POSITION_KINDS).map(({ reader }) => reader.name);
  return [
    kept.length > 0 &&
      `${log} keeps its own readers, which had the names of the source's: ${listNames(kept)}`,
    refused.length > 0 &&
      `${log} has no room for the positions ${listNames(refused)}: delete others, and promote it again`,
    summaryOf(overlay.modules)?.isComplete === false &&
      `${log} may lack positions, groups and crons, because its source is a mirror that had no description of them`,
  ].filter((warning) => warning !== false);
}

function lossesOfGroups({ name: log, modules }: LogReplica, table: DescribedReaders): string[] {
  return table
    .list(ReaderKind.GROUP)
    .flatMap(({ reader: { name, deadJobs, finishedJobs }, outcome }) =>
      [
        deadJobs > 0 && `The group ${name} of ${log} has ${count(deadJobs, 'dead job')} at the source.`,
        finishedJobs > 0 &&
          outcome !== Outcome.KEPT &&
          `The group ${name} of ${log} repeats up to ${count(finishedJobs, 'finished or canceled job')}, because an earlier job was unfinished.`,
        OF_GROUPS,
        (modules.view(GROUPS).get(name)?.resultsMs ?? 0) > 0 && OF_RESULTS,
        name === TASK_GROUP && OF_TASKS,
        name === QUEUE_GROUP && OF_QUEUES,
      ].filter((sentence) => sentence !== false),
    );
}

function missingReaders({ name: log, overlay }: LogReplica, table: DescribedReaders): string[] {
  const sentences = table.list(ReaderKind.FORWARD).flatMap(({ reader: { name, offset }, outcome }) => {
    const fact = `The forward ${name} of ${log} is a setting of the source, and had reached this log's offset ${offset}.`;
    if (outcome === Outcome.KEPT || outcome === Outcome.CREATED) return [];
    if (outcome !== Outcome.AWAITED) return fact;
    return `${fact} Add it here, or delete the position ${SOURCE_READERS}, which keeps its records.`;
  });
  const { mirrorPositions = 0, copiesPositions = false } = summaryOf(overlay.modules) ?? {};
  if (mirrorPositions > 0 && !copiesPositions && overlay.stream.rules.dropRead)
    sentences.push(
      `${log} lacks the positions of ${count(mirrorPositions, 'other mirror')}, so drop-read waits for each only after it has connected.`,
    );
  return sentences;
}

function count(number: number, noun: string): string {
  return `${number} ${noun}${number === 1 ? '' : 's'}`;
}
