// What the service keeps per connection: its reads, its requests that wait for a log to be opened, and the logs that it
// uses. Made at the first request of a session.
//
// Reads and lists are answered only while the connection takes output and few disk reads are under way for it. Others
// are postponed here, in order. Postponed and waiting requests count as output, so the server soon stops reading from a
// client that does not read.
//
// Invariant: postponed requests are woken by `resume`, after every drain and after every disk read.
import type { NodeContext } from '../node/context.ts';
import type { Place } from '../node/directory.ts';
import type { LogSlot } from '../node/logs/opener.ts';
import type { LogReplica } from '../replica/replica.ts';
import { Reader, Writer, unpooled } from '../wire/bytes.ts';
import { ErrorCode, optionsOf } from '../wire/errors.ts';
import type { ErrorOptions, ProtocolError } from '../wire/errors.ts';
import { TIMEOUT_MS_DEFAULT, TIMEOUT_MS_MAX } from '../wire/limits.ts';
import type { Op } from '../wire/ops.ts';
import { Exchange } from '../wire/session/exchange.ts';
import type { Service, Session } from '../wire/session/ports.ts';
import type { Policy } from './permissions/policy.ts';
import type { Lane } from './relay/lane.ts';
import type { DeadlineQueue, ServiceTask } from './tasks.ts';

/** The service, with the parts that decide which node handles a request. */
interface RoutingService extends Service {
  readonly forwarder: { mustPass(op: Op, place: Place, isForwarded: boolean): boolean };
  find(name: string, uid: string): Place | null;
}

/** Disk reads under way for one connection: with two, the next one is ready while one is sent. */
const STORED_READS_MAX = 2;

/** Logs that a connection remembers by name. */
const USES_MAX = 64;

/** A read that may need the disk. */
export interface StoredReader {
  readonly replica: LogReplica;
  /** A disk read is under way for it. */
  reading: boolean;
  /** It needs no result any more. */
  readonly done: boolean;
  readFailed(error: unknown): void;
}

/** A request whose answer is made only when the connection takes output. */
export interface Postponed {
  advance(): void;
}

/** A FETCH, served from a replica here or from another node. */
export interface Fetching {
  readonly waiting: boolean;
  /** Ends its wait. */
  expire(): void;
  /** It shall not begin to wait. */
  hurry(): void;
  fail(code: ErrorCode, options?: ErrorOptions): void;
  /** Forgets it without an answer. */
  drop(): void;
}

/** A PRODUCE for a name that this node did not know when it came. */
export interface Held {
  /** What the directory has said; null = nothing yet. */
  refusal: readonly [ErrorCode, ErrorOptions] | null;
  goOn(place: Place | null): void;
}

/** A subscription, served from a replica here or from another node. */
export interface Subscribed {
  /** Delivers what credit and the connection allow. */
  pump(): void;
  addCredit(bytes: number): void;
  fail(code: ErrorCode, options?: ErrorOptions): void;
  /** Forgets it without an answer. */
  drop(): void;
}

/** Requests that this node makes for a client, with its rights. No quota counts them again. */
export class Errand extends Exchange {}

export class Client {
  readonly session: Session;
  readonly deadlines: DeadlineQueue;
  readonly waitsMax: number;
  readonly fetches = new Map<number, Fetching>();
  readonly subscriptions = new Map<number, Subscribed>();
  /** Requests that wait for a log to be opened, or for work on the catalog. */
  readonly tasks = new Map<number, ServiceTask>();
  /** By name, in the order in which they came. */
  readonly held = new Map<string, Held[]>();
  /** The log that the last PRODUCE named. */
  lastUse: LogUse | null = null;
  /** Bytes of records that are claimed for it, and wait for the commit of their claims. */
  claimedBytes = 0;
  /** The connection ended, or its peer's side of it. */
  gone = false;
  readonly policy: Policy;
  readonly #service: RoutingService;
  readonly #context: NodeContext;
  readonly #uses = new Map<string, LogUse>();
  #postponed: Postponed[] = [];
  #lagging = new Set<Subscribed>();
  #storedReads = 0;
  #unsettled = 0;

