// What the requests of one Kafka connection share: the client's identity, its access to the logs, and its memory.
import { printable } from '../../text/printable.ts';
import type { Address } from '../../text/units.ts';
import type { ClientSummary } from '../../wire/session/client-summary.ts';
import type { Logs } from '../../wire/session/logs.ts';
import type { Identity } from '../../wire/session/ports.ts';
import type { KafkaFront } from '../front.ts';
import { KafkaCode, type KafkaError, KafkaRefusal, toKafkaError } from '../../kafka-wire/errors.ts';
import type { Alarms } from './alarms.ts';
import { FetchOrder } from './fetch-order.ts';
import { AppendLanes } from './lanes.ts';
import type { MemoryShare } from './memory.ts';
import { ReadAhead } from './read-ahead.ts';
import { ReadPlaces } from './read-places.ts';
import { LogWatches } from './watches.ts';

const CLIENT_ID_LENGTH_MAX = 200;
const CODE_NAMES: ReadonlyMap<number, string> = new Map(
  Object.entries(KafkaCode).map(([name, code]) => [code, name]),
);

/** What the listener knows about a new connection. */
export interface KafkaEntry {
  /** The client's address, or '' for a Unix socket. */
  readonly address: string;
  /** The address of this node for this client. */
  readonly broker: Address;
  /** Whether the client is told about the other brokers. */
  readonly mayReachCluster?: boolean;
  readonly identity: Identity;
  /** Whether the client must send a token before any other request. */
  readonly needsToken: boolean;
  /** Returns null unless the token is valid. */
  authenticate(token: Buffer): Identity | null;
  /** Why the client is not served, or null. */
  readonly refusal: string | null;
}

/** The next step of SASL. After version 0 of the handshake, the token arrives without a request header. */
export type SaslStep = 'handshake' | 'request' | 'bare-token' | 'none';

export interface CallerParts {
  readonly alarms: Alarms;
  readonly appendMemory: MemoryShare;
  readonly responseMemory: MemoryShare;
}

export class KafkaCaller {
  readonly front: KafkaFront;
  readonly entry: KafkaEntry;
  readonly alarms: Alarms;
  readonly appendMemory: MemoryShare;
  readonly responseMemory: MemoryShare;
  readonly lanes = new AppendLanes(this);
  readonly watches = new LogWatches(this);
  readonly readAhead = new ReadAhead(this);
  readonly fetchOrder = new FetchOrder();
  readonly places: ReadPlaces;
  identity: Identity;
  needsToken: boolean;
  saslStep: SaslStep = 'handshake';
  /** Set when requests should finish without waiting, because the connection is about to end. */
  isHurried = false;
  /** Set when the connection starts no more requests. */
  isEnding = false;
  /** Set when the client has closed its side of the connection. */
  hasPeerEnded = false;
  isClosed = false;
  /** When the latest request was read from the socket. */
  receivedMs = 0;
  #clientId = '';
  #logs: Logs | null = null;

  constructor(front: KafkaFront, entry: KafkaEntry, { alarms, appendMemory, responseMemory }: CallerParts) {
    this.front = front;
    this.entry = entry;
    this.places = new ReadPlaces(front.service.parts.directory);
    this.alarms = alarms;
    this.appendMemory = appendMemory;
    this.responseMemory = responseMemory;
    this.identity = entry.identity;
    this.needsToken = entry.needsToken;
  }

  get address(): string {
    return this.entry.address;
  }

  /** The name that the client sent in its latest request, made safe to display. */
  get clientId(): string {
    return printable(this.#clientId.slice(0, CLIENT_ID_LENGTH_MAX)).toWellFormed();
  }

  set clientId(clientId: string) {
    this.#clientId = clientId;
  }

  get summary(): ClientSummary {
    const isAuthenticated = !this.needsToken && this.entry.refusal === null;
    return { protocol: 'kafka', identity: isAuthenticated ? this.identity.name : null, name: this.#clientId };
  }

  /** The typed service. The identity cannot change after its first use. */
  get logs(): Logs {
    this.#logs ??= this.front.service.open(this.identity);
    return this.#logs;
  }

  may(action: 'describe' | 'read' | 'consume' | 'manage', log: string): boolean {
    return this.front.service.parts.policy.allows(this.identity, action, log);
  }

  /** Converts the error of a request (see `toKafkaError`), counts it, and logs it if it is a refusal. */
  report(cause: unknown, transient: KafkaCode, log = ''): KafkaError {
    const error = toKafkaError(cause, transient);
    const { errorCounts, notices } = this.front;
    const name = CODE_NAMES.get(error.code)!;
    errorCounts.set(name, (errorCounts.get(name) ?? 0) + 1);
    if (error instanceof KafkaRefusal) notices.refused(error.message, this, log);
    return error;
  }

  /** Reports a refusal, and returns its code. */
  refuse(code: KafkaCode, message: string): KafkaCode {
    return this.report(new KafkaRefusal(code, message), code).code;
  }

  hurry(): void {
    this.isHurried = true;
    this.alarms.stop();
  }

  end(): void {
    this.isEnding = true;
    this.hurry();
  }

  close(): void {
    this.isClosed = true;
    this.end();
    this.appendMemory.close();
    this.responseMemory.close();
    this.readAhead.close();
    this.logs.end();
  }
}
