// Appends packs, one at a time, to a bucket in which this node has written its fence, and updates the ledger.
//
// Invariant: it creates only the number after its own last pack. A successor's fence lies in exactly that
// number and is never deleted, so no pack of this writer is accepted after it. A lifecycle rule can delete
// fences all the same, so a writer that has been out of contact also looks for newer objects.
import { assert } from '../../../wire/assert.ts';
import { DivergedError, FencedError } from '../errors.ts';
import type { Changes, Part } from '../format/contents.ts';
import {
  BASES,
  baseKey,
  encodeObject,
  numberOf,
  type ObjectHead,
  ObjectKind,
  OwnerFlag,
  PACKS,
  packKey,
} from '../format/objects.ts';
import type { Ledger } from '../ledger.ts';
import type { Requests } from '../requests.ts';
import type { Gathered } from './object-builder.ts';

/** The object that marks another node's takeover is assumed to stay in the bucket for at least this long. */
const CONTACT_MS = 600_000;
/** How much later than its response the store may date an object. */
const DATE_SLACK_MS = 60_000;

interface Instant {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/** Each method rejects with FencedError or any error from the requests. */
export class PackWriter {
  readonly ledger: Ledger;
  /** When the last pack was stored. `#lastPackDateMs` is the same instant by the store's clock. */
  #lastPackAt: Instant;
  #lastPackDateMs: number | null;
  /** When the last request began that showed this node to be the owner. */
  #contact: Instant;
  /** The number of the first pack of the consistent cut that is being written. */
  #first = 0;
  #parts: Part[] = [];
  readonly #requests: Requests;

  /** The last pack in `ledger` must be this node's fence. */
  constructor(requests: Requests, ledger: Ledger) {
    this.#requests = requests;
    this.ledger = ledger;
    this.#contact = this.#now();
    this.#lastPackAt = this.#contact;
    this.#lastPackDateMs = requests.traffic.ports.store.dateMs();
  }

  /** The monotonic time at which the last pack was stored. */
  get lastPackAtMs(): number {
    return this.#lastPackAt.monotonicMs;
  }

  /**
   * Starts a new consistent cut, abandoning any incomplete one. Returns the number of the new cut's first
   * pack.
   */
  beginCut(): number {
    this.#first = this.ledger.number + 1;
    this.#parts = [];
    return this.#first;
  }

  /** Writes one pack. A pack with `changes` completes the consistent cut. */
  async write({ parts, buffers }: Gathered, changes: Changes | null): Promise<void> {
    const { ledger } = this;
    const { writer } = ledger;
    assert(this.#first > ledger.cutNumber, 'a pack belongs to a cut that has begun and is not complete');
    const number = ledger.number + 1;
    const head: ObjectHead = {
      kind: ObjectKind.PACK,
      flags: changes?.ack === 'bucket' ? ledger.flags & ~OwnerFlag.ACKS_FROM_DISK : ledger.flags,
      clusterId: ledger.clusterId!,
      writer,
      writerBefore: writer,
      number,
    };
    const bytes = encodeObject(head, { first: this.#first, parts, changes }, buffers);
    if (this.#isLongAgo(this.#lastPackAt)) await this.#confirmByListing(ledger.number);
    const began = this.#now();
    if (!(await this.#requests.create(packKey(number), bytes))) throw fenced(number);
    // The request itself may have been retried for a long time.
    await this.#confirmContact(began, number);
    this.#lastPackAt = this.#now();
    this.#lastPackDateMs = this.#requests.traffic.ports.store.dateMs();
    assert(ledger.number === number - 1, 'one pack is written at a time');
    ledger.addPack(head, bytes.length);
    for (const part of parts) this.#parts.push(part);
    if (changes === null) return;
    ledger.change(changes, this.#first);
    for (const part of this.#parts.splice(0)) ledger.addPart(part);
  }

  /**
   * Checks ownership without writing. Resolves only if no other node had taken over the bucket at the time of
   * the call.
   */
  async probe(): Promise<void> {
    const number = this.ledger.number + 1;
    const began = this.#now();
    if (await this.#requests.exists(packKey(number))) throw fenced(number);
    await this.#confirmContact(began, number - 1);
  }

  async #confirmContact(began: Instant, lastOwnPack: number): Promise<void> {
    if (this.#isLongAgo(this.#contact)) await this.#confirmByListing(lastOwnPack);
    else this.#contact = began;
  }

  /** Uses both clocks, because the monotonic clock stops while a host is suspended. */
  #isLongAgo({ monotonicMs, wallMs }: Instant): boolean {
    const now = this.#now();
    return Math.max(now.monotonicMs - monotonicMs, now.wallMs - wallMs) >= CONTACT_MS;
  }

  /** `lastOwnPack` is the ledger's last pack, or the following one if this node has just created it. */
  async #confirmByListing(lastOwnPack: number): Promise<void> {
    const began = this.#now();
    const tip = this.ledger.number;
    // List packs before bases. A pack is deleted only after a base has replaced it, so in this order at least
    // one listing shows another node's writes.
    const packs = await this.#listNumbers(PACKS, packKey(tip - 1));
    const bases = await this.#listNumbers(BASES, baseKey(tip - 1));
    const newer = packs.find((number) => number > lastOwnPack) ?? bases.find((number) => number > tip);
    if (newer !== undefined) throw fenced(newer);
    if (!packs.includes(tip) && !bases.includes(tip)) await this.#refuseLaterWriter(lastOwnPack);
    this.#contact = began;
  }

  /**
   * Throws if another node has written to the bucket since this node's last upload. That upload has been
   * deleted, so the other node may have used lower pack numbers. Modification times are compared instead.
   */
  async #refuseLaterWriter(lastOwnPack: number): Promise<void> {
    const ownUntilMs = (this.#lastPackDateMs ?? Infinity) + DATE_SLACK_MS;
    const later = (await this.#requests.list(PACKS)).find(
      ({ key, modifiedMs }) => modifiedMs > ownUntilMs && numberOf(key) !== lastOwnPack,
    );
    if (later === undefined) return;
    throw new DivergedError(
      `pack ${this.ledger.number} was deleted, and another node has since written pack ${numberOf(later.key)}; ` +
        'keep this data directory, because the bucket may lack its records',
    );
  }

  async #listNumbers(prefix: string, after: string): Promise<number[]> {
    return (await this.#requests.list(prefix, after)).map(({ key }) => numberOf(key));
  }

  #now(): Instant {
    const { clock } = this.#requests.traffic.ports;
    return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
  }
}

function fenced(number: number): FencedError {
  return new FencedError(`another node has taken the bucket over with pack ${number}`);
}