  constructor(
    service: RoutingService, session: Session, deadlines: DeadlineQueue, context: NodeContext, waitsMax: number, policy: Policy,
  ) {
    this.#service = service;
    this.policy = policy;
    this.session = session;
    this.deadlines = deadlines;
    this.#context = context;
    this.waitsMax = waitsMax;
  }

  /** Answers a request with an error, and counts it. */
  fail(id: number, op: Op, code: ErrorCode, options: ErrorOptions = {}): void {
    this.#context.counters.error(code);
    this.session.error(id, op, code, options);
  }

  /** Gives a request that has had no effect to the service again, because another node has to answer it. */
  askAgain(id: number, op: Op, write: (w: Writer) => void): void {
    const w = new Writer();
    write(w);
    this.#service.request(this.session, op, id, new Reader(w.view()));
  }

  /** Whether `askAgain` would send a request about this replica's log elsewhere, or refuse it. */
  wouldPass(op: Op, { name, descriptor }: LogReplica): boolean {
    const place = this.#service.find(name, descriptor.uid);
    return place === null || this.#service.forwarder.mustPass(op, place, this.session.isForwarded);
  }

  /** Passes an error on. */
  refuse(id: number, op: Op, error: ProtocolError): void {
    this.fail(id, op, error.status as ErrorCode, optionsOf(error));
  }

  /** Whether a read may put more into the connection's output now. */
  get mayRead(): boolean {
    return this.session.wantsData && this.#storedReads < STORED_READS_MAX;
  }

  /** Lowers the size of a read to what the node's memory allows now. */
  readSize(bytesMax: number): number {
    return Math.min(bytesMax, this.session.memory?.readSizeMax() ?? bytesMax);
  }

  /** Whether the result of a read fits the node's memory. Otherwise the read must be repeated after `resume`. */
  admitData(bytes: number): boolean {
    return this.session.memory?.admitData(bytes) ?? true;
  }

  /** Postpones a request until the connection takes output. With `isBegun` it goes on before all others. */
  postpone(request: Postponed, isBegun = false): void {
    if (isBegun) this.#postponed.unshift(request);
    else this.#postponed.push(request);
    this.#countPostponed();
  }

  addTask(task: ServiceTask): void {
    this.tasks.set(task.id, task);
    this.#countPostponed();
  }

  removeTask(task: ServiceTask): void {
    if (this.tasks.get(task.id) !== task) return;
    this.tasks.delete(task.id);
    this.#countPostponed();
  }

  /** Counts a request that waits for its log, and is neither a task nor postponed, until `settled`. */
  unsettled(): void {
    this.#unsettled++;
    this.#countPostponed();
  }

  settled(): void {
    this.#unsettled--;
    this.#countPostponed();
  }

  #countPostponed(): void {
    this.session.postponed(this.#postponed.length + this.tasks.size + this.#unsettled);
  }

