// A new generation of one log's files, made when a replica catches up by a snapshot.
//
// Generations are folders `logs/<uid>/<eight digits>`, and the file `CURRENT` names the one that counts. A new one is
// made in the folder `<generation>.tmp`: filled with a snapshot and entries, checked, and renamed at last. The others
// are removed when the log is opened, or set aside (set-aside.ts).
//
// Invariant: until `CURRENT` names the new generation, the old one is unchanged. From then on the new one is complete
// and synced, with all entries of the old one that may have been acknowledged (Raft §7).
import { DiskError, readWholeFile, replaceFile } from '../../index/disk.ts';
import type { Disk, DiskFile } from '../../index/disk.ts';
import type { Index } from '../../raft/types.ts';
import { DamageError, isWithin, rangeWith } from '../../segment/damage.ts';
import type { DamageRange } from '../../segment/damage.ts';
import { segmentName } from '../../segment/head.ts';
import { SegmentedLog } from '../../segment/log.ts';
import type { LogOptions, LogStart } from '../../segment/log-options.ts';
import { assert } from '../../wire/assert.ts';
import * as batch from '../../wire/batch.ts';
import { acceptedRangesOf } from '../modules/accepted-loss.ts';
import { snapshotName, SnapshotStore } from '../snapshot-store.ts';
import type { ReplicaState } from '../state.ts';
import type { Offer } from './messages.ts';
import { isSegmentBreak } from '../segment-break.ts';
import { firstDifference, keepIfNoted, offsetsOf, writeNote } from './set-aside.ts';
import type { SetAsideNote } from './set-aside.ts';

export const CURRENT = 'CURRENT';
export const FIRST_GENERATION = '00000001';
export const GENERATION = /^[0-9]{8}$/;

/** A generation, or one that was being made. */
const ANY_GENERATION = /^[0-9]{8}(\.tmp)?$/;

/** New files for an open replica. The node closes it, puts them in place, and opens it again. */
export interface Replacement {
  readonly kind: 'install' | 'repair';
  /**
   * Puts the files in place. The old log is still open, and nothing is written to it. Rejects with DiskError or
   * DamageError.
   */
  replace(old: SegmentedLog): Promise<void>;
  /** Removes the new files. Never rejects. */
  discard(): Promise<void>;
}

/** Bytes of the old log's tail that are copied at once. */
const CARRY_BYTES = 1024 * 1024;

/** Bytes of entries between two syncs. Only the last sync is needed; the others keep it from stalling the disk. */
const SYNC_BYTES = 8 * 1024 * 1024;

export interface StagingOptions {
  readonly disk: Disk;
  /** `logs/<uid>`. */
  readonly folder: string;
  /** Name of the generation that counts. */
  readonly current: string;
  readonly logUid: Buffer;
  readonly logOptions: (directory: string) => LogOptions;
  readonly yieldTurn: () => Promise<void>;
}

export class Staging implements Replacement {
  readonly kind = 'install';
  readonly offer: Offer;
  readonly #options: StagingOptions;
  readonly #directory: string;
  readonly #name: string;
  readonly #generation: number;
  #log: SegmentedLog | null;
  #snapshot: DiskFile | null;
  #state: ReplicaState | null = null;
  #unsyncedBytes = 0;
  /** The old generation is of another history. */
  #isOtherHistory = false;

  private constructor(options: StagingOptions, offer: Offer, name: string, directory: string, log: SegmentedLog, snapshot: DiskFile) {
    this.#options = options;
    this.offer = offer;
    this.#name = name;
    this.#directory = directory;
    this.#log = log;
    this.#generation = log.generation;
    this.#snapshot = snapshot;
  }

  /** Rejects with DiskError. */
  static async begin(options: StagingOptions, offer: Offer): Promise<Staging> {
    const { disk, folder, current } = options;
    const name = nextGeneration(current);
    const directory = `${folder}/${name}.tmp`;
    if (await disk.exists(directory)) await disk.removeTree(directory);
    await disk.makeDirectory(directory);
    const log = await createLog(options.logOptions(directory), offer, offer.snapshotIndex);
    const snapshot = await disk.open(`${directory}/${snapshotName(offer.snapshotIndex)}`, 'create');
    return new Staging(options, offer, name, directory, log, snapshot);
  }

  /** The entry that is to come next. */
  get nextIndex(): Index {
    return this.#log!.lastIndex + 1;
  }

  /** Rejects with DiskError. */
  async writeSnapshot(position: number, bytes: Buffer): Promise<void> {
    await this.#snapshot!.write(bytes, 0, bytes.length, position);
  }

