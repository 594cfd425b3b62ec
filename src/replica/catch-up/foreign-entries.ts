// Finds the entries that a misdirected write has left around a damaged span. They belong to another log, but their
// checksums are valid, so only a comparison with other copies reveals them. Those copies may have such entries too.
//
// Invariant: a valid entry is never replaced if another copy agrees with it.
import { DamageError } from '../../segment/damage.ts';
import type { SegmentedLog } from '../../segment/log.ts';
import type { DamageSpan } from '../../segment/lookup.ts';
import { TrimmedError } from '../../segment/reader.ts';
import { blockStart } from '../../segment/unreadable.ts';
import { ignoreError } from '../../wire/errors.ts';

/** Resolves with one entry of another copy of the log, or with no bytes. */
export type Witness = (index: number) => Promise<Buffer>;

interface Votes {
  /** This replica's entry, or null if it is damaged. */
  readonly own: Buffer | null;
  /** The entry that two copies have, or null if no two agree. */
  readonly majority: Buffer | null;
  /** The different entries of the witnesses that were asked. */
  readonly copies: readonly Buffer[];
}

/** Its methods reject with DiskError. */
export class ForeignEntries {
  readonly #log: SegmentedLog;
  readonly #damaged: DamageSpan;
  readonly #witnesses: readonly Witness[];
  readonly #votes = new Map<number, Votes>();
  /** A single witness has contradicted a valid entry, so either of the two may be wrong. */
  #isDisputed = false;

  constructor(log: SegmentedLog, damaged: DamageSpan, witnesses: readonly Witness[]) {
    this.#log = log;
    this.#damaged = damaged;
    this.#witnesses = witnesses;
  }

  /**
   * Returns the damaged span if its neighbors are correct, and otherwise a span that includes the foreign entries.
   * Returns null if they may be on the witness's disk instead.
   */
  async widen(): Promise<DamageSpan | null> {
    const damaged = this.#damaged;
    const segment = this.#log.parts.list.withIndex(damaged.firstIndex);
    const lastIndexMax = Math.min(segment.end.index, this.#log.durableIndex);
    let { firstIndex, lastIndex } = damaged;
    while (firstIndex > segment.firstIndex && (await this.#isForeign(firstIndex - 1))) firstIndex--;
    while (lastIndex < lastIndexMax && (await this.#isForeign(lastIndex + 1))) lastIndex++;
    if (firstIndex === damaged.firstIndex && lastIndex === damaged.lastIndex) return damaged;
    const wider = await this.#log.spanToRepair({ ...damaged, firstIndex, lastIndex });
    if (wider === null || !this.#isDisputed) return wider;
    // A misdirected write begins and ends at block boundaries, and damages the entries that cross them.
    const crossesBoundary = blockStart(damaged.endPosition) >= damaged.position;
    return crossesBoundary || wider.position === blockStart(wider.position) ? wider : null;
  }

  /** Returns the entries of `span` from its start, up to the first one on which the copies do not agree. */
  async entriesOf(span: DamageSpan, bytesMax: number): Promise<Buffer> {
    const entries: Buffer[] = [];
    for (let index = span.firstIndex, size = 0; index <= span.lastIndex && size < bytesMax; index++) {
      const { majority, copies } = await this.#votesOn(index);
      const entry = majority ?? (await this.#breakTie(span, span.position + size, copies));
      if (entry === null) break;
      entries.push(entry);
      size += entry.length;
    }
    return Buffer.concat(entries);
  }

  /** A damaged range may include intact entries, because it ends only where the log provably continues. */
  async #breakTie(span: DamageSpan, position: number, copies: readonly Buffer[]): Promise<Buffer | null> {
    if (copies.length === 1) return copies[0]!;
    for (const bytes of copies) if (await this.#log.hasBytes(span, position, bytes)) return bytes;
    return null;
  }

  async #isForeign(index: number): Promise<boolean> {
    const { own, majority, copies } = await this.#votesOn(index);
    if (own === null || copies.length === 0 || majority?.equals(own)) return false;
    this.#isDisputed ||= majority === null;
    return true;
  }

  /** Asks the witnesses in turn, until two copies agree. */
  async #votesOn(index: number): Promise<Votes> {
    const known = this.#votes.get(index);
    if (known !== undefined) return known;
    const own = await this.#ownEntry(index);
    const copies: Buffer[] = [];
    let majority: Buffer | null = null;
    for (const witness of this.#witnesses) {
      const bytes = await witness(index);
      if (bytes.length === 0) continue;
      if ([own, ...copies].some((other) => other?.equals(bytes))) majority = bytes;
      copies.push(bytes);
      if (majority !== null) break;
    }
    const votes = { own, majority, copies };
    this.#votes.set(index, votes);
    return votes;
  }

  async #ownEntry(index: number): Promise<Buffer | null> {
    if (this.#damaged.firstIndex <= index && index <= this.#damaged.lastIndex) return null;
    const read = await this.#log
      .readStored(index, 1, index)
      .catch(ignoreError([DamageError, TrimmedError], null));
    return read?.buffers[0] === undefined ? null : Buffer.from(read.buffers[0]);
  }
}
