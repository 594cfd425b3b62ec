// Decides which parts a new base reuses from the previous base, and which it reads from the local log files.
//
// Entries are rewritten only when their run is merged: either into a run at least 1.5 times its size, or
// because less than half of it is still in use. So each byte is uploaded only a few times, and runs hold at
// most twice the live data. A run with trimmed entries of a compacted log, or of a log that feeds one, is always
// rewritten, to erase them. So is a run with a log that has left the trash, and one that a lifecycle rule would
// otherwise delete.
import type { Disk } from '../../../index/disk.ts';
import type { LogDescriptor } from '../../../replica/settings.ts';
import {
  type Base,
  type BaseLog,
  descriptorOf,
  type EntriesPart,
  type InRun,
  type LoadedPart,
  type LogPoint,
  type SnapshotPart,
} from '../format/contents.ts';
import type { Ledger } from '../ledger.ts';
import type { LocalLog } from '../local/inventory.ts';
import { LogReader, lacksSnapshot } from '../local/log-reader.ts';

export interface LogPlan {
  readonly uid: string;
  readonly reader: LogReader;
  readonly start: LogPoint;
  readonly endIndex: number;
  /** The parts of existing runs that the new base reuses. */
  entries: InRun<EntriesPart>[];
  snapshot: InRun<SnapshotPart> | null;
  /** A snapshot to upload, which replaces `snapshot`. */
  newSnapshot: LoadedPart | null;
}

interface PlanInput {
  readonly disk: Disk;
  readonly before: Base | null;
  /** Used only to look up the uid that each log had in `before`. */
  readonly ledger: Ledger;
  readonly logs: readonly LocalLog[];
  /** The approximate number of bytes uploaded since `before`. */
  readonly newBytes: number;
  /** A run of at least half this size is never merged for being small. Null merges only to erase or renew. */
  readonly objectSize: number | null;
  /** The runs that must be rewritten because of their age. */
  readonly agingRuns: readonly string[];
}

/** Rejects with LocalReadError. */
export async function planBase(input: PlanInput): Promise<LogPlan[]> {
  const { disk, before, ledger } = input;
  const earlier = new Map(before?.logs.map((log) => [descriptorOf(log.descriptor).uid, log]));
  const earlierOf = (uid: string): BaseLog | undefined =>
    [uid, ...(ledger.find(uid)?.formerUids ?? [])].map((one) => earlier.get(one)).find(Boolean);
  const plans: LogPlan[] = [];
  for (const log of input.logs) plans.push(await planLog(disk, log, earlierOf(log.descriptor.uid)));
  const erased = input.logs.flatMap((log, at) =>
    runsToErase(log, plans[at]!, earlierOf(log.descriptor.uid), before),
  );
  const continued = new Set(input.logs.map(({ descriptor }) => earlierOf(descriptor.uid)));
  const removed = [...earlier.values()].filter((log) => !continued.has(log)).flatMap(runsOfLog);
  const merged = runsToMerge(before?.runs ?? [], plans, input, [...erased, ...removed, ...input.agingRuns]);
  for (const [at, plan] of plans.entries()) {
    plan.entries = plan.entries.filter(({ run }) => !merged.has(run));
    if (plan.snapshot === null || !merged.has(plan.snapshot.run)) continue;
    plan.newSnapshot = await plan.reader.snapshot(plan.start.index, plan.endIndex);
    if (plan.newSnapshot === null && !input.agingRuns.includes(plan.snapshot.run)) continue;
    const { descriptor, replayStart = 0 } = input.logs[at]!;
    if (plan.newSnapshot === null && Math.max(plan.start.index, replayStart) > 0)
      throw lacksSnapshot(descriptor);
    plan.snapshot = null;
  }
  return plans;
}

