// Runs the message move tasks of an SQS dead-letter queue on its leader. A task claims visible messages,
// appends them to their destination, and then deletes them. The tasks are replicated, so the next leader
// continues a running one.
//
// Invariant: a message is deleted only after its copy is committed.
import { GroupChangeType } from '../../../replica/modules/groups/group-changes.ts';
import { withMoveTask } from '../../../replica/modules/groups/group-rows.ts';
import { ORIGINS } from '../../../replica/modules/forwards/origins.ts';
import { sourcesOf } from '../../../serve/permissions/sources.ts';
import { splitDeadHeaders } from '../../../wire/dead-letter.ts';
import { ErrorCode, ignoreError, ProtocolError } from '../../../wire/errors.ts';
import { type ClaimedRecord, contentOf, Outcome, QUEUE_GROUP, Settle } from '../../../wire/groups/groups.ts';
import { readToken } from '../../../wire/groups/tokens.ts';
import { NONE } from '../../../wire/limits.ts';
import { MoveAction, MoveStatus, type MoveTask } from '../../../wire/groups/move-tasks.ts';
import { MOVE_TASKS } from '../../../wire/operations/move-tasks.ts';
import type { Logs } from '../../../wire/session/logs.ts';
import type { Identity } from '../../../wire/session/ports.ts';
import type { Dispatcher } from '../dispatcher.ts';
import type { Leader } from '../leader.ts';
import { appendCopies, type DeadMessage } from './move.ts';
import { findQueue } from './redrive.ts';
import { wrongState } from './waiting-letters.ts';
import { workerRef, UNKNOWN_WORKER } from '../workers.ts';

const STEP_MESSAGES_MAX = 100;
const STEP_BYTES_MAX = 256 * 1024;
/** After a crash, the next leader waits this long for the messages of the interrupted step. */
const LEASE_MS = 10_000;
/** The pause after a transient error, and while all remaining messages are in flight. */
const PAUSE_MS = 1_000;
const ID_SIZE = 8;

export class MoveTasks {
  readonly #leader: Leader;
  readonly #dispatcher: Dispatcher;
  /** Newest first. Only the first can be running. */
  #tasks: MoveTask[];
  #isStepping = false;
  #stepAtMs = 0;

  constructor(leader: Leader, dispatcher: Dispatcher) {
    this.#leader = leader;
    this.#dispatcher = dispatcher;
    this.#tasks = dispatcher.group.moveTasks;
  }

  get all(): MoveTask[] {
    return this.#tasks;
  }

  get isRunning(): boolean {
    return this.#tasks[0]?.status === MoveStatus.RUNNING;
  }

