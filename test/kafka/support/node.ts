// A node with Kafka's protocol inside the test's process: a simulated disk, simulated time, and connections that a
// test can stall.
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { KafkaEntry } from '../../../src/kafka/connection/caller.ts';
import { type KafkaHost, KafkaSession } from '../../../src/kafka/connection/session.ts';
import { KafkaFront } from '../../../src/kafka/front.ts';
import { Op } from '../../../src/wire/ops.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';
import { type TestClient, World, type WorldOptions } from '../../replica/support.ts';
import { KafkaClient } from './client.ts';

const MIB = 1024 * 1024;
/** A socket delivers at most this many bytes at once. */
const CHUNK_SIZE = 64 * 1024;
const TICK_MS = 250;

export class SimulatedConnection implements KafkaHost {
  readonly session: KafkaSession;
  readonly client: KafkaClient;
  /** While true, the client reads nothing. */
  isStalled = false;
  isPaused = false;
  /** Whether the server has ended its side of the connection, or closed it. */
  isFinished = false;
  isDestroyed = false;
  /** The number of socket writes by the server. */
  writeCount = 0;
  readonly #front: KafkaFront;
  readonly #socket: Duplex;
  readonly #input: Buffer[] = [];
  #isFinPending = false;
  #isSignaled = false;

  constructor(front: KafkaFront, entry: KafkaEntry) {
    this.#front = front;
    this.#socket = new Duplex({
      read: () => {},
      write: (bytes: Buffer, _encoding, done) => {
        this.#input.push(bytes);
        done();
      },
      final: (done) => {
        this.#isFinPending = true;
        done();
      },
    });
    this.client = new KafkaClient(this.#socket as Socket);
    this.session = new KafkaSession(front, this, entry);
  }

  outputReady(): void {
    this.#isSignaled = true;
  }

  pauseReading(): void {
    this.isPaused = true;
  }

  resumeReading(): void {
    this.isPaused = false;
  }

  finish(): void {
    this.isFinished = true;
  }

  destroy(): void {
    this.isFinished = true;
    this.isDestroyed = true;
    this.#socket.destroy();
    this.session.peerClosed();
  }

  /** Moves the bytes of one turn. Returns whether anything happened. */
  endTurn(): boolean {
    if (this.isDestroyed) return false;
    const { session } = this;
    const hasInput = !this.isPaused && (this.#input.length > 0 || this.#isFinPending);
    if (hasInput) this.#deliver();
    const wasSignaled = this.#isSignaled;
    this.#isSignaled = false;
    if (wasSignaled) session.turnEnd();
    const output = Buffer.concat(this.isStalled ? [] : session.takeOutput(MIB));
    if (output.length === 0) return hasInput || wasSignaled;
    this.writeCount++;
    this.#socket.push(output);
    session.written(output.length);
    return true;
  }

  #deliver(): void {
    const pieces: Buffer[] = [];
    for (let left = CHUNK_SIZE; left > 0 && this.#input.length > 0; left -= pieces.at(-1)!.length) {
      const bytes = this.#input.shift()!;
      if (bytes.length > left) this.#input.unshift(bytes.subarray(left));
      pieces.push(bytes.subarray(0, left));
    }
    if (pieces.length > 0) {
      this.session.receive(Buffer.concat(pieces), this.#front.nowMs);
    } else {
      this.#isFinPending = false;
      this.session.peerEnded();
    }
  }
}

/** The state of a promise. `value` is undefined until it resolves. */
export interface Tracked<T> {
  value?: T;
  error?: unknown;
}

export function track<T>(promise: Promise<T>): Tracked<T> {
  const tracked: Tracked<T> = {};
  promise.then(
    (value) => Object.assign(tracked, { value }),
    (error: unknown) => Object.assign(tracked, { error }),
  );
  return tracked;
}

export class SimulatedNode {
  readonly world: World;
  readonly front: KafkaFront;
  readonly waitingReads = { count: 0, max: 100 };
  /** The typed service, for what other clients would do. */
  readonly logs: Logs;
  #connections: SimulatedConnection[] = [];

  static async start(options: WorldOptions = {}): Promise<SimulatedNode> {
    return new SimulatedNode(await World.start(options));
  }

  constructor(world: World) {
    this.world = world;
    this.logs = world.service.open({ name: 'other', mechanism: 'local', admin: true });
    this.front = new KafkaFront({
      service: world.service,
      maxBatch: world.config.maxBatchBytes,
      maxFrame: 4 * MIB,
      ignoresPartitions: false,
      waitingReads: this.waitingReads,
      subscriptionsPerClientMax: Infinity,
      onRequest: () => {},
    });
    const endTurn = (): boolean => {
      this.#connections = this.#connections.filter(({ isDestroyed }) => !isDestroyed);
      return this.#connections.map((connection) => connection.endTurn()).includes(true);
    };
    world.clients.push({ endTurn } as TestClient);
  }

  /** The memory that is charged to Kafka's connections, without the received bytes whose request has not started. */
  get chargedBytes(): number {
    return this.world.node.context.memoryBudget.usage().kafka - this.front.unread.bytes;
  }

  /** The reasons that the server has logged for refusals. */
  get refusals(): string[] {
    return this.world.events.flatMap(({ event, fields }) =>
      event === 'kafka request refused' ? String(fields['reason']) : [],
    );
  }

  connect(name = 'app', entry: Partial<KafkaEntry> = {}): SimulatedConnection {
    const connection = new SimulatedConnection(this.front, {
      address: '127.0.0.1:50000',
      broker: { host: '127.0.0.1', port: 8400 },
      identity: { name, mechanism: 'local', admin: true },
      needsToken: false,
      authenticate: () => null,
      refusal: null,
      ...entry,
    });
    this.#connections.push(connection);
    return connection;
  }

  /** Keeps the appends of Kafka's clients from reaching their logs, until the returned function is called. */
  holdAppends(): () => void {
    const { directHandlers } = this.world.service;
    const direct = directHandlers.get(Op.KAFKA_APPEND)!;
    let release = (): void => {};
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    directHandlers.set(Op.KAFKA_APPEND, {
      ...direct,
      run: (...args) => released.then(() => direct.run(...args)),
    });
    return release;
  }

  settle(): Promise<void> {
    return this.world.settle();
  }

  /** Returns the result of `promise`. Throws if it needs time to pass. */
  async run<T>(promise: Promise<T>): Promise<T> {
    const tracked = track(promise);
    await this.settle();
    if (!('value' in tracked || 'error' in tracked)) throw new Error('the request is still waiting');
    return promise;
  }

  /** Like `run`, for a request that may load a feature, which takes real time. */
  async finish<T>(promise: Promise<T>): Promise<T> {
    const tracked = track(promise);
    while (!('value' in tracked || 'error' in tracked)) await this.settle();
    return promise;
  }

  async advance(ms: number, stepMs = TICK_MS): Promise<void> {
    await this.settle();
    for (let left = ms; left > 0; left -= stepMs) {
      await this.world.advance(Math.min(left, stepMs));
      for (const { session } of this.#connections) if (!session.isClosed) session.tick(this.front.nowMs);
      this.front.tick(this.front.nowMs);
      await this.settle();
    }
  }

  async closeAll(): Promise<void> {
    for (const connection of this.#connections) connection.destroy();
    await this.settle();
  }
}
