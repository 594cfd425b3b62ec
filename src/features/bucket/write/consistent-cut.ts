// Uploads a consistent cut of all logs as packs. The packs contain whatever differs from the ledger, read
// from the log files.
import { Durability } from '../../../wire/ops.ts';
import {
  type Changes,
  descriptorText,
  isSamePoint,
  type LoadedPart,
  type LogPoint,
} from '../format/contents.ts';
import { changesLogs, type Ledger } from '../ledger.ts';
import { LogReadError, lacksSnapshot } from '../local/log-reader.ts';
import type { AckKind } from '../ports.ts';
import { ObjectBuilder } from './object-builder.ts';
import type { PackWriter } from './pack-writer.ts';
import type { CapturedLog, ConsistentCut } from './tracker.ts';

interface CutOptions {
  readonly nodeId: string;
  readonly ack: AckKind;
  readonly activeVersion: number;
  readonly objectSize: number;
  /** Write a pack even if nothing differs. */
  readonly isForced: boolean;
  /**
   * Called before uploading a cut that creates, alters or removes a log. `first` is the number of the cut's
   * first pack.
   */
  readonly beforeChange: (first: number) => Promise<void>;
}

interface Difference {
  readonly captured: CapturedLog;
  /** The entries after this point are uploaded. */
  readonly from: LogPoint;
  /** True if the log is new to the bucket, or was trimmed past the end of the bucket's copy. */
  readonly startsOver: boolean;
  readonly isAltered: boolean;
  readonly snapshot: LoadedPart | null;
}

/**
 * Whether the log must be uploaded from its start: the bucket either lacks the log, or lacks entries that
 * were already trimmed locally. Missing segments look like a trim here, so the tracker withholds a log with an
 * unshipped gap.
 */
export function startsOver(ledger: Ledger, { descriptor, firstIndex }: CapturedLog): boolean {
  const stored = ledger.find(descriptor.uid);
  return stored === undefined || stored.end.index + 1 < firstIndex;
}

/** Whether `error` means that a read of the cut missed a file that its own log has trimmed since the capture. */
export function isExplainedByTrim(cut: ConsistentCut, error: unknown): boolean {
  if (!(error instanceof LogReadError) || error.missing === null) return false;
  const captured = cut.logs.find(({ descriptor }) => descriptor.uid === error.uid);
  if (captured === undefined || captured.log.firstIndex <= captured.firstIndex) return false;
  return error.missing === 'snapshot' || error.missing < captured.log.firstIndex;
}

/**
 * Uploads a cut. Returns true if it wrote a pack. Rejects with LocalReadError or any error from the writer.
 */
export async function shipCut(writer: PackWriter, cut: ConsistentCut, options: CutOptions): Promise<boolean> {
  const { ledger } = writer;
  const { nodeId, ack, activeVersion } = options;
  const differences: Difference[] = [];
  // Read all snapshots before uploading anything, because an active log replaces its snapshots.
  for (const captured of cut.logs) differences.push(await differenceOf(ledger, captured));
  const kept = new Set(cut.logs.map(({ descriptor }) => descriptor.uid));
  const changes: Changes = {
    nodeId,
    ack,
    activeVersion,
    removed: [...cut.uids].filter((uid) => ledger.find(uid) !== undefined && !kept.has(uid)),
    renamed: [],
    logs: differences
      .filter(({ startsOver, isAltered }) => startsOver || isAltered)
      .map(({ captured, startsOver, from }) => ({
        descriptor: descriptorText(captured.descriptor),
        start: startsOver ? from : null,
      })),
  };
  const hasParts = differences.some((one) => one.from.index < one.captured.endIndex || one.snapshot !== null);
  const isSameNode = ledger.node?.ack === ack && ledger.node.activeVersion === activeVersion;
  if (isSameNode && !hasParts && !changesLogs(changes) && !options.isForced) return false;

  const first = writer.beginCut();
  if (changesLogs(changes)) await options.beforeChange(first);
  const builder = new ObjectBuilder(options.objectSize, (gathered) => writer.write(gathered, null));
  for (const { captured, from, snapshot } of differences) {
    if (snapshot !== null) await builder.add(snapshot);
    await builder.addEntries(captured.log.reader, from.index, captured.endIndex);
  }
  await writer.write(builder.take(), changes);
  return true;
}

async function differenceOf(ledger: Ledger, captured: CapturedLog): Promise<Difference> {
  const { descriptor, firstIndex, endIndex, replayStart = 0, log } = captured;
  if (descriptor.settings.durability !== Durability.FSYNC) await log.sync();
  if (startsOver(ledger, captured)) {
    const from = await log.reader.seek(firstIndex - 1);
    const snapshot = await snapshotFrom(Math.max(from.index, replayStart), captured);
    return { captured, from, startsOver: true, isAltered: false, snapshot };
  }
  const { end: from, descriptor: stored } = ledger.find(descriptor.uid)!;
  if (
    endIndex < from.index ||
    (endIndex > from.index && !isSamePoint(await log.reader.seek(from.index), from))
  ) {
    const message = `log ${descriptor.name} does not have entry ${from.index} as the bucket has it`;
    throw new LogReadError(descriptor.uid, message);
  }
  const isAltered = descriptorText(stored) !== descriptorText(descriptor);
  // The bucket's copy must not get past a remedy without the salvaged state.
  const snapshot =
    replayStart > 0 && from.index <= replayStart ? await snapshotFrom(replayStart, captured) : null;
  return { captured, from, startsOver: false, isAltered, snapshot };
}

/** Returns the newest snapshot from `index` on. Only a replay from index 0 needs none. */
async function snapshotFrom(
  index: number,
  { descriptor, endIndex, log }: CapturedLog,
): Promise<LoadedPart | null> {
  const snapshot = await log.reader.snapshot(index, endIndex);
  if (snapshot === null && index > 0) throw lacksSnapshot(descriptor);
  return snapshot;
}
