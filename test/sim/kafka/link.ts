// A Kafka client's path to the servers. It reconnects, and adds the faults that make a client retry: lost responses,
// and requests that arrive after the client has abandoned their connection.
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import type { KafkaApi } from '../../../src/kafka/requests/api.ts';
import type { Prng } from '../../support/prng.ts';
import { demand } from '../core/failure.ts';
import type { Stage } from '../delivery/stage.ts';
import type { Broker } from './broker.ts';
import { KafkaConnection } from './connection.ts';

const REQUEST_TIMEOUT_MS = 3_000;
const LATE_MS_MAX = 4_000;
const CODE_NAMES = new Map<number, string>(Object.entries(KafkaCode).map(([name, code]) => [code, name]));

/** What the clients need from a simulation run. */
export interface ClientWorld {
  readonly stage: Stage;
  readonly isFaulty: boolean;
  /** Returns the brokers that accept connections. */
  brokers(): readonly Broker[];
  /** Whether the log was replaced or restored at or after this time, and so may have forgotten a producer. */
  hasRollbackSince(log: string, ms: number): boolean;
  /** Whether the log may have lost a position that was committed at this time. */
  mayLosePosition(log: string, ms: number): boolean;
}

export class KafkaLink {
  readonly name: string;
  readonly prng: Prng;
  readonly #world: ClientWorld;
  readonly #faultChance: number;
  #connection: KafkaConnection | null = null;
  #nodeName = '';

  constructor(world: ClientWorld, name: string) {
    this.name = name;
    this.prng = world.stage.prng.fork();
    this.#world = world;
    this.#faultChance = this.prng.pick([0, 0.02, 0.08]);
    world.stage.clientNames.push(name);
  }

  /** Resolves with an open connection. A new one goes to the previous node half of the time. */
  async connect(): Promise<KafkaConnection> {
    const { stage } = this.#world;
    while (this.#connection?.isOpen !== true) {
      const reachable = this.#world
        .brokers()
        .filter(({ process }) => process.awake && !stage.network.route(this.name, process.name).blocked);
      if (reachable.length === 0) {
        await stage.sleep(100);
        continue;
      }
      const previous = reachable.find(({ process }) => process.name === this.#nodeName);
      const broker = previous !== undefined && this.prng.chance(0.5) ? previous : this.prng.pick(reachable);
      this.#nodeName = broker.process.name;
      this.#connection = new KafkaConnection(stage, this.name, broker);
    }
    return this.#connection;
  }

  disconnect(): void {
    this.#connection?.abandon();
  }

  /** Makes one attempt. Resolves with null if the client gets no response. */
  async call<Request, Response>(
    api: KafkaApi<Request, Response>,
    request: NoInfer<Request>,
  ): Promise<Response | null> {
    return this.callOn(await this.connect(), api, request);
  }

  /** Like `call`, but sends the request before it returns. */
  async callOn<Request, Response>(
    connection: KafkaConnection,
    api: KafkaApi<Request, Response>,
    request: NoInfer<Request>,
  ): Promise<Response | null> {
    const { prng } = this;
    const { stage, isFaulty } = this.#world;
    const hasFault = isFaulty && prng.chance(this.#faultChance);
    const fault = hasFault ? prng.pick(['late request', 'lost response', 'reset']) : null;
    if (fault !== null) this.note(fault);
    if (fault === 'late request') connection.delay(prng.next(prng.pick([500, LATE_MS_MAX])));
    let isPending = true;
    stage.scheduler.after(fault === null ? REQUEST_TIMEOUT_MS * 1000 : prng.next(20_000), () => {
      if (isPending) connection.abandon(fault === 'reset' ? 'reset' : 'fin');
    });
    stage.counters.operations++;
    const response = await connection.call(api, request);
    isPending = false;
    if (fault !== 'lost response') return response;
    connection.abandon();
    return null;
  }

  /** Counts a response's error code, which must be NONE or one of `expected`. Null stands for a lost response. */
  expect(what: string, code: number | null, expected: readonly number[], details = ''): void {
    const name = code === null ? 'no response' : CODE_NAMES.get(code);
    this.note(`${what} ${name}`, details);
    const isExpected = code === null || code === KafkaCode.NONE || expected.includes(code);
    demand(isExpected, 'response', () => `${this.name}: ${what} ${details} got ${name}`);
  }

  /** Traces an event, and counts it in the simulator's summary. */
  note(event: string, details = ''): void {
    const { stage } = this.#world;
    stage.counters.ended(event, 0);
    stage.say(`${this.name} at ${this.#nodeName}: ${event} ${details}`);
  }
}
