// Chooses the damage to one replica, and determines which entries and snapshots it destroys.
import { BATCH_HEADER_SIZE } from '../../../src/wire/limits.ts';
import type { Prng } from '../../support/prng.ts';
import type { SimDisk } from '../../support/sim-disk.ts';
import { Fault } from '../damage/faults.ts';
import type { StoredEntry, StoredLog } from './stored-log.ts';

export interface Damage {
  readonly log: StoredLog;
  readonly faults: readonly Fault[];
  readonly destroyed: readonly StoredEntry[];
  /** The index of the newest intact snapshot, or 0. */
  readonly snapshotIndex: number;
}

/** Returns no faults if the log lacks this kind of target. */
export type FaultChooser = (log: StoredLog, prng: Prng) => Fault[];

const corruptEntry: FaultChooser = ({ entries }, prng) => {
  if (entries.length === 0) return [];
  // Recent entries are more likely to follow the newest snapshot.
  const { path, start, end, control } = prng.pick(entries.slice(-prng.pick([8, 25, Infinity])));
  const kind = control === null ? 'data' : 'control';
  const bodyAt = start + BATCH_HEADER_SIZE;
  return [
    prng.pick([
      new Fault('flip', `${kind} header`, path, prng.between(start, bodyAt - 1)),
      new Fault('flip', `${kind} body`, path, prng.between(bodyAt, end - 1)),
      new Fault('zero', 'block', path, start),
    ]),
  ];
};

const corruptHead: FaultChooser = ({ segments }, prng) => [
  new Fault(prng.pick(['flip', 'zero']), 'head', prng.pick(segments), prng.next(64)),
];

export const hideEnd: FaultChooser = ({ segments }) => [
  new Fault('zero', 'newest head', segments.at(-1)!, 0),
];

const removeSegment: FaultChooser = ({ segments }, prng) => {
  const last = segments.length - 1;
  const at = prng.pick([0, last, prng.between(0, last), last >> 1]);
  const place = at === 0 ? 'oldest' : at === last ? 'newest' : 'middle';
  return [new Fault('absent', `${last === 0 ? 'only' : place} segment`, segments[at]!, 0)];
};

const destroySnapshots: FaultChooser = ({ snapshots }, prng) =>
  snapshots
    .slice(-prng.pick([1, 1, 2]))
    .map((path) => new Fault(prng.pick(['flip', 'absent']), 'snapshot', path, prng.next(48)));

function withoutNewestSnapshot(choose: FaultChooser): FaultChooser {
  return (log, prng) => [
    ...choose(log, prng),
    ...log.snapshots.slice(-1).map((path) => new Fault('absent', 'snapshot', path, 0)),
  ];
}

const corruptDescriptor: FaultChooser = ({ folder }, prng) => [
  new Fault('flip', 'log.json', `${folder}/log.json`, prng.next(100)),
];

/** A chooser that is listed repeatedly is drawn more often. */
export const LOG_FAULTS: readonly FaultChooser[] = [
  ...Array<FaultChooser>(6).fill(corruptEntry),
  ...Array<FaultChooser>(4).fill(removeSegment),
  withoutNewestSnapshot(corruptEntry),
  withoutNewestSnapshot(removeSegment),
  corruptHead,
  hideEnd,
  (log, prng) => [...hideEnd(log, prng), ...corruptEntry(log, prng)],
  destroySnapshots,
];

export const ALL_FAULTS: readonly FaultChooser[] = [...LOG_FAULTS, corruptDescriptor];

export const MISSING_FILES: readonly FaultChooser[] = [
  ...Array<FaultChooser>(8).fill(removeSegment),
  ({ folder }) => [new Fault('absent', 'folder', folder, 0)],
  ({ folder }) => [new Fault('absent', 'log.json', `${folder}/log.json`, 0)],
];

/** Applies one kind of damage that the storage format can detect. */
export function inflict(
  disk: SimDisk,
  log: StoredLog,
  choosers: readonly FaultChooser[],
  prng: Prng,
): Damage {
  for (;;) {
    const faults = prng.pick(choosers)(log, prng);
    const destroyed = log.entries.filter((entry) => faults.some((fault) => destroys(disk, fault, entry)));
    const looksTorn = faults[0]?.kind !== 'absent' && destroyed.some(({ isMarked }) => !isMarked);
    if (faults.length === 0 || looksTorn) continue;
    for (const fault of faults) fault.apply(disk);
    const snapshot = log.snapshots.findLast((path) => !faults.some((fault) => fault.touches(path)));
    return { log, faults, destroyed, snapshotIndex: Number(snapshot?.slice(-20) ?? 0) };
  }
}

function destroys(disk: SimDisk, fault: Fault, { path, start, end }: StoredEntry): boolean {
  if (!fault.touches(path, start, end)) return false;
  if (fault.kind !== 'zero') return true;
  const bytes = disk.contents(path).subarray(Math.max(start, fault.start), Math.min(end, fault.end));
  return bytes.some((byte) => byte !== 0);
}

export function describeFaults({ log, faults, destroyed, snapshotIndex }: Damage): string {
  const range = (entries: readonly StoredEntry[]): string =>
    entries.length === 0 ? 'none' : `${entries[0]!.index}-${entries.at(-1)!.index}`;
  const what = faults.map(({ kind, target }) => `${kind} ${target}`).join(' and ');
  const effect = `destroys ${range(destroyed)} of entries ${range(log.entries)}`;
  return `${log.name}: ${what} ${effect}, intact snapshot at ${snapshotIndex}`;
}
