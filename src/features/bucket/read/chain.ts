// Reads a bucket: its newest base, and the chain of packs after it. The owner may write and delete objects
// concurrently.
//
// A pack below a newer base may have been deleted and its number reused by a stray fence, so the result is
// valid only after `confirm`.
//
// Invariant: a consistent cut is applied completely or not at all.
import { FIRST_REPLICA } from '../../../node/logs/replicas.ts';
import type { LogDescriptor } from '../../../replica/settings.ts';
import { DEFAULT_SETTINGS } from '../../../wire/session/logs.ts';
import { BadObjectError } from '../errors.ts';
import {
  type Base,
  baseOf,
  type Changes,
  descriptorOf,
  isSnapshot,
  LOG_BEGINNING,
  type LoadedPart,
  loadParts,
  type PackContents,
  type Part,
  packContents,
} from '../format/contents.ts';
import {
  BASES,
  baseKey,
  type DecodedObject,
  decodeObject,
  numberOf,
  ObjectKind,
  PACKS,
  packKey,
  RUNS,
} from '../format/objects.ts';
import { isDeleted, Ledger } from '../ledger.ts';
import { forEachAtOnce, type Requests } from '../requests.ts';
import type { Fill } from './fill.ts';
import type { LocalRuns, WantedPart } from './local-runs.ts';

const SINGLE_READS_MAX = 4;
/** Small packs are downloaded with more concurrency, so that a distant reader is faster than the owner. */
const SMALL_DOWNLOADS_MAX = 48;
const SMALL_DOWNLOADS_BYTES = 4 * 1024 * 1024;
const RECOVERED_SEGMENT_BYTES = 64 * 1024 * 1024;
const PACK_KINDS = [ObjectKind.FENCE, ObjectKind.UPLOAD_FENCE, ObjectKind.PACK];

export interface ChainOptions {
  /** Receives the downloaded data. If null, no run is read. */
  readonly fill: Fill | null;
  /** Supplies the runs that need no download. */
  readonly localRuns?: LocalRuns;
  /**
   * Called for each missing or damaged object, which is then skipped. Without this callback, such an object
   * fails the read.
   */
  readonly onLoss?: (error: BadObjectError) => void;
  /** Called for each part of a complete consistent cut after the base, with the key of its pack. */
  readonly onPart?: (key: string, part: Part) => void;
}

/** Each method rejects with BadObjectError, or with any error from its requests or its `Fill`. */
export class Chain {
  /** The newest base that is known. */
  base: Base | null = null;
  ledger = new Ledger(null);
  /** One message for each object that was skipped with `onLoss`. The ledger may then lack logs and entries. */
  readonly losses: string[] = [];
  /** The packs of consistent cuts that were incomplete when an object was skipped. */
  readonly orphanedPacks = new Set<number>();
  /** The logs that were deleted after the base, or are in its trash. Complete only with `onLoss`. */
  readonly removedUids = new Set<string>();
  readonly #requests: Requests;
  readonly #options: ChainOptions;
  /** The number of the newest base in the initial listing, or 0 if there was none. */
  #listedBase = 0;
  /** The writer of each pack that was read. */
  readonly #writers = new Map<number, string>();
  /** The packs read so far of a consistent cut that is not complete yet. */
  #unfinished: { readonly number: number; readonly contents: PackContents }[] = [];

  constructor(requests: Requests, options: ChainOptions) {
    this.#requests = requests;
    this.#options = options;
  }