  /** Syncs and decodes the complete snapshot. Returns a message if it is invalid. Rejects with DiskError. */
  async loadSnapshot(): Promise<ReplicaState | string> {
    const { disk, logUid, yieldTurn } = this.#options;
    await this.#snapshot!.sync();
    await this.#snapshot!.close();
    this.#snapshot = null;
    const { state, damaged } = await new SnapshotStore(disk, this.#directory, yieldTurn).load(logUid);
    this.#state = state;
    return state ?? (damaged.join('; ') || 'the snapshot is missing');
  }

  /** Appends entries; false when they are wrong or do not follow the last one. Rejects with DiskError. */
  async append(bytes: Buffer): Promise<boolean> {
    if (this.#followsAcceptedGap(bytes)) await this.#continueAt(bytes);
    const log = this.#log!;
    if (!appendChecked(log, bytes, this.offer.snapshotIndex)) return false;
    this.#unsyncedBytes += bytes.length;
    await this.#settle(this.#unsyncedBytes >= SYNC_BYTES);
    return true;
  }

  #followsAcceptedGap(bytes: Buffer): boolean {
    if (this.#state === null || batch.checkHeader(bytes, 0, bytes.length) !== batch.BatchFault.OK) return false;
    const { nextOffset, lastTerm, lastAppendTime } = this.#log!;
    const gap = { firstIndex: this.nextIndex, lastIndex: batch.batchIndex(bytes, 0) - 1 };
    return isWithin(acceptedRangesOf(this.#state.modules), gap) && batch.baseOffset(bytes, 0) >= nextOffset &&
      batch.batchTerm(bytes, 0) >= lastTerm && batch.appendTime(bytes, 0) >= lastAppendTime;
  }

  /** Begins a segment for the entry after a gap. Its term and time stand in for those of the last lost entry. */
  async #continueAt(entry: Buffer): Promise<void> {
    const { disk, logOptions } = this.#options;
    const before = this.#log!;
    await this.#settle(true);
    await before.close();
    this.#log = null;
    if (before.lastIndex < before.firstIndex) await disk.unlink(`${this.#directory}/${segmentName(before.firstIndex)}`);
    const start = {
      firstIndex: batch.batchIndex(entry, 0),
      firstOffset: batch.baseOffset(entry, 0),
      termBefore: batch.batchTerm(entry, 0),
      appendTimeBefore: batch.appendTime(entry, 0),
    };
    this.#log = await createLog(logOptions(this.#directory), start, this.offer.snapshotIndex);
  }

  /** Writes what is queued. Rejects with DiskError. */
  async #settle(syncs: boolean): Promise<void> {
    const log = this.#log!;
    await log.whenIdle();
    if (syncs) {
      this.#unsyncedBytes = 0;
      await log.sync();
    }
    if (log.failure !== null) throw log.failure;
    // Only a full disk truncates this log.
    if (log.generation !== this.#generation) throw new DiskError('ENOSPC', 'write', this.#directory);
  }

  /** Syncs and checks the whole. Returns '' or why it is not what was offered. Rejects with DiskError. */
  async check(): Promise<string> {
    const { offer } = this;
    const log = this.#log!;
    const state = this.#state ?? (await this.loadSnapshot());
    await this.#settle(true);
    if (typeof state === 'string') return state;
    const index = offer.snapshotIndex;
    if (state.appliedIndex !== index || log.lastIndex !== index) return 'the snapshot and the entries end in different places';
    const agree = state.appliedTerm === log.lastTerm && log.lastTerm === offer.snapshotTerm &&
      state.nextOffset === log.nextOffset && state.appliedTime === log.lastAppendTime;
    return agree ? '' : 'the snapshot is not of the entries that came with it';
  }

  /**
   * Notes that the old generation is to be kept, if it has committed entries that this one lacks; else null.
   * `divergedIndex`: one that is known to differ, or 0. Rejects with DiskError.
   */
  async noteLost(
    old: SegmentedLog, log: string, commitIndex: Index, divergedIndex: Index,
  ): Promise<SetAsideNote | null> {
    const { disk, folder, current, logUid } = this.#options;
    await old.whenIdle();
    const fromIndex = (await firstDifference(old, this.#log!, commitIndex)) || divergedIndex;
    if (fromIndex === 0) return null;
    const note = { log, uid: logUid.toString('hex'), ...(await offsetsOf(old, fromIndex, commitIndex)) };
    await writeNote(disk, `${folder}/${current}`, old, note);
    this.#isOtherHistory = true;
    return note;
  }

  /**
   * Copies the entries that the old log has after the snapshot, because they may have been acknowledged. Nothing is
   * copied if the old log does not go on from the snapshot. Rejects with DiskError or DamageError.
   */
  async carryOver(old: SegmentedLog): Promise<void> {
    const { snapshotIndex, snapshotTerm } = this.offer;
    await old.whenIdle();
    const to = old.durableIndex;
    if (to <= snapshotIndex || (this.#isOtherHistory && snapshotIndex < old.firstIndex - 1)) return;
    // The snapshot of a new leader may end before the first entry of the old log.
    if (snapshotIndex < old.firstIndex - 1) throw new DamageError(this.#endsBefore(old));
    // If the entry at the snapshot's index is damaged, it is unknown whether the old log goes on from the snapshot.
    const doubt = rangeWith(old.damage, snapshotIndex);
    if (doubt !== undefined) throw new DamageError(doubt);
    if ((await old.ask(() => old.termAt(snapshotIndex))) !== snapshotTerm) return;
    const log = this.#log!;
    for (let next = snapshotIndex + 1; next <= to; ) {
      const { buffers, lastIndex } = await old.read(next, CARRY_BYTES, to);
      for (const bytes of buffers) {
        assert(appendChecked(log, bytes, to), 'a log goes on from its own entries');
      }
      await this.#settle(false);
      next = lastIndex + 1;
    }
  }

  /** The entries between the snapshot and the old log are in neither. */
  #endsBefore({ start, firstIndex }: SegmentedLog): DamageRange {
    const { folder, current } = this.#options;
    const { firstOffset } = start;
    const reason = 'what was offered ends before this log begins';
    return { file: `${folder}/${current}`, position: 0, firstIndex, lastIndex: firstIndex - 1, firstOffset, lastOffset: firstOffset - 1, reason };
  }

  async replace(old: SegmentedLog): Promise<void> {
    await this.carryOver(old);
    await this.putInPlace();
  }

  /**
   * Makes it the log's generation. Rejects with DiskError; then the old one counts, though the next start may find the
   * new one.
   */
  async putInPlace(): Promise<void> {
    const { disk, folder } = this.#options;
    await this.#settle(true);
    await this.#log!.close();
    this.#log = null;
    await disk.syncDirectory(this.#directory);
    const place = `${folder}/${this.#name}`;
    // A crash may have ended an earlier attempt before CURRENT named it.
    if (await disk.exists(place)) await disk.removeTree(place);
    await disk.rename(this.#directory, place);
    await disk.syncDirectory(folder);
    await replaceFile(disk, `${folder}/${CURRENT}`, Buffer.from(`${this.#name}\n`));
  }

  /** Never rejects: what cannot be removed is removed at the next opening. */
  async discard(): Promise<void> {
    await this.#snapshot?.close().catch(() => {});
    await this.#log?.close().catch(() => {});
    this.#snapshot = this.#log = null;
    await this.#options.disk.removeTree(this.#directory).catch(() => {});
  }
}

async function createLog(options: LogOptions, start: LogStart, snapshotIndex: Index): Promise<SegmentedLog> {
  const log = await SegmentedLog.create({ ...options, durability: { mode: 'memory' }, cacheBytes: 0 }, start);
  log.breakSegmentsAt(isSegmentBreak);
  // Its durable marks name this index.
  log.commitIndex = snapshotIndex;
  return log;
}

/**
 * Appends whole batches to the end of the log; false at the first that is wrong, does not follow, or lies after `to`.
 */
function appendChecked(log: SegmentedLog, bytes: Buffer, to: Index): boolean {
  for (let at = 0; at < bytes.length; ) {
    if (batch.checkBatch(bytes, at, bytes.length) !== batch.BatchFault.OK) return false;
    const index = batch.batchIndex(bytes, at);
    if (index !== log.lastIndex + 1 || index > to || batch.batchTerm(bytes, at) < log.lastTerm) return false;
    if (batch.baseOffset(bytes, at) !== log.nextOffset || batch.appendTime(bytes, at) < log.lastAppendTime) return false;
    const end = at + batch.batchSize(bytes, at);
    log.appendStamped(bytes, at, end);
    at = end;
  }
  return bytes.length > 0;
}

function nextGeneration(name: string): string {
  return String(Number(name) + 1).padStart(FIRST_GENERATION.length, '0');
}

/**
 * Removes the generations that an install left beside `name`, which is open. Only if CURRENT names it, because nothing
 * is deleted when metadata is missing. Rejects with DiskError.
 */
export async function removeOtherGenerations(disk: Disk, folder: string, name: string): Promise<void> {
  const others = (await disk.list(folder)).filter((other) => ANY_GENERATION.test(other) && other !== name);
  if (others.length === 0) return;
  const current = await readWholeFile(disk, `${folder}/${CURRENT}`, 64);
  if (current.toString('latin1').trim() !== name) return;
  // Its last sync may have failed: then a power cut would bring back the old name.
  await replaceFile(disk, `${folder}/${CURRENT}`, current);
  // Unfinished generations go first, because `removeGeneration` needs their names.
  for (const other of others.sort((a, b) => b.length - a.length)) {
    if (!(await keepIfNoted(disk, folder, other))) await removeGeneration(disk, folder, other);
  }
}

/**
 * CURRENT has no checksum, and one flipped bit can make it name a neighboring generation. A generation therefore loses
 * its name durably before it loses a file, and before its successor accepts entries.
 */
async function removeGeneration(disk: Disk, folder: string, name: string): Promise<void> {
  const path = `${folder}/${name}`;
  if (!GENERATION.test(name)) return disk.removeTree(path);
  await disk.rename(path, `${path}.tmp`);
  await disk.syncDirectory(folder);
  await disk.removeTree(`${path}.tmp`);
}
