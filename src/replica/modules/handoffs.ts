// The state module of handoffs. A log *hands off* a record when it releases the record because another log, the
// target, has stored it. Each row says how far a target had advanced by then, so that a backup can detect a
// replica of the target that lags behind the source. The server itself does not depend on this state.
//
//   change   str log  id16 log_uid  u64 end  u64 term  id16 cluster_id  u64 catalog_index
//   section  list of changes, least recently updated first
//
// Invariant: a row is stored no later than the change that releases the records.
import { type Reader, readList, type Writer, writeList } from '../../wire/bytes.ts';
import { hexId, str, struct, u64, type Values } from '../../wire/layout.ts';
import type { ModuleState, StateModule } from './module.ts';

/** The most targets that a log remembers. It exceeds the dead-letter and results logs of all its groups. */
export const HANDOFFS_MAX = 1_024;

export const handoffCodec = struct({
  /** The target's name. */
  log: str,
  logUid: hexId,
  /** The handed-off records are below this offset of the target. */
  end: u64,
  /**
   * A term in which the target had those records. A replica whose last entry has an earlier term may have other,
   * uncommitted records at the same offsets.
   */
  term: u64,
  clusterId: hexId,
  /** An index of the cluster's catalog at which the target existed. */
  catalogIndex: u64,
});
export type Handoff = Readonly<Values<typeof handoffCodec>>;

class HandoffTable implements ModuleState<Handoff> {
  readonly #rows = new Map<string, Handoff>();

  get isEmpty(): boolean {
    return this.#rows.size === 0;
  }

  list(): Handoff[] {
    return [...this.#rows.values()];
  }

  /** Whether the stored row for the same target already includes these records. */
  covers({ logUid, end }: Handoff): boolean {
    return end <= (this.#rows.get(logUid)?.end ?? 0);
  }

  apply(handoff: Handoff): void {
    if (this.covers(handoff)) return;
    this.#rows.delete(handoff.logUid);
    this.#rows.set(handoff.logUid, handoff);
    if (this.#rows.size > HANDOFFS_MAX) this.#rows.delete(this.#rows.keys().next().value!);
  }

  write(w: Writer): void {
    writeList(w, this.list(), handoffCodec.write);
  }

  read(r: Reader): void {
    for (const handoff of readList(r, 'handoffs', handoffCodec.read)) this.apply(handoff);
  }
}

export const HANDOFFS: StateModule<HandoffTable, Handoff> = {
  id: 13,
  activeVersion: 6,
  codec: handoffCodec,
  create: (): HandoffTable => new HandoffTable(),
};
