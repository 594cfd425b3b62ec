// Reads single ranges of entries from a bucket, to repair the data directory that has uploaded them.
//
// Invariant: entries are returned only if this directory wrote the bucket's last consistent cut. A successor may have
// stored other entries under the same indexes and terms.
import type { Disk } from '../../../index/disk.ts';
import { DiskError } from '../../../index/disk.ts';
import { type OffsiteCopy, OffsiteUnavailableError } from '../../../replica/offsite.ts';
import { batchSize } from '../../../wire/batch.ts';
import { BadObjectError, BucketError, EndedError } from '../errors.ts';
import {
  descriptorOf,
  type EntriesPart,
  isGap,
  isSnapshot,
  type LoadedPart,
  loadParts,
} from '../format/contents.ts';
import { decodeObject, ObjectKind } from '../format/objects.ts';
import { NoteFile } from '../local/note.ts';
import { type Chain, type ChainOptions, ifConfirmed, withChain } from '../read/chain.ts';
import { after } from '../read/segment-sink.ts';
import { RETRY_BRIEFLY, Requests, type RetryPolicy, type Traffic } from '../requests.ts';
import { StoreError } from '../store.ts';

/** A part, and the key of the run or pack that contains it. */
interface Location {
  readonly key: string;
  readonly part: EntriesPart;
}

interface Contents {
  readonly chain: Chain;
  /** The parts of the packs after the base. */
  readonly packed: readonly Location[];
}

const UNAVAILABLE = [StoreError, BucketError, EndedError, DiskError];

export class BucketCopy implements OffsiteCopy {
  readonly #requests: Requests;
  readonly #disk: Disk;
  /** Null until the first read. A failure is kept too, so that the next log does not wait for the bucket again. */
  #contents: Promise<Contents> | null = null;
  /** The last object that was downloaded, because neighboring ranges usually share one. */
  #object: { readonly key: string; readonly parts: readonly LoadedPart[] } | null = null;

  constructor(traffic: Traffic, disk: Disk, retryPolicy: RetryPolicy = RETRY_BRIEFLY) {
    this.#requests = new Requests(traffic, retryPolicy);
    this.#disk = disk;
  }

  async read(uid: string, firstIndex: number, lastIndex: number, bytesMax: number): Promise<Buffer> {
    try {
      return await this.#read(uid, firstIndex, lastIndex, bytesMax);
    } catch (error) {
      if (!UNAVAILABLE.some((kind) => error instanceof kind)) throw error;
      const { url } = this.#requests.traffic.ports.store;
      throw new OffsiteUnavailableError(`${url}: ${(error as Error).message}`, { cause: error });
    }
  }

  async #read(uid: string, firstIndex: number, lastIndex: number, bytesMax: number): Promise<Buffer> {
    this.#contents ??= this.#readContents();
    const contents = await this.#contents;
    const entries: Buffer[] = [];
    let [reachedIndex, size] = [firstIndex - 1, 0];
    for (const location of locationsOf(contents, uid)) {
      const { from, to } = location.part;
      if (to.index <= reachedIndex) continue;
      if (from.index >= lastIndex || (size > 0 && from.index > reachedIndex)) break;
      const bytes = after(await this.#load(contents.chain, location), reachedIndex);
      if (bytes.length === 0) continue;
      reachedIndex = Math.max(reachedIndex, from.index);
      let at = 0;
      for (; at < bytes.length && reachedIndex < lastIndex && size + at < bytesMax; reachedIndex++) {
        at += batchSize(bytes, at);
      }
      // The copy lets the rest of the object be freed.
      entries.push(Buffer.from(bytes.subarray(0, at)));
      size += at;
      if (reachedIndex === lastIndex || size >= bytesMax) break;
    }
    return Buffer.concat(entries);
  }

  async #readContents(): Promise<Contents> {
    let packed: Location[] = [];
    const options = async (): Promise<ChainOptions> => {
      packed = [];
      return {
        fill: null,
        onLoss: () => {},
        onPart: (key, part) => void (isSnapshot(part) || packed.push({ key, part })),
      };
    };
    const chain = await withChain(this.#requests, options, ifConfirmed);
    const { node } = chain.ledger;
    const note = (await NoteFile.read(this.#disk, this.#requests.traffic.ports.store.url)).current;
    if (node === null && note?.isShipped === true) {
      throw new BucketError(
        'it is empty, although this data directory was uploaded to it: check the endpoint',
      );
    }
    if (node !== null && note?.authors.includes(node.author) !== true) {
      throw new BucketError('another node has written to it since this data directory did');
    }
    return { chain, packed };
  }

  /** Resolves with no bytes if the object is missing or corrupt. */
  async #load(chain: Chain, { key, part }: Location): Promise<Buffer> {
    if (this.#object?.key !== key) this.#object = { key, parts: await this.#download(chain, key) };
    const isWanted = ({ part: other }: LoadedPart): boolean =>
      !isSnapshot(other) && other.uid === part.uid && other.from.index === part.from.index;
    return this.#object.parts.find(isWanted)?.bytes ?? Buffer.alloc(0);
  }

  async #download(chain: Chain, key: string): Promise<LoadedPart[]> {
    try {
      return loadParts(
        key,
        decodeObject(key, await this.#requests.get(key), [ObjectKind.RUN, ObjectKind.PACK]),
      );
    } catch (error) {
      // A newer base may have moved the entries to another object.
      if (!(error instanceof BadObjectError) || (await chain.isOutdated())) throw error;
      return [];
    }
  }
}

/** Returns the parts that have entries of a log, sorted by their first index. */
function locationsOf({ chain, packed }: Contents, uid: string): Location[] {
  const log = chain.ledger.find(uid);
  if (log === undefined) return [];
  const uids = [uid, ...log.formerUids];
  const inBase = chain.base?.logs.find(({ descriptor }) => uids.includes(descriptorOf(descriptor).uid));
  const inRuns = inBase?.entries.map((part) => ({ key: part.run, part })) ?? [];
  return [...inRuns, ...packed.filter(({ part }) => uids.includes(part.uid))]
    .filter(({ part }) => !isGap(part))
    .sort((a, b) => a.part.from.index - b.part.from.index);
}
