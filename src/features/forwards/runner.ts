// The loop of one forward on the log's leader, for one term. It writes dead letters for dying records, drives
// the sender, and sleeps while there is nothing to do.
//
// Invariant: every step starts from a committed position (but see run-ahead.ts). A deposed leader therefore
// sends nothing beyond the requests that it already has in flight.
import type { Replicas } from '../../node/logs/replicas.ts';
import { FORWARDS, type ForwardRow } from '../../replica/modules/forwards/forwards.ts';
import type { LogWait } from '../../replica/read.ts';
import { UnreadableError } from '../../replica/records/unpack.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { NodeService } from '../../serve/service.ts';
import type { DeadlineQueue } from '../../serve/tasks.ts';
import { ProtocolError } from '../../wire/errors.ts';
import { Durability } from '../../wire/ops.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { Alarm } from './alarm.ts';
import { DeadLetters } from './dead-letters/dead-letters.ts';
import { driverFor, type TargetDriver } from './drivers.ts';
import { RateLimit } from './pacing.ts';
import { ForwardPosition } from './position.ts';
import type { LetterExpiry } from '../dead-letters/expiry.ts';
import { LetterHold } from '../dead-letters/hold.ts';
import { Redriver } from './redrive/redriver.ts';
import { LetterRequests } from './redrive/requests.ts';
import { lowestQueued, queuedCount } from './redrive/state.ts';
import { RefusalRun } from './refusals.ts';
import { Backoff, FailureLog, ForwardError } from './retries.ts';
import type { Failure } from './retries.ts';
import type { Idle, SenderParts } from './sender.ts';
import type { ForwardSettings } from './settings.ts';
import type { TargetWatch } from './sidelog-target/target-watch.ts';
import { holdForRename } from './status/orphans.ts';
import type { Forward } from './upstream.ts';
import { letterExpiryOf } from './redrive/expiry.ts';

/**
 * How long the response to a wait is delayed for the upstream check. A check that finishes later counts at
 * the next poll.
 */
const CHECK_TIMEOUT_MS = 400;

export interface RunnerPorts {
  /** Access to the logs, with the server's own permissions. */
  readonly logs: Logs;
  readonly service: NodeService;
  readonly deadlines: DeadlineQueue;
  readonly replicas: Pick<Replicas, 'mark'>;
  /** All forwards of this node. */
  readonly configured: readonly ForwardSettings[];
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
}

export function mustSync(log: string): string {
  const problem = `${log} acknowledges records before it syncs, so it could assign an offset twice`;
  return `${problem}: use a log with the durability fsync`;
}

export class Runner {
  readonly forward: Forward;
  readonly failures: FailureLog;
  readonly refusals: RefusalRun;
  readonly letters: DeadLetters;
  readonly #replica: LogReplica;
  readonly #ports: RunnerPorts;
  readonly #parts: SenderParts;
  readonly #position: ForwardPosition;
  readonly #alarm: Alarm;
  readonly #driver: TargetDriver;
  readonly #upstreamBackoff: Backoff;
  /** The backoff for failed reads, commits and dead-letter writes. */
  readonly #localBackoff: Backoff;
  readonly #loop: Promise<void>;
  readonly hold: LetterHold;
  readonly #letterExpiry: LetterExpiry;
  /** Created when dead letters are first queued. */
  #redriver: Redriver | null = null;
  #seenLogStart: number;
  #hasBegun = false;
  #isFinishing = false;
  #isStopped = false;

  constructor(forward: Forward, replica: LogReplica, ports: RunnerPorts) {
    const { settings, upstream } = forward;
    const { logs, deadlines, random } = ports;
    const clockMs = (): number => replica.context.clock.monotonicMs();
    this.forward = forward;
    this.failures = new FailureLog(replica, settings.name);
    this.refusals = new RefusalRun(replica, settings);
    this.#replica = replica;
    this.#ports = ports;
    this.#position = new ForwardPosition(replica, settings.name);
    this.#alarm = new Alarm(deadlines);
    this.#upstreamBackoff = new Backoff(this.failures, clockMs, random);
    this.#localBackoff = new Backoff(this.failures, clockMs, random);
    this.#seenLogStart = replica.logStart;
    this.letters = new DeadLetters(ports, forward, replica, this.#position);
    this.hold = holdOf(forward, replica, logs);
    this.#letterExpiry = letterExpiryOf(settings, replica, logs, this.#position);
    this.#parts = {
      settings,
      replica,
      position: this.#position,
      backoff: this.#upstreamBackoff,
      failures: this.failures,
      refusals: this.refusals,
      rateLimit: new RateLimit(settings.rate ?? 0),
      clockMs,
      wake: () => this.#alarm.ring(),
      maySend: () => this.#isCurrent && !this.#isFinishing,
    };
    this.#driver = driverFor(upstream, this.#parts, ports);
    this.#loop = this.#run();
  }

  /** Undefined unless the target may be a log of this cluster. */
  get target(): TargetWatch | undefined {
    return this.#driver.watch;
  }

  /** Why the forward is not making progress, or null if the last attempts succeeded. */
  get failure(): Failure | null {
    return this.#backoffs.find(({ failure }) => failure !== null)?.failure ?? null;
  }

