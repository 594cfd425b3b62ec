// The server that a client under test meets: nodes that share logs in memory, and answer well until a case
// takes a request into its own hands.
import * as net from 'node:net';
import * as tls from 'node:tls';
import { HarnessError } from '../../engine/failure.ts';
import { MockStore } from '../../mock/store.ts';
import type { Certificate } from '../../selftest/certificate.ts';
import { parseBatches, recordValues } from '../../wire/batch.ts';
import type { OpName, ResponseOf } from '../../wire/layouts.ts';
import { FEATURE_BITS } from '../../wire/layouts.ts';
import type { Journal } from '../journal.ts';
import { Connection } from './connection.ts';
import { ScriptedGroup } from './group.ts';
import { GroupCatalog } from './group-catalog.ts';
import { History } from './history.ts';
import { KeyedWrites } from './keys.ts';
import type { Request } from './request.ts';
import { Tables } from './tables.ts';

export type Script = (request: Request) => void;

interface NodeOptions {
  readonly host?: string;
  readonly certificate?: Certificate;
}

/** The addresses that a running case expects to refuse connections. Its client would reach a new node at one of them. */
const stoppedAddresses = new Set<string>();

export class ScriptedServer {
  readonly journal: Journal;
  readonly store = new MockStore();
  readonly history = new History();
  /** The logs that do not use `history`, by name. */
  readonly histories = new Map<string, History>();
  readonly keyed = new KeyedWrites(this.store);
  readonly tables = new Tables(this.store);
  readonly group = new ScriptedGroup();
  readonly groups = new GroupCatalog();
  /** All that have come, in order. */
  readonly requests: Request[] = [];
  readonly connections: Connection[] = [];
  /** Connections whose TLS handshake has not ended well. */
  failedHandshakes = 0;
  /** What the first connection gets in place of a good preface. */
  firstPreface: Buffer | null = null;
  /** Sees each new connection before its first byte. */
  onConnection: (connection: Connection) => void = () => undefined;
  /** A case may change this. Of minor, max_frame and features a client gets what it has offered too. */
  readonly hello: Omit<ResponseOf<'HELLO'>, 'ext' | 'node'> = {
    minor: 1,
    max_frame: 17 << 20,
    idle_ms: 600_000,
    features:
      FEATURE_BITS.groups | FEATURE_BITS.idempotency | FEATURE_BITS.schedules | FEATURE_BITS['prev-term'],
    cluster_id: this.store.clusterId,
    max_batch: 1 << 20,
    max_inflight: 1024,
    auth_required: 0,
    server: 'sidelog-conformance',
    auth_mechs: [],
  };
  readonly #scripts: { readonly ops: readonly OpName[]; readonly script: Script; left: number }[] = [];
  readonly #listeners = new Map<string, net.Server>();
  readonly #stopped: string[] = [];
  #isClosed = false;

  constructor(journal: Journal) {
    this.journal = journal;
  }

  /** Returns its address. */
  async addNode({ host = '127.0.0.1', certificate }: NodeOptions = {}): Promise<string> {
    let address = '';
    const accept = (socket: net.Socket): void => {
      this.connections.push(new Connection(this, socket, address, this.connections.length + 1));
      this.onConnection(this.connections.at(-1)!);
    };
    const listener =
      certificate === undefined
        ? net.createServer({ noDelay: true }, accept)
        : tls.createServer({ ...certificate, ALPNProtocols: ['sidelog/1'] }, accept);
    listener.on('tlsClientError', ({ message }: Error) => {
      this.failedHandshakes++;
      this.journal.note(`a TLS handshake has failed: ${message}`);
    });
    await new Promise<void>((resolve, reject) => {
      listener.once('error', ({ message }) => reject(new HarnessError(`no server on ${host}: ${message}`)));
      listener.listen(0, host, resolve);
    });
    if (this.#isClosed) listener.close();
    address = `${net.isIPv6(host) ? `[${host}]` : host}:${(listener.address() as net.AddressInfo).port}`;
    if (stoppedAddresses.has(address)) {
      listener.close();
      return this.addNode({ host, certificate });
    }
    this.#listeners.set(address, listener);
    return address;
  }

  /** The node takes no more connections. Those that it has go on. */
  stopListening(address: string): void {
    this.journal.note(`${address} stops listening`);
    stoppedAddresses.add(address);
    this.#stopped.push(address);
    this.#listeners.get(address)!.close();
  }

  historyOf(log: unknown): History {
    return this.histories.get(String(log)) ?? this.history;
  }

  dropConnections(): void {
    for (const connection of this.connections) connection.drop();
  }

  /** From now on these requests go to `script`. Of several that fit, the oldest counts. */
  on(ops: readonly OpName[], script: Script): void {
    this.#scripts.push({ ops, script, left: Infinity });
  }

  /** As `on`, for one request. */
  once(ops: readonly OpName[], script: Script): void {
    this.#scripts.push({ ops, script, left: 1 });
  }

  dispatch(request: Request): void {
    this.requests.push(request);
    const entry = this.#scripts.find(({ ops, left }) => left > 0 && ops.includes(request.op));
    if (entry === undefined) request.serve();
    else {
      entry.left--;
      entry.script(request);
    }
  }

  requestsOf(ops: readonly OpName[]): Request[] {
    return this.requests.filter(({ op }) => ops.includes(op));
  }

  /** The values of a log's records. */
  values(log: string): string[] {
    const { batches } = this.store.log(log);
    return batches.flatMap(({ bytes }) => recordValues(parseBatches(bytes)[0]!).map(String));
  }

  close(): void {
    this.#isClosed = true;
    for (const address of this.#stopped) stoppedAddresses.delete(address);
    for (const listener of this.#listeners.values()) listener.close();
    this.dropConnections();
  }
}
