// The entries of a local log that equal the bucket's. A download does not write these entries again. The
// installation moves their segment files instead, so a returning node needs no space for a second copy.
//
// Invariant: entries are reused only after a comparison of their bytes, and the local log does not change until
// `moveTo`.
import type { Disk } from '../../../index/disk.ts';
import { LogFiles, LOGS } from '../../../node/logs/files.ts';
import { segmentName } from '../../../segment/head.ts';
import { ignoreError } from '../../../wire/errors.ts';
import { LocalReadError } from '../errors.ts';
import type { LogPoint } from '../format/contents.ts';
import type { LocalLog } from '../local/inventory.ts';
import { LogReader } from '../local/log-reader.ts';
import type { EntryRange } from './coverage.ts';
import type { SegmentSink } from './segment-sink.ts';

const READ_SIZE = 1024 * 1024;

/** Consecutive entries in one segment file, which end at byte `position`. */
interface Extent extends EntryRange {
  readonly segment: number;
  readonly position: number;
}

export class ReusedEntries {
  readonly #disk: Disk;
  readonly #log: LocalLog;
  readonly #reader: LogReader;
  /** Sorted by index. Adjacent extents of one segment are merged. */
  readonly #extents: Extent[] = [];
  /** The logs differ in some entry after this index. */
  #differsAfterIndex = Infinity;
  #comparing: Promise<unknown> = Promise.resolve();

  constructor(disk: Disk, log: LocalLog) {
    this.#disk = disk;
    this.#log = log;
    this.#reader = new LogReader(disk, log.descriptor.uid);
  }

  get localUid(): string {
    return this.#log.descriptor.uid;
  }

  /** The index of the last reused entry, or 0 if there is none. */
  get endIndex(): number {
    return this.#extents.at(-1)?.to.index ?? 0;
  }

  /** The index up to which the local log has no entry that the bucket lacks. */
  get commonIndex(): number {
    return this.#extents.findLast(({ to }) => to.index <= this.#differsAfterIndex)?.to.index ?? 0;
  }

  /** Records the entries as reused if the local log has exactly these bytes. Calls may overlap. */
  async match(from: LogPoint, to: LogPoint, bytes: Buffer): Promise<boolean> {
    if (from.index + 1 < this.#log.firstIndex || to.index > this.#log.endIndex) return false;
    const compared = this.#comparing
      .then(() => this.#compare(from, to, bytes))
      .catch(ignoreError(LocalReadError, false));
    this.#comparing = compared;
    return compared;
  }

  /** Copies the entries, and leaves the local log intact. Rejects with DiskError or LocalReadError. */
  copyTo(sink: SegmentSink): Promise<void> {
    return this.#copy(sink, this.#extents);
  }

  /** Moves the entries, and deletes the rest of the local log. Rejects like `copyTo`. */
  async moveTo(sink: SegmentSink, scratchFolder: string): Promise<void> {
    const disk = this.#disk;
    await this.#copy(
      sink,
      this.#extents.filter((extent) => !startsSegment(extent)),
    );
    // The log leaves `logs/` in one step, so that a crash cannot leave it there without some of its segments.
    const folder = `${scratchFolder}/replaced-${this.localUid}`;
    await disk.rename(`${LOGS}/${this.localUid}`, folder);
    await disk.syncDirectory(scratchFolder);
    await disk.syncDirectory(LOGS);
    const directory = await new LogFiles(disk).generationFolder(folder);
    for (const { segment, from, to, position } of this.#extents.filter(startsSegment)) {
      await sink.adopt(`${directory}/${segmentName(segment)}`, from, to, position);
    }
    await disk.syncDirectory(directory);
    await disk.removeTree(folder);
  }

  async #compare(from: LogPoint, to: LogPoint, bytes: Buffer): Promise<boolean> {
    const extents: Extent[] = [];
    for (let at = 0, point = from; point.index < to.index;) {
      const local = await this.#reader.read(point.index, to.index, Math.min(READ_SIZE, bytes.length - at));
      if (!local.bytes.equals(bytes.subarray(at, at + local.bytes.length))) {
        this.#differsAfterIndex = Math.min(this.#differsAfterIndex, point.index);
        return false;
      }
      extents.push({ from: point, to: local.part.to, ...this.#reader.cursor });
      at += local.bytes.length;
      point = local.part.to;
    }
    for (const extent of extents) this.#add(extent);
    return true;
  }

  #add(extent: Extent): void {
    const extents = this.#extents;
    const at = extents.findLastIndex(({ to }) => to.index <= extent.from.index) + 1;
    extents.splice(at, 0, extent);
    for (const i of [at, at - 1]) {
      const [left, right] = [extents[i], extents[i + 1]];
      if (left === undefined || left.segment !== right?.segment || left.to.index !== right.from.index)
        continue;
      extents.splice(i, 2, { ...right, from: left.from });
    }
  }

  async #copy(sink: SegmentSink, extents: readonly Extent[]): Promise<void> {
    for (const { from, to } of extents) {
      for (let point = from; point.index < to.index;) {
        const { part, bytes } = await this.#reader.read(point.index, to.index, READ_SIZE);
        await sink.append(point, bytes);
        point = part.to;
      }
    }
    await sink.finish();
  }
}

function startsSegment({ from, segment }: Extent): boolean {
  return from.index + 1 === segment;
}
