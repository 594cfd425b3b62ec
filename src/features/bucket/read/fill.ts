// Builds log folders from a bucket's objects, under `incoming/` in a data directory. A folder takes effect
// only when it is moved to `logs/`. The next startup removes anything left in `incoming/`.
import { type Disk, readWholeFile, replaceFile, withOpen } from '../../../index/disk.ts';
import { relabel } from '../../../node/logs/restore.ts';
import { CURRENT, FIRST_GENERATION } from '../../../replica/catch-up/staging.ts';
import { StateError } from '../../../replica/control.ts';
import { COMPACTED_SEGMENT_BYTES_MAX } from '../../../replica/modules/compaction/compaction.ts';
import { encodeDescriptor, type LogDescriptor, type LogSettings } from '../../../replica/settings.ts';
import { decodeSnapshot, encodeSnapshot } from '../../../replica/snapshot.ts';
import { snapshotName } from '../../../replica/snapshot-store.ts';
import { segmentName } from '../../../segment/head.ts';
import { listSegments } from '../../../segment/recovery/heads-read.ts';
import { BadObjectError } from '../errors.ts';
import {
  type Changes,
  descriptorOf,
  type EntriesPart,
  isGap,
  isSnapshot,
  type LoadedPart,
  type LogPoint,
  type SnapshotPart,
} from '../format/contents.ts';
import type { Ledger } from '../ledger.ts';
import type { LocalLog } from '../local/inventory.ts';
import { forEachAtOnce } from '../requests.ts';
import { Coverage } from './coverage.ts';
import { ReusedEntries } from './reused-entries.ts';
import { after, leadsTo, SegmentSink } from './segment-sink.ts';

export const INCOMING = 'incoming';
const LOGS_AT_ONCE = 8;

interface FilledLog {
  readonly descriptor: LogDescriptor;
  readonly coverage: Coverage;
  /** The last index of each accepted gap. */
  readonly gapEnds: Set<number>;
  /** Receives the entries that come from packs. */
  readonly sink: SegmentSink;
  /** Null unless the data directory has a copy of the log. */
  readonly reused: ReusedEntries | null;
}

/** Each method rejects with DiskError, or with BadObjectError for the object `key`. */
export class Fill {
  /** Bytes of entries that were added so far. */
  size = 0;
  readonly #disk: Disk;
  readonly #logs = new Map<string, FilledLog>();
  readonly #localLogs: ReadonlyMap<string, LocalLog>;
  /** Maps the uid of a local log to the uid of the only downloaded log that may reuse its entries. */
  readonly #reusers = new Map<string, string>();

  private constructor(disk: Disk, localLogs: readonly LocalLog[]) {
    this.#localLogs = new Map(localLogs.map((log) => [log.descriptor.uid, log]));
    this.#disk = disk;
  }

  /** Entries that `localLogs` already have are left out until the caller calls `takeReused`. */
  static async begin(disk: Disk, localLogs: readonly LocalLog[] = []): Promise<Fill> {
    await disk.removeTree(INCOMING);
    await disk.makeDirectory(INCOMING);
    return new Fill(disk, localLogs);
  }

