// Runs the coordinator on the leader of `$kafka-groups`, for one term.
//
// Invariant: a response leaves only after the state behind it is committed and the leadership is confirmed, so the
// next leader continues every group, and a deposed one decides nothing. The exceptions are a successful Heartbeat, and
// the report of a first Fetch, which stores nothing.
import type { LeaderTask } from '../../node/leader-work.ts';
import { requireWritable, writeError } from '../../replica/admission.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { NodeService } from '../../serve/service.ts';
import { assert } from '../../wire/assert.ts';
import { ErrorCode, ignoreError, ProtocolError } from '../../wire/errors.ts';
import { KafkaError } from '../../kafka-wire/errors.ts';
import { contextOf } from './context.ts';
import { Coordinator, type CoordinatorContext, type Origin } from './coordinator.ts';
import type { Call, CallName, CallResponse } from './messages.ts';
import { AssignmentHolds } from './soft-positions.ts';
import { GroupStore } from './store.ts';

/**
 * A rebalance can take minutes, so a waiting call returns after this time, or a third of the session timeout. The
 * caller then repeats it, which also extends the member's session.
 */
const WAIT_MS_MAX = 1_000;
const TICK_EVERY_MS = 250;
const HOLD_EVERY_MS = 2_000;
/** These calls tell a member its partitions. */
const ASSIGNING_CALLS: readonly CallName[] = ['sync', 'reconcile', 'reconcileWithAssignor'];
/** These calls work even if their group cannot be stored. */
const UNSTORED_CALLS: readonly CallName[] = ['issue', 'stamp', 'fence', 'describe', 'list', 'readers'];

interface Waiter {
  readonly group: string;
  readonly revision: number;
  readonly untilMs: number;
  wake(): void;
}

export class CoordinatorTask implements LeaderTask {
  readonly coordinator = new Coordinator();
  readonly #service: NodeService;
  readonly #replica: LogReplica;
  readonly #store: GroupStore;
  readonly #holds: AssignmentHolds;
  readonly #term: number;
  readonly #onStop: () => void;
  readonly #waiters = new Set<Waiter>();
  #loading: Promise<void> | null = null;
  #isLoaded = false;
  #isStopped = false;
  #tickedMs = 0;
  #heldMs = 0;
  /** The write in progress, and the one that has not begun yet. All calls that arrive in between share the latter. */
  #currentWrite: Promise<unknown> = Promise.resolve();
  #nextWrite: Promise<ReadonlySet<string>> | null = null;

  constructor(service: NodeService, replica: LogReplica, onStop: () => void) {
    this.#service = service;
    this.#replica = replica;
    this.#store = new GroupStore(replica);
    this.#holds = new AssignmentHolds(service);
    this.#term = replica.group.term;
    this.#onStop = onStop;
  }

  get isIdle(): boolean {
    return this.#waiters.size === 0;
  }

  get #context(): CoordinatorContext {
    return contextOf(this.#service, this.#replica);
  }