  /** The leader must be able to stage changes. @throws ProtocolError */
  start(identity: Identity, destination: string, rate: number): void {
    const { context, replica } = this.#leader;
    if (this.isRunning)
      throw wrongState(`a move task of ${replica.name} is running: wait for it, or cancel it`);
    const end = replica.overlay.nextOffset;
    const id = context.randomBytes(ID_SIZE).toString('hex');
    const counts = { end, toMove: this.#dispatcher.group.backlog(end), moved: 0 };
    const request = { owner: identity.name, destination, rate, startedAt: context.clock.nowMs() };
    const task = { id, status: MoveStatus.RUNNING, ...request, ...counts, failure: '' };
    this.#checkPermissions(task, destination === '' ? [] : [destination]);
    this.#stepAtMs = 0;
    this.#save(task);
  }

  /** A step in progress still completes. @throws ProtocolError */
  cancel(id: string): void {
    const [task] = this.#tasks;
    if (task?.id !== id || !this.isRunning) throw wrongState('only a running move task can be canceled');
    this.#save({ ...task, status: MoveStatus.CANCELLED });
    if (!this.#isStepping) void this.#leader.service.asServer((logs) => this.#recountSources(logs));
  }

  tick(): void {
    if (!this.isRunning || this.#isStepping || !this.#mayStage || this.#leader.nowMs < this.#stepAtMs) return;
    this.#isStepping = true;
    void this.#leader.service
      .asServer((logs) => this.#step(logs, this.#tasks[0]!))
      .then(() => {
        this.#isStepping = false;
        this.tick();
      });
  }

  get #mayStage(): boolean {
    return this.#dispatcher.letters.mayStage;
  }

  async #step(logs: Logs, task: MoveTask): Promise<void> {
    const beganMs = this.#leader.nowMs;
    const claimed: ClaimedRecord[] = [];
    this.#stepAtMs = Infinity;
    try {
      claimed.push(...(await this.#claim(task)));
      const count = claimed.length;
      while (claimed.length > 0) await this.#moveFirstRun(logs, task, claimed);
      const { group } = this.#dispatcher;
      const isDone = group.lowestOffset >= task.end;
      if (isDone) this.#finish(task, MoveStatus.COMPLETED, '');
      this.#stepAtMs = beganMs + (count === 0 ? PAUSE_MS : (1000 * count) / (task.rate || Infinity));
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#settle(claimed, Settle.RELEASE);
      if (!error.retriable && error.status !== ErrorCode.LOG_STOPPED)
        this.#finish(task, MoveStatus.FAILED, error.message);
      this.#stepAtMs = this.#leader.nowMs + PAUSE_MS;
    }
    if (this.#tasks[0]!.id !== task.id || !this.isRunning) await this.#recountSources(logs);
  }

  #claim({ owner, rate, end }: MoveTask): Promise<ClaimedRecord[]> {
    return new Promise((resolve, reject) => {
      const claim = {
        worker: workerRef(UNKNOWN_WORKER, owner, 'move task'),
        maxRecords: Math.min(rate || Infinity, STEP_MESSAGES_MAX),
        maxBytes: STEP_BYTES_MAX,
        leaseMs: LEASE_MS,
        below: end,
        isReceive: true,
        mayTake: true,
        taken: () => {},
        deliver: ({ records }: { records: ClaimedRecord[] }) => {
          resolve(records);
          return true;
        },
        refuse: reject,
        askAgain: () => reject(new ProtocolError(ErrorCode.LEADERSHIP_LOST)),
      };
      this.#dispatcher.add(claim);
      this.#dispatcher.hurry(claim);
    });
  }

  /** Moves the leading messages that have the same destination, and removes them from `claimed`. */
  async #moveFirstRun(logs: Logs, task: MoveTask, claimed: ClaimedRecord[]): Promise<void> {
    const { name } = this.#leader.replica;
    const first = deadMessageOf(claimed[0]!);
    const destination = task.destination || this.#sourceOf(first);
    if (first.isLost) throw wrongState(`the message at offset ${first.offset} has lost its body: delete it`);
    const messages = claimed.map(deadMessageOf);
    const end = messages.findIndex(
      (one) => one.isLost || (task.destination === '' && one.source !== destination),
    );
    const run = end < 0 ? messages : messages.slice(0, end);
    this.#checkPermissions(task, [destination]);
    const queue = await findQueue(logs, destination);
    if (queue === null)
      throw wrongState(`AWS.SimpleQueueService.NonExistentQueue: there is no queue ${destination}`);
    const target = await appendCopies(logs, name, queue, run);
    await this.#leader.noteHandoff(logs, target);
    const moved = this.#settle(claimed.splice(0, run.length), Settle.DONE);
    const current = this.#tasks[0]!;
    if (moved > 0 && current.id === task.id) this.#save({ ...current, moved: current.moved + moved });
  }

  /**
   * Returns the queue that a dead letter came from. Any producer can forge the header that names it, so the
   * name must be a known source of this dead-letter queue.
   */
  #sourceOf({ source, offset }: ParsedMessage): string {
    if (source !== undefined && this.#sources.has(source)) return source;
    const problem = `CouldNotDetermineMessageSource: the message at offset ${offset} came from no other queue`;
    throw wrongState(`${problem}: delete it, or give the task a DestinationArn`);
  }

  get #sources(): ReadonlySet<string> {
    return this.#leader.replica.modules.view(ORIGINS).sources;
  }

  /** Runs for each step, because the policy and the queue's sources may change. @throws ProtocolError */
  #checkPermissions({ owner }: MoveTask, destinations: readonly string[]): void {
    const { replica, service } = this.#leader;
    const { policy, judged } = service.parts;
    const identity = { name: owner, mechanism: 'local', admin: false } as const;
    const check = (permission: 'consume' | 'produce', log: string): void => {
      if (policy.allows(identity, permission, log)) return;
      judged(identity, MOVE_TASKS.op, log, false);
      const message = `"${owner}" lacks the permission ${permission} on ${log}`;
      throw new ProtocolError(ErrorCode.FORBIDDEN, { message });
    };
    for (const log of destinations) check('produce', log);
    for (const log of [replica.name, ...sourcesOf(replica)]) check('consume', log);
  }

  /** Returns how many messages were settled. The others become visible again when their leases end. */
  #settle(records: readonly ClaimedRecord[], action: Settle): number {
    if (records.length === 0 || !this.#mayStage) return 0;
    const { replica, nowMs } = this.#leader;
    const requests = records.map(({ token }) => {
      return { token: readToken(token, replica.uid), action, delayMs: NONE, error: '' };
    });
    this.#dispatcher.catchUp();
    return this.#dispatcher.schedule.settle(requests, nowMs).filter((one) => one === Outcome.OK).length;
  }

  #finish({ id }: MoveTask, status: MoveStatus, failure: string): void {
    const current = this.#tasks[0]!;
    if (current.id === id && this.isRunning && this.#mayStage) this.#save({ ...current, status, failure });
  }

  #save(task: MoveTask): void {
    const { group } = this.#dispatcher;
    this.#dispatcher.upgrade();
    this.#tasks = withMoveTask(this.#tasks, task);
    this.#leader.stage({ type: GroupChangeType.MOVE_TASK, groupId: group.id, task });
  }

  /**
   * Asks each source queue to recount its waiting dead letters. Errors are ignored, because this only
   * corrects statistics, and the next `retry-dead` recounts too.
   */
  async #recountSources(logs: Logs): Promise<void> {
    if (!this.#leader.leads) return;
    const request = { group: QUEUE_GROUP, action: MoveAction.RECOUNT, id: '', destination: '', rate: 0 };
    for (const log of [...this.#sources]) {
      await logs.invoke(MOVE_TASKS, { ...request, log }).catch(ignoreError(ProtocolError));
    }
  }
}

interface ParsedMessage extends DeadMessage {
  /** The log in which the message died last, according to its headers. */
  readonly source: string | undefined;
  readonly isLost: boolean;
}

function deadMessageOf({ record, offset, appendTime }: ClaimedRecord): ParsedMessage {
  const content = contentOf(record)!;
  const isLetter = content.headers[0]?.[0] === 'dead-log';
  const { facts, own } = isLetter ? splitDeadHeaders(content.headers) : { facts: {}, own: content.headers };
  const { log: source, record: state } = facts as Record<string, string | undefined>;
  const headers = own.length === 0 ? undefined : own;
  return { offset, appendTime, record: { ...content, headers }, source, isLost: state === 'lost' };
}
