// How a leader changes the state of modules. A change is applied to the leader's view at once, so the next
// request is judged against it, and the changes of one turn go into one entry.
//
// Invariant: staged changes get their entry before any other entry is appended, so the view is always the
// state that the log will have. They are dropped only together with the view, when leadership ends.
import { assert } from '../../wire/assert.ts';
import { buildControlBatch, linkedCopy } from '../../wire/batch.ts';
import { Writer } from '../../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { ControlType, encodeControl } from '../control.ts';
import type { ModuleChange } from '../control.ts';
import { PendingRing } from '../pending.ts';
import type { PendingVisitor } from '../pending.ts';
import type { LogReplica } from '../replica.ts';
import type { ModuleState, StateModule } from './module.ts';
import { MODULES } from './states.ts';

/** An entry must stay within the largest batch that replicas take, whatever their settings. */
export const CHANGE_SIZE_MAX = 48 * 1024;
/** Module id and length. */
const CHANGE_OVERHEAD_SIZE = 5;

interface Waiter {
  readonly deadlineMs: number;
  /** It has changed nothing, so a failure leaves no doubt. */
  readonly isRead: boolean;
  resolve(): void;
  reject(error: ProtocolError): void;
}

export class ModuleWrites implements PendingVisitor<Waiter> {
  /**
   * Called just before records are appended, and must change nothing. A task that it defers runs before the
   * log starts its write: what that task stages and flushes shares the records' sync.
   */
  onRecords: (() => void) | null = null;
  readonly #replica: LogReplica;
  #staged: ModuleChange[] = [];
  #stagedBytes = 0;
  /** They wait for changes that have no entry yet. */
  #unplaced: Waiter[] = [];
  /** Made at first use: most logs have no modules. */
  #pending: PendingRing<Waiter> | null = null;
  #isDeferred = false;

  constructor(replica: LogReplica) {
    this.#replica = replica;
  }

  get hasStaged(): boolean {
    return this.#staged.length > 0;
  }

