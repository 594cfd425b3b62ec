// The interfaces of the combined simulation, and the context that its features and deployments share.
import type { Node } from '../../../src/node/node.ts';
import type { NodeService } from '../../../src/serve/service.ts';
import { ErrorCode, ProtocolError } from '../../../src/wire/errors.ts';
import { DEFAULT_SETTINGS, type Logs } from '../../../src/wire/session/logs.ts';
import type { Prng } from '../../support/prng.ts';
import { ADMIN, type Stage } from '../delivery/stage.ts';
import type { SimProcess } from '../node/process.ts';
import { type Rollback, type Span, Timeline } from './timeline.ts';

export const STALL_MS_MAX = 30_000;
const CALL_MS_MAX = STALL_MS_MAX + 5_000;

export type Action = () => Promise<unknown>;

/** Moves a record from one log to another on demand, so that a backup can be taken at the worst moment. */
export interface Handoff {
  /** The log that receives the record. */
  readonly target: string;
  /** Puts a record into the log that will release it. */
  prepare(): Promise<void>;
  /** Appends an unrelated record to the target. */
  appendToTarget(): Promise<void>;
  /** Resolves once the target has the record, and the other log has released it. */
  perform(): Promise<void>;
}

/** A feature takes part in the simulation by implementing this interface. world.ts lists the features. */
export interface Feature {
  /** Creates the feature's logs and settings. It is called again after a log was deleted. */
  setUp?(): Promise<void>;
  /** Starts the feature's clients, usually with `Mix.whileFaulty` and `Mix.forever`. */
  start(): void;
  /** Starts the part of the feature that runs inside each server process. */
  attach?(server: Server): void;
  /** The logs whose disk writes may stall. */
  readonly logs?: readonly string[];
  /** The logs that the operator may delete and create again. */
  readonly replaceableLogs?: readonly string[];
  /** Used before `start`, in the runs that open with a restore. */
  readonly handoff?: Handoff;
  /** Waits until the feature has no work left, and checks that everything is accounted for. */
  finish(): Promise<void>;
}

export interface Deployment {
  start(): void;
  beginFaults(): void;
  /** Blocks a process, the object store, or the disk writes of `log`. */
  stall(log: string, ms: number): void;
  /** Performs a restore or a takeover, if the deployment has one. */
  recover(): Promise<void>;
  /** Restores a backup that begins while one replica lacks the record of `handoff`. It needs a healthy cluster. */
  recoverAfter?(handoff: Handoff): Promise<void>;
  heal(): void;
  /** Runs the deployment's own checks after all features have finished. */
  finish?(): Promise<void>;
}

export interface Server {
  readonly process: SimProcess;
  readonly node: Node;
  readonly service: NodeService;
  /** The callbacks to run when the process stops serving. */
  readonly onEnd: Set<() => void>;
}

export interface Ack<T> extends Span {
  readonly value: T;
}

type Request<T> = (logs: Logs, server: Server) => Promise<T>;

export class Mix {
  readonly stage: Stage;
  readonly prng: Prng;
  readonly rollbacks: Rollback[] = [];
  /** The times at which a server began an orderly shutdown. */
  readonly shutdownsMs: number[] = [];
  /** The logs that receive records from other logs. */
  readonly targetLogs = new Set<string>();
  /** The loops that `whileFaulty` has started. */
  readonly loops: Promise<void>[] = [];
  /** Once it is false, no faults happen, and every handler succeeds. */
  isFaulty = true;
  /** The last error of any request, for the message of a liveness failure. */
  lastError = '';
  onServer: (server: Server) => void = () => {};
  readonly #servers = new Set<Server>();

  constructor(stage: Stage) {
    this.stage = stage;
    this.prng = stage.prng.fork();
  }

  get nowMs(): number {
    return this.stage.nowMs;
  }

  timeline(log: string): Timeline {
    return new Timeline(this.rollbacks, log);
  }

  /** Traces an event, and counts it in the simulator's summary. */
  note(event: string, details = ''): void {
    this.stage.counters.ended(event, 0);
    this.stage.say(`mix: ${event} ${details}`);
  }

  addServer({ process, node, service }: Omit<Server, 'onEnd'>): void {
    const server = { process, node, service, onEnd: new Set<() => void>() };
    this.#servers.add(server);
    this.onServer(server);
  }

  /** Ends the calls of the servers that have exited, and of the one that is about to close its logs. */
  removeServers(closing: SimProcess | null = null): void {
    if (closing !== null) this.shutdownsMs.push(this.nowMs);
    for (const server of this.#servers) {
      if (server.process.alive && server.process !== closing) continue;
      this.#servers.delete(server);
      for (const end of server.onEnd) end();
    }
  }

  sleepUpTo(ms: number): Promise<void> {
    return this.stage.sleep(1 + this.prng.next(ms));
  }

  whileFaulty(pauseMsMax: number, action: Action): void {
    const loop = this.#repeat(pauseMsMax, action, () => this.isFaulty);
    this.loops.push(loop);
  }

  forever(pauseMsMax: number, action: Action): void {
    void this.#repeat(pauseMsMax, action, () => true);
  }

  async #repeat(pauseMsMax: number, action: Action, continues: () => boolean): Promise<void> {
    try {
      for (await this.sleepUpTo(pauseMsMax); continues(); await this.sleepUpTo(pauseMsMax)) await action();
    } catch (error) {
      this.stage.failed(error);
    }
  }

  /** Sends a request to any running server. Resolves with null if it fails, whatever its outcome. */
  async call<T>(request: Request<T>): Promise<Ack<T> | null> {
    const running = [...this.#servers].filter(({ process }) => process.alive && process.awake);
    if (running.length === 0) return this.sleepUpTo(300).then(() => null);
    const server = this.prng.pick(running);
    const logs = server.service.open(ADMIN);
    const sentMs = this.nowMs;
    this.stage.counters.operations++;
    let abandon = (): void => {};
    try {
      return await new Promise((resolve, reject) => {
        abandon = () => resolve(null);
        server.onEnd.add(abandon);
        this.stage.scheduler.after(CALL_MS_MAX * 1000, abandon);
        request(logs, server).then(
          (value) => resolve(server.process.alive ? { value, sentMs, ackedMs: this.nowMs } : null),
          reject,
        );
      });
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.lastError = `${error.code}: ${error.message}`;
      this.stage.counters.ended('request', error.status);
      this.stage.say(`mix: a request to ${server.process.name} fails with ${this.lastError}`);
      return null;
    } finally {
      server.onEnd.delete(abandon);
      server.process.later(1, () => logs.end());
    }
  }

  /** Retries a request until it succeeds. An error that persists fails the run's liveness check. */
  async retry<T>(request: Request<T>): Promise<Ack<T>> {
    for (; ; await this.sleepUpTo(300)) {
      const ack = await this.call(request);
      if (ack !== null) return ack;
    }
  }

  async createLog(log: string): Promise<void> {
    await this.retry((logs) => logs.create(log, DEFAULT_SETTINGS).catch(ignore(ErrorCode.LOG_EXISTS)));
  }
}

/** Returns a rejection handler that turns the given errors into null. */
export function ignore(...codes: number[]): (error: unknown) => null {
  return (error) => {
    if (error instanceof ProtocolError && codes.includes(error.status)) return null;
    throw error;
  };
}
