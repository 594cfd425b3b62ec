// The state module that records where each former log_uid of a log with streams under keys ended. A stream that had
// expired by then stays absent under every later log_uid (features/key-streams/cutoffs.ts).
//
//   change   u64 log_tag  u8 has_cutoff  [u64 last_index  u64 next_offset  u64 time]
//   section  u32 n  n × change, oldest first
//
// Invariants: a cutoff never changes. A new log_uid stores the previous one's cutoff before any entry other than
// Raft's own.
import type { Reader, Writer } from '../../wire/bytes.ts';
import { orNull, struct, u64, type Values } from '../../wire/layout.ts';
import type { ModuleState, StateModule } from './module.ts';

/** The end of the log at the moment when the next log_uid got its first leader. */
const cutoffCodec = struct({
  lastIndex: u64,
  nextOffset: u64,
  /** That leader's wall clock, in Unix milliseconds, plus KEEPS_EXPIRY unless the log was undeleted. */
  timeMs: u64,
});
export type Cutoff = Readonly<Values<typeof cutoffCodec>>;

/** Release 0.10 reads this flag as a clock that was far ahead, and then relies on the log's append times alone. */
export const KEEPS_EXPIRY = 2 ** 52;

/** Returns the 48 bits that identify a log_uid in the state of a stream. */
export function tagOf(logUid: Buffer): number {
  return logUid.readUIntBE(0, 6);
}

/** `cutoff` is null until the log has a leader under another log_uid. */
const rowCodec = struct({ logTag: u64, cutoff: orNull(cutoffCodec) });
type UidRow = Values<typeof rowCodec>;

class CutoffTable implements ModuleState<UidRow> {
  readonly #rows = new Map<number, Cutoff | null>();

  get isEmpty(): boolean {
    return this.#rows.size === 0;
  }

  get rows(): ReadonlyMap<number, Cutoff | null> {
    return this.#rows;
  }

  /** The tag of the log_uid that has no cutoff yet, or null. */
  get openTag(): number | null {
    for (const [logTag, cutoff] of this.#rows) if (cutoff === null) return logTag;
    return null;
  }

  /** Returns null if the log_uid has no cutoff yet, and undefined if the table has no row for it. */
  get(logTag: number): Cutoff | null | undefined {
    return this.#rows.get(logTag);
  }

  apply({ logTag, cutoff }: UidRow): void {
    this.#rows.set(logTag, this.#rows.get(logTag) ?? cutoff);
  }

  trimmed(logStart: number): void {
    for (const [logTag, cutoff] of this.#rows) {
      if (cutoff !== null && cutoff.nextOffset <= logStart) this.#rows.delete(logTag);
    }
  }

  write(w: Writer): void {
    w.u32(this.#rows.size);
    for (const [logTag, cutoff] of this.#rows) rowCodec.write(w, { logTag, cutoff });
  }

  read(r: Reader): void {
    for (let left = r.u32('cutoffs'); left > 0; left--) this.apply(rowCodec.read(r));
  }
}

export const STREAM_CUTOFFS: StateModule<CutoffTable, UidRow> = {
  id: 15,
  activeVersion: 6,
  codec: rowCodec,
  create: (): CutoffTable => new CutoffTable(),
  onLead({ openTag }, { logUid, lastIndex, nextOffset, wallMs, isUndeleted }): UidRow | null {
    if (openTag === null || openTag === tagOf(logUid)) return null;
    const timeMs = isUndeleted ? wallMs : wallMs + KEEPS_EXPIRY;
    return { logTag: openTag, cutoff: { lastIndex, nextOffset, timeMs } };
  },
};