async function planLog(disk: Disk, log: LocalLog, earlier: BaseLog | undefined): Promise<LogPlan> {
  const { descriptor, endIndex, replayStart = 0 } = log;
  // Missing segments are not a trim. The base keeps their entries, and fails if it would have to read them.
  const firstIndex = log.lacksStart ? 1 : log.firstIndex;
  const reader = new LogReader(disk, descriptor.uid);
  reader.followsDeletion = true;
  const isTrimmed = earlier === undefined || earlier.start.index < firstIndex - 1;
  const start = isTrimmed ? await reader.seek(firstIndex - 1) : earlier.start;
  const neededIndex = Math.max(start.index, replayStart);
  const storedIndex = earlier?.snapshot?.snapshot ?? 0;
  // A remedy may have replaced the snapshot at `replayStart` with another one of the same index.
  const kept = storedIndex >= start.index && storedIndex > replayStart ? earlier!.snapshot : null;
  const isChanged = isTrimmed || earlier.end.index < endIndex || (kept === null && replayStart > 0);
  const newSnapshot = isChanged
    ? await reader.snapshot(kept === null ? neededIndex : kept.snapshot + 1, endIndex)
    : null;
  if (kept === null && newSnapshot === null && neededIndex > 0) throw lacksSnapshot(descriptor);
  const entries = earlier?.entries.filter(({ to }) => to.index > start.index) ?? [];
  return {
    uid: descriptor.uid,
    reader,
    start,
    endIndex,
    entries,
    snapshot: newSnapshot ? null : kept,
    newSnapshot,
  };
}

function runsOfLog({ snapshot, entries }: BaseLog): string[] {
  return (snapshot === null ? entries : [snapshot, ...entries]).map(({ run }) => run);
}

/** True if a tombstone in a compacted log may have erased the values of this log's trimmed records. */
export function needsErasure({ isCompacted, feedsCompacted }: LogDescriptor): boolean {
  return isCompacted === true || feedsCompacted === true;
}

/** Returns the runs that may have trimmed entries of a log that needs erasure. */
function runsToErase(
  log: LocalLog,
  { start }: LogPlan,
  earlier: BaseLog | undefined,
  before: Base | null,
): string[] {
  if (!needsErasure(log.descriptor) || earlier === undefined) return [];
  // No base names the runs that still have the entries that were trimmed before the log got its flag.
  const isUnknown = earlier.start.index > 0 && !needsErasure(descriptorOf(earlier.descriptor));
  if (isUnknown) return before!.runs.map(({ key }) => key);
  return earlier.entries.filter(({ from }) => from.index < start.index).map(({ run }) => run);
}

function runsToMerge(
  runs: Base['runs'],
  plans: readonly LogPlan[],
  input: PlanInput,
  required: readonly string[],
): Set<string> {
  const merged = new Set(required);
  if (input.objectSize === null) return merged;
  const used = usedBytes(plans);
  let newSize = input.newBytes;
  for (const { key, size } of runs.toReversed()) {
    const usedSize = used.get(key) ?? 0;
    const isSmall = size * 2 < input.objectSize && size <= 2 * newSize;
    if (!isSmall && usedSize * 2 >= size && !merged.has(key)) continue;
    merged.add(key);
    newSize += usedSize;
  }
  return merged;
}

/**
 * Returns the bytes still in use, by run key. For a partly trimmed part, the estimate assumes that all
 * entries have the same size.
 */
function usedBytes(plans: readonly LogPlan[]): Map<string, number> {
  const used = new Map<string, number>();
  const add = (run: string, size: number): void => void used.set(run, (used.get(run) ?? 0) + size);
  for (const { start, entries, snapshot } of plans) {
    if (snapshot !== null) add(snapshot.run, snapshot.size);
    for (const { run, size, from, to } of entries) {
      add(run, (size * (to.index - Math.max(from.index, start.index))) / (to.index - from.index));
    }
  }
  return used;
}

/** Returns the ranges of entries that no reused part covers, each as [exclusive start, inclusive end]. */
export function gapsOf({ start, entries, endIndex }: LogPlan): [number, number][] {
  const gaps: [number, number][] = [];
  let index = start.index;
  for (const { from, to } of entries) {
    if (from.index > index) gaps.push([index, from.index]);
    index = to.index;
  }
  return index < endIndex ? [...gaps, [index, endIndex]] : gaps;
}