  /** Resolves when its loops have ended. */
  get ended(): Promise<void> {
    return this.#loop.then(() => this.#redriver?.ended);
  }

  get letterRequests(): LetterRequests {
    return new LetterRequests(this.#ports.logs, this.forward.settings.deadLetterLog, this.#position);
  }

  get #backoffs(): Backoff[] {
    const own = [this.#localBackoff, this.#upstreamBackoff];
    return this.#redriver === null ? own : [...own, this.#redriver.backoff];
  }

  tick(): void {
    if (this.#isCurrent) {
      this.hold.tick();
      this.#letterExpiry.tick();
      this.target?.tick();
    }
    const { logStart } = this.#replica;
    if (logStart === this.#seenLogStart) return;
    this.#seenLogStart = logStart;
    this.#alarm.ring();
  }

  /** Retries immediately, because the process is about to exit. */
  hurry(): void {
    for (const backoff of this.#backoffs) backoff.hurry();
    this.#wake();
  }

  /**
   * Cuts the backoff short when a client waits for the forward, because the cause of the failure may be gone.
   */
  awaited(): void {
    if (this.#backoffs.filter((backoff) => backoff.cutShort()).length > 0) this.#wake();
  }

  /**
   * Makes the sender verify that an upstream sidelog still has everything that was sent. Resolves with the
   * monotonic time of the last successful check, or with Infinity if there is nothing to verify.
   */
  async checkUpstream(): Promise<number> {
    const { check } = this.#driver;
    const row = this.#replica.state.modules.of(FORWARDS).get(this.forward.settings.name);
    const { confirmed = 0, position = 0 } = row ?? {};
    if (check === undefined || confirmed === 0) return Infinity;
    if (position < this.#replica.committedEnd) return check.passedAtMs;
    check.isWanted = true;
    this.#alarm.ring();
    await check.next(CHECK_TIMEOUT_MS);
    return check.passedAtMs;
  }

  /** Called after an administrator has changed the position, the origin or the queue of dead letters. */
  changed(): void {
    for (const backoff of this.#backoffs) backoff.reset();
    this.#wake();
  }

  /**
   * Stops sending new requests. The loop ends once the responses to in-flight requests have advanced the
   * position.
   */
  finish(): void {
    this.#isFinishing = true;
    this.#wake();
  }

  stop(): void {
    this.#isStopped = true;
    this.#wake();
  }

  #wake(): void {
    this.#alarm.ring();
    if (this.#hasBegun && this.#isCurrent && queuedCount(this.#position.redrive) > 0) {
      this.#redriver ??= new Redriver(this.#parts, this.#driver.letterSender, this.#ports);
    }
    this.#redriver?.wake();
  }

  /** The positions in this log whose forwards this node's settings lack. */
  get #orphans(): ForwardRow[] {
    const configured = this.#ports.configured.filter(({ log }) => log === this.#replica.name);
    const rows = this.#replica.state.modules.of(FORWARDS).list();
    return rows.filter((row) => !configured.some(({ name }) => name === row.name));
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

  /** Returns false when the loop should end. */
  async #step(): Promise<boolean> {
    const position = this.#position;
    position.create();
    const { sender, runAhead } = this.#driver;
    const row = runAhead?.allows(position.row) ? position.row : await position.committed();
    if (this.#isStopped || (this.#isFinishing && (!sender.isBusy || row.dying !== null))) return false;
    if (!this.#hasBegun) this.#begin(row);
    // An administrator's change may have been staged during the await above.
    if (!position.isAt(row)) return true;
    const { committedBytes } = this.#replica;
    let idle: Idle | null = null;
    try {
      if (row.dying !== null) await this.letters.write();
      else idle = await sender.step(row);
    } catch (error) {
      if (!(error instanceof UnreadableError)) throw error;
      position.lose(row, error.next, error.message);
    }
    this.#localBackoff.succeeded();
    if (idle !== null) await this.#sleep(idle, committedBytes);
    return true;
  }

  /** Throws ForwardError while nothing may be sent. */
  #begin(row: ForwardRow): void {
    const { descriptor } = this.#replica;
    if (descriptor.settings.durability !== Durability.FSYNC) {
      throw new ForwardError('held', mustSync(descriptor.name));
    }
    const renameHold = holdForRename(row, this.#orphans, this.#replica.logStart);
    if (renameHold !== null) throw new ForwardError('held', renameHold);
    this.#driver.begin?.(row);
    this.#hasBegun = true;
    this.#wake();
  }

  /**
   * Sleeps until `untilMs`, or until new records commit if the sender wants them. Read `committedBytes`
   * before the sender looks for records, or a commit in between would not end the sleep.
   */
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

function holdOf({ settings }: Forward, replica: LogReplica, logs: Logs): LetterHold {
  return new LetterHold(
    { log: replica.name, kind: 'forward', name: settings.name },
    {
      logs,
      clock: replica.context.clock,
      deadLog: () => settings.deadLetterLog,
      lowestNeeded: () => lowestQueued(replica.modules.view(FORWARDS).redriveOf(settings.name)),
    },
  );
}