  /** Reads the newest base and all the packs that are currently listed after it. */
  async read(): Promise<void> {
    const bases = await listNumbers(this.#requests, BASES);
    this.#listedBase = bases.at(-1) ?? 0;
    for (const number of bases.toReversed()) {
      await this.#unlessLost(async () => {
        this.base = await readBase(this.#requests, number);
      });
      if (this.base !== null) break;
    }
    this.ledger = new Ledger(this.base);
    for (const uid of this.ledger.trash.keys()) this.removedUids.add(uid);
    if (this.base !== null && this.#options.fill !== null)
      await this.#readRuns(this.base, this.#options.fill);
    await this.#readListed();
  }

  /** Resolves with the number of packs that it has read. */
  async #readListed(): Promise<number> {
    const first = this.ledger.number + 1;
    const objects = await this.#requests.list(PACKS, packKey(first - 1));
    const listed = objects.map(({ key }) => numberOf(key));
    const sizeMax = objects.reduce((max, { size }) => Math.max(max, size), 1);
    const smallWidth = Math.min(SMALL_DOWNLOADS_MAX, Math.floor(SMALL_DOWNLOADS_BYTES / sizeMax));
    const width = Math.max(this.#requests.traffic.downloadsMax, smallWidth);
    // A lifecycle rule may have removed millions of packs, so a reader that accepts losses requests only the
    // listed ones.
    const skipsGaps = this.#options.onLoss !== undefined;
    const count = skipsGaps ? listed.length : (listed.at(-1) ?? 0) - first + 1;
    const numberAt = (i: number): number => (skipsGaps && i >= 0 ? listed[i]! : first + i);
    const ahead: Promise<Buffer | null>[] = [];
    for (let i = 0, requested = 0; i < count; i++) {
      for (; requested < count && ahead.length < width; requested++) {
        ahead.push(this.#requests.get(packKey(numberAt(requested))));
        // Avoid an unhandled rejection. The error surfaces when this pack is awaited, if the loop gets that
        // far.
        ahead.at(-1)!.catch(() => {});
      }
      const [expected, number] = [numberAt(i - 1) + 1, numberAt(i)];
      if (number > expected) await this.#unlessLost(() => Promise.reject(missingPacks(expected, number - 1)));
      await this.#unlessLost(async () => this.#addPack(number, await ahead.shift()!));
    }
    return Math.max(0, count);
  }

  /**
   * Reads packs until the next one does not exist. It periodically lists and prefetches, because reading one
   * pack at a time would never catch up with a fast owner.
   */
  async readOn(): Promise<void> {
    for (let count = 1; ; count++) {
      const number = this.ledger.number + 1;
      const bytes = await this.#requests.get(packKey(number));
      if (bytes === null) return;
      await this.#addPack(number, bytes);
      let isFarBehind = count % SINGLE_READS_MAX === 0;
      while (isFarBehind) isFarBehind = (await this.#readListed()) > SINGLE_READS_MAX;
    }
  }

  /**
   * Whether the packs that were read, and any fence created right after them, belong to the real chain. If a
   * newer base exists, they do only if its writer also wrote the pack that was read under the same number.
   * That is enough, because each pack names the writer of the previous one. The newer base then becomes
   * `base`, because the runs of the older one may be deleted.
   */
  async confirm(): Promise<boolean> {
    const newest = await this.#newerBase();
    if (newest === 0) return true;
    const base = await readBase(this.#requests, newest);
    if (this.#writers.get(newest) !== base.writer) return false;
    this.base = base;
    return true;
  }

  /** Whether a newer base has appeared. If so, objects that this read needed may have been deleted. */
  async isOutdated(): Promise<boolean> {
    return (await this.#newerBase()) > 0;
  }

  /** Adds a log whose name and settings were in a lost object. */
  async recoverLog(uid: string): Promise<void> {
    const descriptor = recoveredDescriptor(uid, Math.floor(this.#requests.traffic.ports.clock.wallMs()));
    this.ledger.logs.set(uid, { descriptor, end: LOG_BEGINNING, formerUids: [] });
    await this.#options.fill?.beginLog(descriptor, LOG_BEGINNING);
  }

  async #newerBase(): Promise<number> {
    return (await listNumbers(this.#requests, BASES, baseKey(this.#listedBase))).at(-1) ?? 0;
  }

  async #readRuns(base: Base, fill: Fill): Promise<void> {
    const wanted = new Map<string, WantedPart[]>();
    for (const log of base.logs) {
      const descriptor = descriptorOf(log.descriptor);
      await fill.beginLog(descriptor, log.start);
      for (const part of log.snapshot === null ? log.entries : [log.snapshot, ...log.entries]) {
        if (!wanted.has(part.run)) wanted.set(part.run, []);
        wanted.get(part.run)!.push({ descriptor, start: log.start, part });
      }
    }
    // The local logs are about to be replaced, and a crash during that step leaves only the bucket's copy. A run
    // therefore needs no download only if the listing shows that it is readable.
    const localKeys = [...wanted.keys()].filter((key) => this.#options.localRuns?.mayHold(key));
    const unreadable = new Set(await this.#requests.findUnreadable(localKeys, RUNS));
    for (const [key, parts] of wanted) {
      if (unreadable.has(key)) continue;
      const loaded = (await this.#options.localRuns?.load(key, parts)) ?? null;
      if (loaded === null) continue;
      this.#requests.traffic.throwIfEnded();
      for (const [i, one] of loaded.entries()) await fill.addFromRun(key, parts[i]!.descriptor.uid, one);
      wanted.delete(key);
    }
    await forEachAtOnce([...wanted], this.#requests.traffic.downloadsMax, ([key, parts]) =>
      this.#unlessLost(async () => {
        const object = decodeObject(key, await this.#requests.get(key), [ObjectKind.RUN]);
        const loaded = new Map(loadParts(key, object).map((one) => [nameOf(one.part), one]));
        for (const { descriptor, part } of parts) {
          const found = loaded.get(nameOf(part));
          if (found === undefined) throw new BadObjectError(key, 'lacks a part that its base names');
          await fill.addFromRun(key, descriptor.uid, found);
        }
      }),
    );
  }

  async #addPack(number: number, bytes: Buffer | null): Promise<void> {
    const key = packKey(number);
    const object = decodeObject(key, bytes, PACK_KINDS);
    const isAfterLoss = number !== this.ledger.number + 1;
    if (!isAfterLoss && !this.ledger.isContinuedBy(object)) {
      throw new BadObjectError(key, 'does not continue the pack before it');
    }
    this.ledger.addPack(object, object.size);
    this.#writers.set(number, object.writer);
    if (object.kind !== ObjectKind.PACK) return;
    const contents = packContents(key, object);
    // Drop the packs of any earlier incomplete cut. Their writer either died or started a new cut.
    this.#unfinished = this.#unfinished.filter((pack) => pack.contents.first === contents.first);
    if (contents.changes !== null) return this.#finishCut(object, contents);
    this.#unfinished.push({ number, contents });
    await this.#options.fill?.putAside(number, bytes!);
  }

  async #finishCut(last: DecodedObject, { changes, first }: PackContents): Promise<void> {
    const { fill } = this.#options;
    if (this.#options.onLoss !== undefined) await this.#recoverChanged(changes!);
    this.ledger.change(changes!, first);
    await fill?.change(changes!);
    for (const { number, contents } of this.#unfinished.splice(0)) {
      const key = packKey(number);
      if (fill === null)
        for (const part of contents.parts) await this.#addPart(key, { part, bytes: NO_BYTES });
      else await this.#addParts(key, decodeObject(key, await fill.takeBack(number), PACK_KINDS));
    }
    await this.#addParts(packKey(last.number), last);
  }

  async #addParts(key: string, object: DecodedObject): Promise<void> {
    for (const loaded of loadParts(key, object)) await this.#addPart(key, loaded);
  }

  async #addPart(key: string, loaded: LoadedPart): Promise<void> {
    // When losses are accepted, a log may continue after a gap. The loss has already been reported.
    if (this.#options.onLoss === undefined) this.ledger.checkPart(loaded.part);
    else if (this.ledger.find(loaded.part.uid) === undefined) await this.recoverLog(loaded.part.uid);
    await this.#options.fill?.addFromPack(key, loaded);
    this.ledger.addPart(loaded.part);
    this.#options.onPart?.(key, loaded.part);
  }

  /** A change of settings repeats the log's name, so it can identify a log whose creation is lost. */
  async #recoverChanged({ removed, renamed, logs }: Changes): Promise<void> {
    for (const uid of removed) this.removedUids.add(uid);
    for (const descriptor of logs.map((log) => descriptorOf(log.descriptor))) {
      if (isDeleted({ descriptor })) this.removedUids.add(descriptor.uid);
    }
    const altered = logs.filter(({ start }) => start === null).map((log) => descriptorOf(log.descriptor).uid);
    for (const uid of [...renamed.map(({ from }) => from), ...altered]) {
      if (this.ledger.find(uid) === undefined) await this.recoverLog(uid);
    }
  }

  async #unlessLost(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      const { onLoss } = this.#options;
      if (!(error instanceof BadObjectError) || onLoss === undefined || (await this.isOutdated()))
        throw error;
      this.losses.push(error.message);
      for (const { number } of this.#unfinished) this.orphanedPacks.add(number);
      onLoss(error);
    }
  }
}

const NO_BYTES = Buffer.alloc(0);

function missingPacks(first: number, last: number): BadObjectError {
  return new BadObjectError(
    packKey(first),
    first === last ? 'is missing' : `to ${packKey(last)} are missing`,
  );
}

export function recoveredName(uid: string): string {
  return `recovered-${uid.slice(0, 8)}`;
}

function recoveredDescriptor(uid: string, createdMs: number): LogDescriptor {
  return {
    uid,
    name: recoveredName(uid),
    createdMs,
    replicaId: FIRST_REPLICA,
    settings: { ...DEFAULT_SETTINGS, segmentBytes: RECOVERED_SEGMENT_BYTES },
  };
}

function nameOf(part: Part): string {
  return isSnapshot(part)
    ? `${part.uid} at ${part.snapshot}`
    : `${part.uid} ${part.from.index} ${part.to.index}`;
}

async function listNumbers(requests: Requests, prefix: string, after?: string): Promise<number[]> {
  const numbers: number[] = [];
  for await (const objects of requests.scan(prefix, after)) {
    for (const { key } of objects) numbers.push(numberOf(key));
  }
  return numbers;
}

/** Rejects with BadObjectError. */
export async function readBase(requests: Requests, number: number): Promise<Base> {
  const key = baseKey(number);
  return baseOf(key, decodeObject(key, await requests.get(key), [ObjectKind.BASE]));
}

/**
 * Calls `use` with a newly read chain until it returns a non-null result. Also retries if an object was
 * missing or invalid and a newer base has appeared.
 */
export async function withChain<Result>(
  requests: Requests,
  options: () => Promise<ChainOptions>,
  use: (chain: Chain) => Promise<Result | null>,
): Promise<Result> {
  for (;;) {
    const chain = new Chain(requests, await options());
    try {
      await chain.read();
      const result = await use(chain);
      if (result !== null) return result;
    } catch (error) {
      if (!(error instanceof BadObjectError) || !(await chain.isOutdated())) throw error;
    }
  }
}

export async function withoutFill(): Promise<ChainOptions> {
  return { fill: null };
}

/** Returns the chain if `confirm` succeeds, otherwise null. For readers that do not write a fence. */
export async function ifConfirmed(chain: Chain): Promise<Chain | null> {
  return (await chain.confirm()) ? chain : null;
}
