// Feeds the model with the entries that the log's replicas commit. A client could not do that, because a pass may
// trim a record before any reader has seen it. The observer wraps methods of LogReplica, and changes no result.
import { walkBatches } from '../../../src/client/batches.ts';
import type { LogRecord } from '../../../src/client/types.ts';
import { ControlType, decodeControl } from '../../../src/replica/control.ts';
import { COMPACTION_TAIL } from '../../../src/replica/modules/compaction/compaction-tail.ts';
import { RECORD_ORDER } from '../../../src/replica/modules/kafka/record-order.ts';
import { LogReplica } from '../../../src/replica/replica.ts';
import { isControl, isCopy } from '../../../src/wire/batch.ts';
import { Reader } from '../../../src/wire/bytes.ts';
import { BATCH_HEADER_SIZE } from '../../../src/wire/limits.ts';
import type { Stage } from '../delivery/stage.ts';
import type { Model } from './model.ts';
import { LOG } from './plan.ts';

type Change =
  | { readonly records: readonly LogRecord[] }
  | { readonly trimEnd: number }
  | { readonly tableStart: number | null; readonly isOrdered: boolean };
type Proposal = Change & { readonly proposedMs: number };

export class Observer {
  /** The number of entries that leaders have appended, other than those of elections and membership changes. */
  proposalCount = 0;
  /** Called when a leader has appended a batch of copies or a trim, which is not yet committed. */
  onPassEntry: (leader: LogReplica) => void = () => {};
  onEntry: (leader: LogReplica) => void = () => {};
  readonly #stage: Stage;
  readonly #model: Model;
  /** The uncommitted batches and trims, by index and term. */
  readonly #proposals = new Map<number, Map<number, Proposal>>();
  #commitIndex = 0;

  constructor(stage: Stage, model: Model) {
    this.#stage = stage;
    this.#model = model;
  }

  /** Returns a function that ends the observation. */
  install(): () => void {
    const { prototype } = LogReplica;
    const { append, apply, committed, leading } = prototype;
    const observer = this;
    prototype.append = function (buffer, start, end, appendTime, dataBytes) {
      const index = append.call(this, buffer, start, end, appendTime, dataBytes);
      if (this.name === LOG) observer.#proposed(this, index, buffer.subarray(start, end), appendTime);
      return index;
    };
    prototype.apply = function (buffer, start, end) {
      apply.call(this, buffer, start, end);
      observer.catchUp(this);
    };
    prototype.committed = function (index) {
      committed.call(this, index);
      observer.catchUp(this);
    };
    // A sole voter applies its entries while it opens, and may serve them and crash before it commits another.
    prototype.leading = function () {
      leading.call(this);
      observer.catchUp(this);
    };
    return () => void Object.assign(prototype, { append, apply, committed, leading });
  }

  /** Gives the model every entry that the replica has applied. */
  catchUp({ name, log, state }: LogReplica): void {
    try {
      while (name === LOG && this.#commitIndex < state.appliedIndex) {
        const index = ++this.#commitIndex;
        const proposal = this.#proposals.get(index)?.get(log.termAt(index));
        this.#proposals.delete(index);
        if (proposal !== undefined) this.#commit(proposal);
      }
    } catch (error) {
      this.#stage.failed(error);
    }
  }

  #commit(proposal: Proposal): void {
    if ('trimEnd' in proposal) this.#model.trim(proposal.trimEnd, proposal.proposedMs);
    else if ('tableStart' in proposal) {
      if (proposal.tableStart !== null) this.#model.moveTableStart(proposal.tableStart);
      if (proposal.isOrdered) this.#model.beginOrder();
    } else for (const record of proposal.records) this.#model.append(record, proposal.proposedMs);
  }

  #proposed(replica: LogReplica, index: number, batch: Buffer, appendTime: number): void {
    this.proposalCount++;
    this.onEntry(replica);
    const change = isControl(batch, 0) ? controlOf(batch) : recordsOf(batch, replica, appendTime);
    if (change === null) return;
    const byTerm = this.#proposals.get(index) ?? new Map<number, Proposal>();
    byTerm.set(replica.group.term, { ...change, proposedMs: this.#stage.nowMs });
    this.#proposals.set(index, byTerm);
    if ('trimEnd' in change || isCopy(batch, 0)) this.onPassEntry(replica);
  }
}

function controlOf(batch: Buffer): Change | null {
  const control = decodeControl(batch, BATCH_HEADER_SIZE, batch.length);
  if (control.type === ControlType.TRIM) return { trimEnd: control.offset };
  if (control.type !== ControlType.MODULES) return null;
  const tail = control.changes.findLast(({ moduleId }) => moduleId === COMPACTION_TAIL.id);
  return {
    tableStart: tail === undefined ? null : COMPACTION_TAIL.codec.read(new Reader(tail.data)).tableStart,
    isOrdered: control.changes.some(({ moduleId }) => moduleId === RECORD_ORDER.id),
  };
}

/** The batch is the client's, so its offsets start at 0 and it has no append time. */
function recordsOf(batch: Buffer, { overlay }: LogReplica, appendTime: number): Change {
  const records = walkBatches(Buffer.from(batch), 0, batch.length, 0).spans[0]!.records() as LogRecord[];
  const baseOffset = overlay.nextOffset - records.length;
  return { records: records.map((record, at) => ({ ...record, offset: baseOffset + at, appendTime })) };
}
