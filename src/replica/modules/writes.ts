// How a leader changes module state. A change is applied to the leader's view immediately, so the next
// request is checked against it. The changes of one event-loop turn share one entry.
//
// Invariant: staged changes get their entry before any other entry is appended, so the view is always the
// state that the log will have. They are dropped only together with the view, when leadership ends.
import { isUndelete } from '../settings.ts';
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

/** An entry must stay within the batch size that every replica accepts, whatever its settings. */
const CHANGE_SIZE_MAX = 48 * 1024;
/** Module id and length. */
const CHANGE_OVERHEAD_SIZE = 5;

interface Waiter {
  readonly deadlineMs: number;
  /** True if the waiter changed nothing, so a failure has no uncertain outcome. */
  readonly isRead: boolean;
  resolve(): void;
  reject(error: ProtocolError): void;
}

export class ModuleWrites implements PendingVisitor<Waiter> {
  /**
   * Called just before records are appended. The callback must change nothing. A task that it defers runs
   * before the log starts its write, so whatever that task stages and flushes shares the records' sync.
   */
  onRecords: (() => void) | null = null;
  readonly #replica: LogReplica;
  #staged: ModuleChange[] = [];
  #stagedBytes = 0;
  /** Waiters for changes that have no entry yet. */
  #unplaced: Waiter[] = [];
  /** Created on first use, because most logs have no modules. */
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

  /**
   * Returns the state including staged and uncommitted changes. Valid only on a leader, for the current term.
   */
  view<State extends ModuleState<Change>, Change>(module: StateModule<State, Change>): State {
    return this.#replica.overlay.modules.of(module);
  }

  /**
   * Stages a change. The replica must be accepting writes, and the encoded change must fit CHANGE_SIZE_MAX.
   */
  stage<State extends ModuleState<Change>, Change>(module: StateModule<State, Change>, change: Change): void {
    assert(this.#replica.condition.writes === 0, 'only a leader that takes writes stages a change');
    this.#stage(module, change);
  }

  /**
   * Appends a validated batch and a change atomically. `also` is a change of a second module. `appendTime`
   * must not be before the replica's `nextAppendTime`.
   */
  appendWith<State extends ModuleState<Change>, Change, Other>(
    module: StateModule<State, Change>,
    change: Change,
    batch: Buffer,
    also?: { module: StateModule<ModuleState<Other>, Other>; change: Other },
    appendTime: number = this.#replica.nextAppendTime,
  ): void {
    const replica = this.#replica;
    this.flush(appendTime);
    this.view(module).apply(change);
    const changes = [encode(module, change)];
    if (also !== undefined) {
      this.view(also.module).apply(also.change);
      changes.push(encode(also.module, also.change));
    }
    this.#propose(changes, true, appendTime);
    replica.appendRecords(linkedCopy(batch), 0, batch.length, appendTime);
  }

  /**
   * Resolves once everything staged or appended so far is committed. Rejects with ProtocolError, whose
   * `outcomeUnknown` says whether the commit may still happen. Call this in the same turn as the change.
   */
  committed(deadlineMs: number): Promise<void> {
    return this.#wait(deadlineMs, false);
  }

  /**
   * Like `committed`, but also confirms leadership (I13). Use it for a read-only response based on the view.
   */
  confirmed(deadlineMs: number): Promise<void> {
    return this.#wait(deadlineMs, true);
  }

  /** Appends the staged changes as one entry. */
  flush(appendTime: number): void {
    if (!this.hasStaged) return;
    const changes = this.#staged;
    this.#staged = [];
    this.#stagedBytes = 0;
    this.#propose(changes, false, appendTime);
    for (const waiter of this.#unplaced.splice(0)) this.#place(waiter);
  }

  /** Flushes without waiting for the end of the turn, unless writes are paused. */
  flushNow(): void {
    const replica = this.#replica;
    if (this.hasStaged && replica.condition.writes === 0) this.flush(replica.nextAppendTime);
  }

  /** Called when this replica becomes the leader. */
  leading(): void {
    const { overlay, context, uid: logUid } = this.#replica;
    const { nextOffset, lastIndex } = overlay;
    const isUndeleted = isUndelete(this.#replica.descriptor);
    context.onLeading?.(this.#replica);
    for (const module of MODULES) {
      if (module.onLead === undefined || !overlay.modules.has(module)) continue;
      const log = { logUid, nextOffset, lastIndex, wallMs: context.clock.latestMs(), isUndeleted };
      const change = module.onLead(this.view(module), log);
      if (change !== null) this.#stage(module, change);
    }
  }

  /** Discards the staged changes when leadership has ended. */
  dropStaged(): void {
    this.#staged = [];
    this.#stagedBytes = 0;
    for (const waiter of this.#unplaced.splice(0)) waiter.reject(this.#failure(waiter));
  }

  release(): void {
    this.#pending?.release(this.#replica.commitIndex, this.#replica.group.confirmedTicket, this);
  }

  /** Called when the entries from `fromIndex` onward may never be committed. */
  lost(fromIndex: number, code: ErrorCode): void {
    this.#pending?.fail(fromIndex, this.#replica.group.confirmedTicket, code);
  }

  end(code: ErrorCode): void {
    this.dropStaged();
    this.#pending?.failAll(code, this);
  }

  tick(nowMs: number): void {
    this.#pending?.expire(nowMs, this);
    // Writes pause during a leadership transfer, and resume if the transfer fails.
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
    // Report an unknown outcome for a write: it may span several entries, and the first may be committed.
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
