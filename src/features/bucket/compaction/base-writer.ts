// Uploads the runs that a plan requires, and then the base that references them.
//
// Invariant: a base is created only after all its runs exist, and its parts cover each log without a gap,
// from the log's start to its end as of the base's pack.
import type { TimeKept } from '../../../node/time/ages.ts';
import { assert } from '../../../wire/assert.ts';
import { BucketError } from '../errors.ts';
import {
  type Base,
  type BaseContents,
  type BaseLog,
  descriptorText,
  isSamePoint,
  isSnapshot,
  type NodeRecord,
} from '../format/contents.ts';
import { baseKey, encodeObject, NOBODY, ObjectKind, runKey } from '../format/objects.ts';
import type { Ledger, StoredLog } from '../ledger.ts';
import { LogReadError } from '../local/log-reader.ts';
import { newId } from '../ports.ts';
import type { Requests } from '../requests.ts';
import { type Gathered, ObjectBuilder } from '../write/object-builder.ts';
import { gapsOf, type LogPlan } from './base-plan.ts';
import { nextTrimmedAt } from './erasure.ts';

/** A copy of the ledger's state as of one pack. */
export interface AsOf {
  readonly head: Pick<Base, 'number' | 'clusterId' | 'writer'> & { readonly flags: number };
  readonly node: NodeRecord;
  readonly logs: ReadonlyMap<string, StoredLog>;
  readonly time: TimeKept | null;
}

export function asOf(ledger: Ledger, time: TimeKept | null): AsOf {
  const { number, clusterId, writer, flags, node } = ledger;
  assert(clusterId !== null && node !== null, 'a base follows a complete cut');
  return { head: { number, clusterId, writer, flags }, node, logs: ledger.withTrash(), time };
}

interface BaseWork {
  readonly requests: Requests;
  /** The previous base. In a repair, the plans reuse none of its runs. */
  readonly before: Base | null;
  readonly hasErased: boolean;
  readonly plans: readonly LogPlan[];
  readonly objectSize: number;
}

/**
 * Uploads the new runs and the base. Rejects with LocalReadError, BucketError, or any error from `requests`.
 */
export async function writeBase(work: BaseWork, { head, node, logs, time }: AsOf): Promise<Base> {
  const { requests, before, hasErased, plans } = work;
  const runs = [...(before?.runs ?? []), ...(await writeRuns(work, head))];
  const planned = new Map(plans.map((plan) => [plan.uid, plan]));
  const baseLogs = [...logs].map(([uid, log]) => baseLogOf(log, planned.get(uid)));
  const parts = baseLogs.flatMap(({ snapshot, entries }) => [...entries, ...(snapshot ? [snapshot] : [])]);
  const named = new Set(parts.map(({ run }) => run));
  const contents: BaseContents = {
    ...node,
    time,
    runs: runs.filter(({ key }) => named.has(key)),
    logs: baseLogs,
    trimmedAt: nextTrimmedAt(before, head.number, baseLogs),
    hasErased,
  };
  const bytes = encodeObject({ ...head, kind: ObjectKind.BASE, writerBefore: NOBODY }, contents);
  await createNew(requests, baseKey(head.number), bytes);
  return { ...contents, ...head };
}

/** Uploads the new runs, and adds their parts to the plans. */
async function writeRuns(
  { requests, plans, objectSize }: BaseWork,
  head: AsOf['head'],
): Promise<Base['runs']> {
  const planned = new Map(plans.map((plan) => [plan.uid, plan]));
  const runs: { key: string; size: number }[] = [];
  const writeRun = async ({ parts, buffers }: Gathered): Promise<void> => {
    if (parts.length === 0) return;
    const run = runKey(head.number, newId(requests.traffic.ports));
    await createNew(
      requests,
      run,
      encodeObject({ ...head, kind: ObjectKind.RUN, writerBefore: NOBODY }, { parts }, buffers),
    );
    runs.push({ key: run, size: parts.reduce((sum, { size }) => sum + size, 0) });
    for (const part of parts) {
      const plan = planned.get(part.uid)!;
      if (isSnapshot(part)) plan.snapshot = { ...part, run };
      else plan.entries.push({ ...part, run });
    }
  };
  const builder = new ObjectBuilder(objectSize, writeRun);
  for (const plan of plans) {
    const gaps = gapsOf(plan);
    if (plan.newSnapshot !== null) await builder.add(plan.newSnapshot);
    for (const [afterIndex, toIndex] of gaps) await builder.addEntries(plan.reader, afterIndex, toIndex);
  }
  await writeRun(builder.take());
  return runs;
}

/**
 * Builds one log's record in the base. The plan is validated again here, because packs will be deleted on the
 * assumption that the base is complete.
 */
function baseLogOf({ descriptor, end }: StoredLog, plan: LogPlan | undefined): BaseLog {
  const unfit = (): Error =>
    new LogReadError(descriptor.uid, `the files of log ${descriptor.name} do not fit its packs`);
  if (plan === undefined) throw unfit();
  const { start, snapshot } = plan;
  const entries = plan.entries.toSorted((a, b) => a.to.index - b.to.index);
  let reached = start;
  for (const [i, { from, to }] of entries.entries()) {
    if (!isSamePoint(from, reached) && !(i === 0 && from.index < start.index)) throw unfit();
    reached = to;
  }
  const stateIndex = snapshot?.snapshot ?? 0;
  if (!isSamePoint(reached, end) || stateIndex < start.index || stateIndex > end.index) throw unfit();
  return { descriptor: descriptorText(descriptor), start, end, snapshot, entries };
}

async function createNew(requests: Requests, key: string, bytes: Buffer): Promise<void> {
  if (!(await requests.create(key, bytes))) throw new BucketError(`${key} was written by another node`);
}
