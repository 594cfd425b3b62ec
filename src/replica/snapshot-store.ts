// The snapshots of one log's state on disk: files `snapshot-<index>` beside its segments. A snapshot is written under a
// temporary name, synced and renamed, and then the folder is synced. Two are kept, and entries are deleted only below
// the older one, so a damaged file loses nothing. Their bytes are in snapshot.ts.
//
// Invariant: `indexes` lists exactly the snapshots that are complete and synced, oldest first.
import { DiskError, readWholeFile, unlinkIfThere, withOpen } from '../index/disk.ts';
import type { Disk } from '../index/disk.ts';
import { messageOf } from '../segment/damage.ts';
import { ignoreError } from '../wire/errors.ts';
import { StateError } from './control.ts';
import { replayStartOf } from './modules/accepted-loss.ts';
import { replayFault, storeReplayStart } from './salvage/replay-start.ts';
import { decodeSnapshotInSlices, SnapshotEncoder } from './snapshot.ts';
import type { ReplicaState } from './state.ts';

const NAME = /^snapshot-(\d{20})$/;
const TEMPORARY_SUFFIX = '.tmp';
const DIGITS = 20;
export const SNAPSHOTS_KEPT = 2;

/** Full tables of producers and positions have about 30 MB, and the most idempotency keys 180 MB. */
export const SNAPSHOT_BYTES_MAX = 256 * 1024 * 1024;

export function snapshotName(index: number): string {
  return `snapshot-${String(index).padStart(DIGITS, '0')}`;
}

export function isSnapshotName(name: string): boolean {
  return NAME.test(name);
}

/** The index in a snapshot's name; 0 when it is none. */
export function snapshotIndex(name: string): number {
  const match = NAME.exec(name);
  return match === null ? 0 : Number(match[1]);
}

export interface LoadedSnapshot {
  /** Null when there is no valid one: the state begins empty. */
  readonly state: ReplicaState | null;
  /** Descriptions of damaged files, for the server's log. */
  readonly damaged: string[];
  /** The disk could not read a snapshot. It may succeed at the next start, so the file stays. */
  readonly unreadable: DiskError | null;
  /** Why a replay on `state` would not produce the log's state, or ''. */
  readonly fault: string;
}

export class SnapshotStore {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #yieldTurn: () => Promise<void>;
  #indexes: number[] = [];
  /** Corrupt or unreadable ones that are still on disk. They are removed only after a new one has been synced. */
  #damaged: number[] = [];
  /** One was damaged or precedes a remedy, and there are not yet two intact ones again. */
  lacksOne = false;
  /** Bytes of the newest one. */
  newestBytes = 0;
  /** The log's start in the newest one. */
  newestStart = 0;

  constructor(disk: Disk, directory: string, yieldTurn: () => Promise<void>) {
    this.#disk = disk;
    this.#directory = directory;
    this.#yieldTurn = yieldTurn;
  }

  /** Index of the newest snapshot, 0 when there is none. */
  get newestIndex(): number {
    return this.#indexes[this.#indexes.length - 1] ?? 0;
  }

  get newestPath(): string {
    return this.#path(this.newestIndex);
  }

  /** Entries up to here may be deleted, because two snapshots cover them. 0 when there are fewer. */
  get safeIndex(): number {
    return this.#indexes.length < SNAPSHOTS_KEPT ? 0 : this.#indexes[0]!;
  }