  /** Creates an empty log, discarding any data already written for the same uid. */
  async beginLog(descriptor: LogDescriptor, start: LogPoint): Promise<void> {
    const { uid } = descriptor;
    await this.#remove(uid);
    await this.#disk.makeDirectory(incomingFolder(uid));
    await this.#disk.makeDirectory(generationOf(uid));
    const local = this.#localLogs.get(uid) ?? this.#localLogs.get(descriptor.formerUid ?? uid);
    const isAvailable = local !== undefined && !this.#reusers.has(local.descriptor.uid);
    const reused = isAvailable ? new ReusedEntries(this.#disk, local) : null;
    if (reused !== null) this.#reusers.set(reused.localUid, uid);
    this.#logs.set(uid, {
      descriptor,
      reused,
      coverage: new Coverage(start),
      gapEnds: new Set(),
      sink: this.#sinkFor(descriptor),
    });
  }

  /** Writes one part of a run. Each part gets its own segments, so runs may arrive in any order. */
  async addFromRun(key: string, uid: string, { part, bytes }: LoadedPart): Promise<void> {
    const log = this.#logs.get(uid)!;
    if (isSnapshot(part)) return this.#writeSnapshot(key, uid, part, bytes);
    if (isGap(part)) return void log.gapEnds.add(part.to.index);
    checkEntries(key, part, bytes);
    this.size += bytes.length;
    const sink = this.#sinkFor(log.descriptor);
    const { start } = log.coverage;
    const from = part.from.index < start.index ? start : part.from;
    log.coverage.add({ from, to: part.to });
    const entries = after(bytes, from.index);
    if (await log.reused?.match(from, part.to, entries)) return;
    await sink.append(from, entries);
    await sink.finish();
  }

  async change({ removed, renamed, logs }: Changes): Promise<void> {
    for (const uid of removed) await this.#remove(uid);
    await forEachAtOnce(renamed, LOGS_AT_ONCE, ({ from, to }) => this.#rename(from, to));
    for (const { descriptor, start } of logs) {
      if (start !== null) await this.beginLog(descriptorOf(descriptor), start);
      else this.#alter(descriptorOf(descriptor));
    }
  }

  #alter(descriptor: LogDescriptor): void {
    const log = this.#logs.get(descriptor.uid);
    if (log === undefined) return;
    log.sink.alter(segmentSettingsOf(descriptor));
    this.#logs.set(descriptor.uid, { ...log, descriptor });
  }

  async addFromPack(key: string, { part, bytes }: LoadedPart): Promise<void> {
    const log = this.#logs.get(part.uid);
    if (log === undefined) return;
    if (isSnapshot(part)) return this.#writeSnapshot(key, part.uid, part, bytes);
    if (isGap(part)) return void log.gapEnds.add(part.to.index);
    checkEntries(key, part, bytes);
    this.size += bytes.length;
    log.coverage.add(part);
    if (await log.reused?.match(part.from, part.to, bytes)) return;
    await log.sink.append(part.from, bytes);
  }

  /** The entries that are reused from a local log, or null if there are none. */
  reusedFrom(localUid: string): ReusedEntries | null {
    const reused = this.#reuserOf(localUid)?.reused;
    return reused && reused.endIndex > 0 ? reused : null;
  }

  /** After `finish`: adds the entries that are reused from a local log. `move` also deletes that log. */
  async takeReused(localUid: string, mode: 'move' | 'copy'): Promise<void> {
    const { descriptor, reused, sink } = this.#reuserOf(localUid)!;
    await (mode === 'move' ? reused!.moveTo(sink, INCOMING) : reused!.copyTo(sink));
    await this.#disk.syncDirectory(generationOf(descriptor.uid));
  }

  #reuserOf(localUid: string): FilledLog | undefined {
    return this.#logs.get(this.#reusers.get(localUid) ?? '');
  }

  /** Removes the segments of a log that begin at or before `index`. */
  async removeSegmentsUpTo(uid: string, index: number): Promise<void> {
    await this.#logs.get(uid)!.sink.finish();
    for (const first of listSegments(await this.#disk.list(generationOf(uid)))) {
      if (first <= index) await this.#disk.unlink(`${generationOf(uid)}/${segmentName(first)}`);
    }
  }

  coverageOf(uid: string): Coverage {
    return this.#logs.get(uid)!.coverage;
  }

  /**
   * Saves a pack of an incomplete consistent cut to disk. The cut may never be completed, and can be larger
   * than memory.
   */
  async putAside(number: number, bytes: Buffer): Promise<void> {
    await withOpen(this.#disk.open(`${INCOMING}/pack-${number}`, 'create'), (file) =>
      file.write(bytes, 0, bytes.length, 0),
    );
  }

  async takeBack(number: number): Promise<Buffer> {
    const bytes = await readWholeFile(this.#disk, `${INCOMING}/pack-${number}`, Infinity);
    await this.#disk.unlink(`${INCOMING}/pack-${number}`);
    return bytes;
  }

  /** Completes and syncs the folder of each log. */
  async finish(ledger: Ledger): Promise<void> {
    const disk = this.#disk;
    await forEachAtOnce([...ledger.withTrash()], LOGS_AT_ONCE, async ([uid, { descriptor, end }]) => {
      const { sink, reused, gapEnds } = this.#logs.get(uid)!;
      await sink.finish();
      const hasSegments = listSegments(await disk.list(generationOf(uid))).length > 0;
      const isEmpty = !hasSegments && (reused?.endIndex ?? 0) === 0;
      if (isEmpty || gapEnds.has(end.index)) await sink.writeEmpty(end);
      await disk.syncDirectory(generationOf(uid));
      await replaceFile(disk, `${incomingFolder(uid)}/log.json`, encodeDescriptor(descriptor));
      await replaceFile(disk, `${incomingFolder(uid)}/${CURRENT}`, Buffer.from(`${FIRST_GENERATION}\n`));
    });
  }

  async #remove(uid: string): Promise<void> {
    const reused = this.#logs.get(uid)?.reused;
    if (reused) this.#reusers.delete(reused.localUid);
    if (this.#logs.delete(uid)) await this.#disk.removeTree(incomingFolder(uid));
  }

  async #rename(from: string, to: string): Promise<void> {
    const log = this.#logs.get(from);
    if (log === undefined) return;
    await log.sink.finish();
    await relabel(this.#disk, generationOf(from), Buffer.from(from, 'hex'), Buffer.from(to, 'hex'));
    await this.#disk.rename(incomingFolder(from), incomingFolder(to));
    const descriptor = { ...log.descriptor, uid: to };
    this.#logs.delete(from);
    if (log.reused !== null) this.#reusers.set(log.reused.localUid, to);
    this.#logs.set(to, { ...log, descriptor, sink: this.#sinkFor(descriptor) });
  }

  #writeSnapshot(key: string, uid: string, part: SnapshotPart, bytes: Buffer): Promise<void> {
    const path = `${generationOf(uid)}/${snapshotName(part.snapshot)}`;
    try {
      const state = decodeSnapshot(bytes, Buffer.from(part.uid, 'hex'));
      if (part.uid === uid) return replaceFile(this.#disk, path, bytes);
      state.become(Buffer.from(uid, 'hex'));
      return replaceFile(this.#disk, path, encodeSnapshot(state));
    } catch (error) {
      if (!(error instanceof StateError)) throw error;
      throw new BadObjectError(key, `has a snapshot that cannot be read (${error.message})`);
    }
  }

  #sinkFor(descriptor: LogDescriptor): SegmentSink {
    const { uid } = descriptor;
    const settings = segmentSettingsOf(descriptor);
    return new SegmentSink({ disk: this.#disk, directory: generationOf(uid), uid, settings });
  }
}

function segmentSettingsOf({ settings, isCompacted }: LogDescriptor): LogSettings {
  const segmentBytes = Math.min(settings.segmentBytes, isCompacted ? COMPACTED_SEGMENT_BYTES_MAX : Infinity);
  return { ...settings, segmentBytes };
}

export function incomingFolder(uid: string): string {
  return `${INCOMING}/${uid}`;
}

function generationOf(uid: string): string {
  return `${incomingFolder(uid)}/${FIRST_GENERATION}`;
}

function checkEntries(key: string, { from, to }: EntriesPart, bytes: Buffer): void {
  if (!leadsTo(from, bytes, to)) throw new BadObjectError(key, 'has other entries than it names');
}
