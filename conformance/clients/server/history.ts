// What readers see of the logs besides their batches: terms, damage, lag and the size of a page. A case sets these.
import { sealHeader } from '../../wire/batch.ts';

export const TLV_PREV_TERM = 3;
const AT_TERM = 16;
/** The term with which the store stamps every batch. */
const FIRST_TERM = 1n;

export interface OffsetRange {
  readonly start: bigint;
  readonly end: bigint;
}

export class History {
  /** The most batches in one response. */
  pageBatchesMax = Infinity;
  /** These offsets get DATA_LOSS. */
  damaged: OffsetRange | null = null;
  /** The node has only the records before this offset, until a read makes it catch up. */
  laggingEnd: bigint | null = null;
  /** The logs have no fsync, so reads report `prev_term` and PUT_POSITION accepts it. */
  canRollBack = false;
  readonly #terms: { readonly start: bigint; readonly term: bigint }[] = [];

  /** The records from `start` on have a new term. It exceeds 32 bits, so that a client must keep all of it. */
  beginTerm(start: bigint): void {
    this.#terms.push({ start, term: (this.#terms.at(-1)?.term ?? FIRST_TERM) + (1n << 32n) });
  }

  termAt(offset: bigint): bigint {
    return this.#terms.findLast(({ start }) => start <= offset)?.term ?? FIRST_TERM;
  }

  isDamaged(offset: bigint): boolean {
    return this.damaged !== null && this.damaged.start <= offset && offset < this.damaged.end;
  }

  /** Returns the bytes of the batch at `base` with its term. */
  stamped(bytes: Buffer, base: bigint): Buffer {
    if (this.termAt(base) === FIRST_TERM) return bytes;
    const copy = Buffer.from(bytes);
    copy.writeBigUInt64BE(this.termAt(base), AT_TERM);
    return sealHeader(copy);
  }
}