  /** Reads the newest valid snapshot; damaged and unfinished ones are removed. Rejects with DiskError. */
  async load(logUid: Buffer): Promise<LoadedSnapshot> {
    const damaged: string[] = [];
    const found: number[] = [];
    const names = await this.#disk.list(this.#directory);
    for (const name of names) {
      const match = NAME.exec(name);
      if (match !== null) found.push(Number(match[1]));
      else if (name.endsWith(TEMPORARY_SUFFIX) && NAME.test(name.slice(0, -TEMPORARY_SUFFIX.length))) {
        await this.#disk.unlink(`${this.#directory}/${name}`);
      }
    }
    found.sort((a, b) => a - b);
    let state: ReplicaState | null = null;
    let unreadable: DiskError | null = null;
    while (found.length > 0 && state === null) {
      const index = found[found.length - 1]!;
      const path = this.#path(index);
      try {
        state = await this.#read(path, logUid);
      } catch (error) {
        const isDirectory = error instanceof DiskError && error.code === 'EISDIR';
        if (error instanceof DiskError && error.code === 'EIO') unreadable = error;
        else if (!(error instanceof StateError || isDirectory)) throw error;
        damaged.push(error instanceof DiskError ? messageOf(error) : `${path}: ${error.message}`);
        // A damaged file is kept under another name, so that it can be examined.
        if (error !== unreadable) await this.#disk.rename(path, `${path}.damaged`);
        else this.#damaged.push(index);
        found.pop();
      }
    }
    this.#indexes = found.slice(-SNAPSHOTS_KEPT);
    const fault = replayFault(names, state?.appliedIndex ?? 0);
    const replayStart = state === null || fault !== '' ? 0 : replayStartOf(state.modules);
    // A full copy or a download brings only the snapshot. After a failure, the next load tries again.
    if (replayStart > 0) await storeReplayStart(this.#disk, this.#directory, state!).catch(ignoreError(DiskError));
    this.lacksOne = damaged.length > 0 || this.safeIndex < replayStart;
    this.newestStart = state?.logStart ?? 0;
    return { state, damaged, unreadable, fault };
  }

  /** Returns the snapshots whose files were deleted. Rejects with DiskError. */
  async findMissing(): Promise<{ index: number; damage: string }[]> {
    const expected = [...this.#indexes];
    const names = await this.#disk.list(this.#directory);
    const missing = expected.filter((index) => this.#indexes.includes(index) && !names.includes(snapshotName(index)));
    return missing.map((index) => ({ index, damage: `${this.#path(index)} is missing` }));
  }

  /** Stops counting on these snapshots, which are corrupt, unreadable or missing. */
  noteDamaged(indexes: readonly number[]): void {
    if (indexes.includes(this.newestIndex)) this.newestStart = 0;
    this.#indexes = this.#indexes.filter((index) => !indexes.includes(index));
    this.#damaged = [...new Set([...this.#damaged, ...indexes])];
    this.lacksOne = true;
  }

  /** Whether a snapshot of this index is new, or replaces a damaged one. */
  isWanted(index: number): boolean {
    return index > 0 && (index !== this.newestIndex || this.#damaged.some((damaged) => damaged <= index));
  }

  async #read(path: string, logUid: Buffer): Promise<ReplicaState> {
    const bytes = await readWholeFile(this.#disk, path, SNAPSHOT_BYTES_MAX);
    this.newestBytes = bytes.length;
    const slices = decodeSnapshotInSlices(bytes, logUid);
    for (let step = slices.next(); ; step = slices.next()) {
      if (step.done === true) return step.value;
      await this.#yieldTurn();
    }
  }

  /**
   * Writes a snapshot of the state as it is at this call, in slices; entries may be applied meanwhile.
   * Does nothing unless it is wanted. Rejects with DiskError; then nothing has changed.
   */
  async write(state: ReplicaState): Promise<void> {
    if (!this.isWanted(state.appliedIndex)) return;
    const encoder = new SnapshotEncoder(state);
    const { logStart } = state;
    const path = this.#path(encoder.index);
    const temporary = path + TEMPORARY_SUFFIX;
    try {
      await this.#writeFile(temporary, encoder);
    } catch (error) {
      encoder.abandon();
      throw error;
    }
    await this.#disk.rename(temporary, path);
    await this.#disk.syncDirectory(this.#directory);
    if (encoder.index !== this.newestIndex) this.#indexes.push(encoder.index);
    this.newestBytes = encoder.size;
    this.newestStart = logStart;
    while (this.#indexes.length > SNAPSHOTS_KEPT) await this.#disk.unlink(this.#path(this.#indexes.shift()!));
    for (const index of this.#damaged) if (index < encoder.index) await unlinkIfThere(this.#disk, this.#path(index));
    this.#damaged = this.#damaged.filter((index) => index > encoder.index);
    if (this.#indexes.length === SNAPSHOTS_KEPT && this.#damaged.length === 0) this.lacksOne = false;
  }

  async #writeFile(path: string, encoder: SnapshotEncoder): Promise<void> {
    if (await this.#disk.exists(path)) await this.#disk.unlink(path);
    await withOpen(this.#disk.open(path, 'create'), async (file) => {
      let position = 0;
      for (let slice = encoder.next(); slice !== null; slice = encoder.next()) {
        await file.write(slice, 0, slice.length, position);
        position += slice.length;
      }
      await file.sync();
    });
  }

  #path(index: number): string {
    return `${this.#directory}/${snapshotName(index)}`;
  }
}