  get isBusy(): boolean {
    return this.hasStaged || (this.#pending?.length ?? 0) > 0;
  }

  /** The state with all that is staged or uncommitted. Only for a leader, and only for the present term. */
  view<State extends ModuleState<Change>, Change>(module: StateModule<State, Change>): State {
    return this.#replica.overlay.modules.of(module);
  }

  /** The replica must take writes now. An encoded change has at most CHANGE_SIZE_MAX bytes. */
  stage<State extends ModuleState<Change>, Change>(module: StateModule<State, Change>, change: Change): void {
    assert(this.#replica.condition.writes === 0, 'only a leader that takes writes stages a change');
    this.#stage(module, change);
  }

  /** Appends a checked batch and a change, which take effect together or not at all. */
  appendWith<State extends ModuleState<Change>, Change>(
    module: StateModule<State, Change>,
    change: Change,
    batch: Buffer,
  ): void {
    const replica = this.#replica;
    const appendTime = replica.nextAppendTime;
    this.flush(appendTime);
    this.view(module).apply(change);
    this.#propose([encode(module, change)], true, appendTime);
    replica.append(linkedCopy(batch), 0, batch.length, appendTime, batch.length);
  }

  /**
   * Resolves once all that was staged or appended so far is committed. Rejects with ProtocolError, whose
   * `outcomeUnknown` says whether it may still be. Call it in the turn of the change.
   */
  committed(deadlineMs: number): Promise<void> {
    return this.#wait(deadlineMs, false);
  }

  /** For an answer that rests on the view and changes nothing: leadership is confirmed, too (I13). */
  confirmed(deadlineMs: number): Promise<void> {
    return this.#wait(deadlineMs, true);
  }

  /** Gives the staged changes their entry. */
  flush(appendTime: number): void {
    if (!this.hasStaged) return;
    const changes = this.#staged;
    this.#staged = [];
    this.#stagedBytes = 0;
    this.#propose(changes, false, appendTime);
    for (const waiter of this.#unplaced.splice(0)) this.#place(waiter);
  }

  /** The same without waiting for the end of the turn, unless writes are paused. */
  flushNow(): void {
    const replica = this.#replica;
    if (this.hasStaged && replica.condition.writes === 0) this.flush(replica.nextAppendTime);
  }

  /** This replica begins to lead. */
  leading(): void {
    const { overlay, uid: logUid } = this.#replica;
    for (const module of MODULES) {
      if (module.onLead === undefined || !overlay.modules.has(module)) continue;
      const change = module.onLead(this.view(module), { logUid, nextOffset: overlay.nextOffset });
      if (change !== null) this.#stage(module, change);
    }
  }

  /** Leadership has ended, and the staged changes have no effect. */
  dropStaged(): void {
    this.#staged = [];
    this.#stagedBytes = 0;
    for (const waiter of this.#unplaced.splice(0)) waiter.reject(this.#failure(waiter));
  }

  release(): void {
    this.#pending?.release(this.#replica.commitIndex, this.#replica.group.confirmedTicket, this);
  }

  /** Entries from `fromIndex` on may never be committed. */
  lost(fromIndex: number, code: ErrorCode): void {
    this.#pending?.fail(fromIndex, this.#replica.group.confirmedTicket, code);
  }

  end(code: ErrorCode): void {
    this.dropStaged();
    this.#pending?.failAll(code, this);
  }

  tick(nowMs: number): void {
    this.#pending?.expire(nowMs, this);
    // Writes pause while leadership is handed over, and go on if that fails.
    this.flushNow();
  }

  released(ring: PendingRing<Waiter>, slot: number): void {
    const waiter = ring.session(slot);
    if (ring.failure(slot) === 0) waiter.resolve();
    else waiter.reject(this.#failure(waiter));
  }

  expired(ring: PendingRing<Waiter>, slot: number): void {
    ring.session(slot).reject(new ProtocolError(ErrorCode.TIMEOUT));
  }

  #stage<State extends ModuleState<Change>, Change>(
    module: StateModule<State, Change>,
    change: Change,
  ): void {
    const encoded = encode(module, change);
    const size = CHANGE_OVERHEAD_SIZE + encoded.data.length;
    if (this.#stagedBytes + size > CHANGE_SIZE_MAX) this.flushNow();
    this.view(module).apply(change);
    this.#staged.push(encoded);
    this.#stagedBytes += size;
    if (this.#isDeferred) return;
    this.#isDeferred = true;
    this.#replica.context.defer(() => {
      this.#isDeferred = false;
      this.flushNow();
    });
  }

  #propose(changes: readonly ModuleChange[], isAnnouncement: boolean, appendTime: number): void {
    const batch = buildControlBatch(encodeControl({ type: ControlType.MODULES, isAnnouncement, changes }));
    this.#replica.append(batch, 0, batch.length, appendTime, 0);
  }

  #wait(deadlineMs: number, isRead: boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const waiter = { deadlineMs, isRead, resolve, reject };
      if (this.#replica.group.office !== 'leading') {
        reject(this.#failure(waiter));
      } else if (this.hasStaged) {
        this.#unplaced.push(waiter);
      } else {
        this.#place(waiter);
        this.release();
      }
    });
  }

  #place(waiter: Waiter): void {
    const { overlay, group } = this.#replica;
    const ticket = waiter.isRead ? group.requestRead() : 0;
    this.#pending ??= new PendingRing();
    this.#pending.push(waiter, 0, 0, waiter.deadlineMs, overlay.lastIndex, ticket);
  }

  #failure({ isRead }: Waiter): ProtocolError {
    // Its changes may lie in several entries, of which the first may be committed.
    if (!isRead) return new ProtocolError(ErrorCode.LEADERSHIP_LOST);
    const { writes, message } = this.#replica.condition;
    return new ProtocolError(writes || ErrorCode.NOT_LEADER, { message });
  }
}

function encode<State extends ModuleState<Change>, Change>(
  { id, codec }: StateModule<State, Change>,
  change: Change,
): ModuleChange {
  const w = new Writer();
  codec.write(w, change);
  assert(w.length <= CHANGE_SIZE_MAX, 'a change fits into an entry');
  return { moduleId: id, data: w.view() };
}