  /** Resolves with null if the caller must call again. Rejects with KafkaError or ProtocolError. */
  async call(origin: Origin, call: Call): Promise<CallResponse<CallName> | null> {
    this.#replica.activity++;
    if (!this.#isLoaded) await this.#load();
    this.#requireLeading();
    const { coordinator } = this;
    const revision = coordinator.revisionOf(origin.group);
    let outcome: CallResponse<CallName> | KafkaError | null;
    try {
      outcome = coordinator.call(origin, call, this.#context);
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      outcome = error;
    }
    if (coordinator.revisionOf(origin.group) !== revision) this.#wakeWaiters();
    const memberId = 'memberId' in call.request ? String(call.request.memberId) : '';
    if (outcome === null) return this.#wait(origin.group, memberId);
    if ((call.name === 'heartbeat' || call.name === 'fetched') && !(outcome instanceof KafkaError))
      return outcome;
    const assigned = ASSIGNING_CALLS.includes(call.name)
      ? coordinator.assignmentsOf(origin.group, memberId)
      : [];
    const [unstored] = await Promise.all([
      this.#write(),
      this.#holds.beforeAssignment(origin.group, assigned),
    ]);
    if (unstored.has(origin.group) && !UNSTORED_CALLS.includes(call.name))
      throw writeError(this.#replica, ErrorCode.STORAGE_FULL);
    if (outcome instanceof KafkaError) throw outcome;
    return outcome;
  }

  tick(nowMs: number): void {
    const { coordinator } = this;
    const isDue = nowMs - this.#tickedMs >= TICK_EVERY_MS && this.#replica.condition.writes === 0;
    if (isDue && this.#isLoaded && !coordinator.isEmpty) {
      this.#tickedMs = nowMs;
      // A node with many logs closes the unused ones, which would end this task.
      this.#replica.activity++;
      coordinator.tick(this.#context);
      if (coordinator.unstored.size > 0) this.#write().catch(ignoreError(ProtocolError));
    }
    if (isDue && nowMs - this.#heldMs >= HOLD_EVERY_MS) {
      this.#heldMs = nowMs;
      for (const group of coordinator.groupNames) this.#holds.start(group, coordinator.assignmentsOf(group));
    }
    this.#wakeWaiters();
  }

  stop(): void {
    this.#isStopped = true;
    this.#holds.stop();
    this.#onStop();
    this.#wakeWaiters();
  }

  #requireLeading(): void {
    if (this.#isStopped) throw new ProtocolError(ErrorCode.NOT_LEADER);
    requireWritable(this.#replica);
    if (this.#replica.group.term !== this.#term) throw new ProtocolError(ErrorCode.NOT_LEADER);
  }

  #load(): Promise<void> {
    const replica = this.#replica;
    const load = async (): Promise<void> => {
      await replica.modules.confirmed(this.#service.deadline());
      const records = await this.#store.read();
      const context = this.#context;
      for (const [group, record] of records) {
        if (record === null) this.coordinator.unstored.add(group);
        else this.coordinator.load(group, record, replica.descriptor.uid, context);
      }
      this.#isLoaded = true;
    };
    this.#loading ??= load().finally(() => {
      this.#loading = null;
    });
    return this.#loading;
  }

  /** Stores all changes so far, and confirms the leadership. Resolves with the groups that the disk refused. */
  #write(): Promise<ReadonlySet<string>> {
    assert(this.#isLoaded, 'the stored groups are loaded before one is replaced');
    const write = async (): Promise<ReadonlySet<string>> => {
      const { coordinator } = this;
      const replica = this.#replica;
      this.#nextWrite = null;
      this.#requireLeading();
      for (const group of coordinator.unstored)
        if (this.#store.append(group, coordinator.encode(group, replica.descriptor.uid)))
          coordinator.unstored.delete(group);
      const unstored = new Set(coordinator.unstored);
      await replica.modules.confirmed(this.#service.deadline());
      return unstored;
    };
    if (this.#nextWrite === null) {
      this.#nextWrite = this.#currentWrite.then(write);
      this.#currentWrite = this.#nextWrite.catch(ignoreError(ProtocolError));
    }
    return this.#nextWrite;
  }

  #wait(group: string, memberId: string): Promise<null> {
    const waitMs = Math.min(WAIT_MS_MAX, this.coordinator.sessionMsOf(group, memberId) / 3);
    return new Promise((resolve) => {
      const [revision, untilMs] = [this.coordinator.revisionOf(group), this.#service.clockMs + waitMs];
      this.#waiters.add({ group, revision, untilMs, wake: () => resolve(null) });
    });
  }

  #wakeWaiters(): void {
    const nowMs = this.#service.clockMs;
    for (const waiter of this.#waiters) {
      const isChanged = this.coordinator.revisionOf(waiter.group) !== waiter.revision;
      if (!isChanged && !this.#isStopped && nowMs < waiter.untilMs) continue;
      this.#waiters.delete(waiter);
      waiter.wake();
    }
  }
}