  /**
   * Looks something up in a log's files for a request, and goes on with the result. If it fails, the error is the
   * answer.
   */
  ask<T>(log: LogReplica, op: Op, id: number, question: () => Promise<T>, then: (answer: T) => void): void {
    log.pin();
    this.unsettled();
    const ended = (): void => {
      log.unpin();
      this.settled();
    };
    this.#inTurn(question).then(
      (answer) => {
        ended();
        then(answer);
      },
      (error: unknown) => {
        ended();
        const { code, options } = log.readFailure(error);
        this.fail(id, op, code, options);
      },
    );
  }

  lag(subscription: Subscribed): void {
    this.#lagging.add(subscription);
  }

  /** Reads from disk for `reader`, within the node's limit. Then `reader` goes on, and after it postponed requests. */
  readStored<T>(reader: StoredReader, read: () => Promise<T>, then: (result: T) => void): void {
    this.#storedReads++;
    reader.replica.pin();
    reader.reading = true;
    const ended = (tell: () => void): void => {
      reader.reading = false;
      if (!reader.done) tell();
      this.#storedReads--;
      reader.replica.unpin();
      this.resume();
    };
    this.#inTurn(read).then(
      (result) => ended(() => then(result)),
      (error: unknown) => ended(() => reader.readFailed(error)),
    );
  }

  /** Waits for other work than a disk read before an answer. It counts as that `share` of a read, and must not fail. */
  whileBusy(work: Promise<void>, then: () => void, share = 1): void {
    this.#storedReads += share;
    void work.then(() => {
      this.#storedReads -= share;
      then();
      this.resume();
    });
  }

  async #inTurn<T>(read: () => Promise<T>): Promise<T> {
    const gate = this.#context.readGate;
    const turn = gate.enter();
    if (turn !== null) await turn;
    try {
      return await read();
    } finally {
      gate.leave();
    }
  }

  /** Lets postponed requests go on, oldest first, while the connection takes output. */
  resume(): void {
    while (this.#postponed.length > 0 && this.mayRead) {
      const next = this.#postponed.shift()!;
      this.#countPostponed();
      next.advance();
    }
    this.#pumpLagging();
    if (this.#storedReads === 0) this.session.memory?.releaseUnused();
  }

  #pumpLagging(): void {
    if (this.#lagging.size === 0 || !this.mayRead) return;
    const lagging = this.#lagging;
    this.#lagging = new Set();
    for (const subscription of lagging) subscription.pump();
  }

  /** GOAWAY was exchanged: waiting FETCHes are answered with what there is, and subscriptions end. */
  goAway(): void {
    for (const fetch of [...this.fetches.values()]) {
      if (fetch.waiting) fetch.expire();
      else fetch.hurry();
    }
    for (const subscription of [...this.subscriptions.values()]) subscription.fail(ErrorCode.SHUTTING_DOWN);
  }

  /** The log last used under `name`, if it is remembered. */
  useOf(name: string): LogUse | null {
    return this.#uses.get(name) ?? null;
  }

  /** Remembers a log by name. If there are too many, forgets those with nothing in flight. */
  remember(use: LogUse, nowMs: number): void {
    if (this.#uses.size >= USES_MAX) {
      for (const [name, old] of this.#uses) if (old.lastDeadlineMs < nowMs && old.lane?.isEmpty !== false) this.#uses.delete(name);
    }
    this.#uses.set(use.name, use);
  }

  /**
   * The client's stream has ended: waiting reads and subscriptions are dropped. With `all` nothing can be written any
   * more, and other requests are dropped, too.
   */
  drop(all: boolean): void {
    this.gone = true;
    for (const fetch of [...this.fetches.values()]) {
      if (all || fetch.waiting) fetch.drop();
      else fetch.hurry();
    }
    for (const subscription of [...this.subscriptions.values()]) subscription.drop();
    this.#lagging.clear();
    if (!all) return;
    this.#postponed = [];
    this.#uses.clear();
    this.lastUse = null;
  }
}

/**
 * One log as a connection uses it. It holds what the hot path compares, so that a PRODUCE needs no string and no map.
 */
export class LogUse {
  readonly name: string;
  readonly nameBytes: Buffer;
  readonly uid: string;
  /** This node's replica; null = it has none. */
  slot: LogSlot | null;
  /** Set once another node, or nobody, led the log. */
  lane: Lane | null = null;
  /** `version` of the directory that gave `slot`. */
  directoryVersion = -1;
  /** Whether this identity may produce here, as of `policyVersion`. */
  mayProduce = false;
  policyVersion = -1;
  /** Deadline of the last PRODUCE: the next one's is never before it. Monotonic milliseconds. */
  lastDeadlineMs = 0;

  constructor({ log: { name, uid }, here }: Place) {
    this.slot = here;
    this.uid = uid;
    this.name = name;
    this.nameBytes = unpooled(Buffer.from(name, 'latin1'));
  }

  /** Whether source[start, end) is this log's name. */
  isNamed(source: Buffer, start: number, end: number): boolean {
    const { nameBytes } = this;
    if (end - start !== nameBytes.length) return false;
    for (let i = 0; i < nameBytes.length; i++) if (source[start + i] !== nameBytes[i]) return false;
    return true;
  }

  /** When a PRODUCE that comes now is answered TIMEOUT. */
  deadline(nowMs: number, timeoutMs: number): number {
    const wait = timeoutMs === 0 ? TIMEOUT_MS_DEFAULT : Math.min(timeoutMs, TIMEOUT_MS_MAX);
    this.lastDeadlineMs = Math.max(this.lastDeadlineMs, nowMs + wait);
    return this.lastDeadlineMs;
  }
}
