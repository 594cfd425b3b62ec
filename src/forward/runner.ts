// The loop of one forward on the log's leader, for one term: it writes what is dying, lets the sender work,
// and sleeps while there is nothing to do.
//
// Invariant: every step begins with a committed position. So a leader that was replaced stops after the
// requests that it has under way.
import type { LogWait } from '../replica/read.ts';
import type { LogReplica } from '../replica/replica.ts';
import type { DeadlineQueue } from '../serve/tasks.ts';
import { ProtocolError } from '../wire/errors.ts';
import { Durability } from '../wire/ops.ts';
import type { Logs } from '../wire/session/logs.ts';
import { Alarm } from './alarm.ts';
import { UnreadableError } from '../replica/records/unpack.ts';
import { HttpSender } from './http-sender.ts';
import { DeadLetters } from './dead-letters.ts';
import { ForwardPosition } from './position.ts';
import { Backoff, FailureLog, ForwardError } from './retries.ts';
import type { Failure } from './retries.ts';
import type { Idle, Sender, SenderParts } from './sender.ts';
import { SidelogSender } from './sidelog-sender.ts';
import type { Forward } from './upstream.ts';

export interface RunnerPorts {
  /** Open for the server's own identity. */
  readonly logs: Logs;
  readonly deadlines: DeadlineQueue;
  /** In [0, 1). */
  readonly random: () => number;
}

export function mustSync(log: string): string {
  const problem = `${log} acknowledges records before it syncs, so it could give an offset out twice`;
  return `${problem}: use a log with the durability fsync`;
}

export class Runner {
  readonly forward: Forward;
  readonly failures: FailureLog;
  readonly letters: DeadLetters;
  /** Resolves when the loop has ended. */
  readonly ended: Promise<void>;
  readonly #replica: LogReplica;
  readonly #position: ForwardPosition;
  readonly #alarm: Alarm;
  readonly #sender: Sender;
  readonly #upstreamBackoff: Backoff;
  /** For reads, commits and dead letters. */
  readonly #localBackoff: Backoff;
  #seenLogStart: number;
  #isFinishing = false;
  #isStopped = false;

  constructor(forward: Forward, replica: LogReplica, { logs, deadlines, random }: RunnerPorts) {
    const { settings, upstream } = forward;
    const clockMs = (): number => replica.context.clock.monotonicMs();
    this.forward = forward;
    this.failures = new FailureLog(replica, settings.name);
    this.#replica = replica;
    this.#position = new ForwardPosition(replica, settings.name);
    this.#alarm = new Alarm(deadlines);
    this.#upstreamBackoff = new Backoff(this.failures, clockMs, random);
    this.#localBackoff = new Backoff(this.failures, clockMs, random);
    this.#seenLogStart = replica.logStart;
    this.letters = new DeadLetters(logs, settings, replica, this.#position);
    const parts: SenderParts = {
      settings,
      replica,
      position: this.#position,
      backoff: this.#upstreamBackoff,
      failures: this.failures,
      wake: () => this.#alarm.ring(),
      maySend: () => this.#isCurrent && !this.#isFinishing,
    };
    this.#sender =
      upstream.kind === 'http' ? new HttpSender(parts, upstream) : new SidelogSender(parts, upstream);
    this.ended = this.#run();
  }

  /** Why it makes no progress now; null if the last try succeeded. */
  get failure(): Failure | null {
    return this.#localBackoff.failure ?? this.#upstreamBackoff.failure;
  }

  tick(): void {
    const { logStart } = this.#replica;
    if (logStart === this.#seenLogStart) return;
    this.#seenLogStart = logStart;
    this.#alarm.ring();
  }

  /** Tries again now, because time is short. */
  hurry(): void {
    this.#localBackoff.hurry();
    this.#upstreamBackoff.hurry();
    this.#alarm.ring();
  }

  /** Somebody waits for the forward, and the cause of its pause may have passed. */
  awaited(): void {
    if (this.#localBackoff.cutShort() || this.#upstreamBackoff.cutShort()) this.#alarm.ring();
  }

  /** An administrator has changed the position or the origin. */
  changed(): void {
    this.#localBackoff.reset();
    this.#upstreamBackoff.reset();
    this.#alarm.ring();
  }

  /** Sends nothing new, and ends once the answers under way have moved the position. */
  finish(): void {
    this.#isFinishing = true;
    this.#alarm.ring();
  }

  stop(): void {
    this.#isStopped = true;
    this.#alarm.ring();
  }

  get #isCurrent(): boolean {
    return !this.#isStopped && this.#position.isLeading;
  }

  async #run(): Promise<void> {
    const backoff = this.#localBackoff;
    while (this.#isCurrent) {
      if (backoff.isPausing) {
        if (this.#isFinishing) return;
        await this.#alarm.sleep(backoff.untilMs);
        continue;
      }
      try {
        if (!(await this.#step())) return;
      } catch (error) {
        if (!(error instanceof ProtocolError || error instanceof ForwardError)) throw error;
        const kind = error instanceof ForwardError ? error.kind : 'retrying';
        if (this.#isCurrent) backoff.failed({ kind, message: error.message });
      }
    }
  }

  /** False when it has finished. */
  async #step(): Promise<boolean> {
    const position = this.#position;
    const { descriptor } = this.#replica;
    position.create();
    const row = await position.committed();
    if (this.#isStopped || (this.#isFinishing && (!this.#sender.isBusy || row.dying !== null))) return false;
    if (descriptor.settings.durability !== Durability.FSYNC) {
      throw new ForwardError('held', mustSync(descriptor.name));
    }
    // An administrator's change may have been staged while this call was resumed.
    if (!position.isAt(row)) return true;
    const { committedBytes } = this.#replica;
    let idle: Idle | null = null;
    try {
      if (row.dying !== null) await this.letters.write();
      else idle = await this.#sender.step(row);
    } catch (error) {
      if (!(error instanceof UnreadableError)) throw error;
      position.lose(row, error.next, error.message);
    }
    this.#localBackoff.succeeded();
    if (idle !== null) await this.#sleep(idle, committedBytes);
    return true;
  }

  /** `committedBytes`: from before the sender looked at the log's end. */
  async #sleep({ untilMs, wantsRecords }: Idle, committedBytes: number): Promise<void> {
    if (!wantsRecords) return this.#alarm.sleep(untilMs);
    if (this.#replica.committedBytes !== committedBytes) return;
    const { readers } = this.#replica;
    const wake = (): void => {
      readers.removeWait(wait);
      this.#alarm.ring();
    };
    const wait: LogWait = { wakeBytes: committedBytes + 1, ticket: 0, advance: wake, fail: wake };
    readers.addWait(wait);
    await this.#alarm.sleep(untilMs);
    readers.removeWait(wait);
  }
}
