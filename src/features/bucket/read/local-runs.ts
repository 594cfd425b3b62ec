// Lets a returning data directory take the contents of runs from its own logs instead of downloading them.
//
// Invariant: a run is taken from the directory only if the directory owned the bucket at the run's pack or later.
// Its entries were then the bucket's entries. A matching index and term alone would not prove that.
import type { Disk } from '../../../index/disk.ts';
import type { LogDescriptor } from '../../../replica/settings.ts';
import { LocalReadError } from '../errors.ts';
import {
  type EntriesPart,
  isSamePoint,
  isSnapshot,
  type LoadedPart,
  type LogPoint,
  type Part,
} from '../format/contents.ts';
import { numberOf } from '../format/objects.ts';
import type { LocalLog } from '../local/inventory.ts';
import { LogReader } from '../local/log-reader.ts';

/** A part of a run that a base names, with its log as of that base. */
export interface WantedPart {
  readonly descriptor: LogDescriptor;
  readonly start: LogPoint;
  readonly part: Part;
}

export class LocalRuns {
  readonly #readers: ReadonlyMap<string, LogReader>;
  readonly #ownedAt: number;

  /** `ownedAt` is the number of an upload (pack) as of which this data directory owned the bucket. */
  constructor(disk: Disk, logs: readonly LocalLog[], ownedAt: number) {
    this.#readers = new Map(logs.map(({ descriptor: { uid } }) => [uid, new LogReader(disk, uid)]));
    this.#ownedAt = ownedAt;
  }

  /** Whether the directory owned the bucket late enough to have the entries of this run. */
  mayHold(key: string): boolean {
    return numberOf(key) <= this.#ownedAt;
  }

  /** Resolves with all wanted parts of the run, or with null if it must be downloaded. One call at a time. */
  async load(key: string, wanted: readonly WantedPart[]): Promise<LoadedPart[] | null> {
    if (!this.mayHold(key)) return null;
    const loaded: LoadedPart[] = [];
    try {
      for (const one of wanted) {
        const found = await this.#loadPart(one);
        if (found === null) return null;
        loaded.push(found);
      }
    } catch (error) {
      if (!(error instanceof LocalReadError)) throw error;
      return null;
    }
    return loaded;
  }

  async #loadPart({ descriptor, start, part }: WantedPart): Promise<LoadedPart | null> {
    const uids = [descriptor.uid, descriptor.formerUid ?? descriptor.uid, part.uid];
    const reader = uids.map((uid) => this.#readers.get(uid)).find((one) => one !== undefined);
    if (reader === undefined) return null;
    if (isSnapshot(part)) return reader.snapshot(part.snapshot, part.snapshot);
    return readEntries(reader, { ...part, from: part.from.index < start.index ? start : part.from });
  }
}

async function readEntries(reader: LogReader, part: EntriesPart): Promise<LoadedPart | null> {
  let point = await reader.seek(part.from.index);
  if (!isSamePoint(point, part.from)) return null;
  const buffers: Buffer[] = [];
  while (point.index < part.to.index) {
    const read = await reader.read(point.index, part.to.index, part.size);
    buffers.push(read.bytes);
    point = read.part.to;
  }
  if (!isSamePoint(point, part.to)) return null;
  const bytes = buffers.length === 1 ? buffers[0]! : Buffer.concat(buffers);
  return { part: { ...part, size: bytes.length }, bytes };
}
