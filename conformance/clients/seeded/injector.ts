// Handles the requests of a seeded run, and injects the failures that a correct server or a network can produce.
// The fault for the n-th request of an op depends only on the seed. A run grants faults in small budgets, so a
// client's backoff stays short and every call can complete.
import type { Prng } from '../../engine/prng.ts';
import { errorFrame, goawayFrame } from '../../mock/answers.ts';
import { tlv, u64 } from '../../wire/codec.ts';
import { FATAL, REDIRECT, RETRIABLE, TLV_NUMBER } from '../../wire/errors.ts';
import { FRAME_HEADER_SIZE } from '../../wire/frame.ts';
import type { OpName } from '../../wire/layouts.ts';
import { LAYOUTS } from '../../wire/layouts.ts';
import { Violation } from '../case.ts';
import { notLeader } from '../cases/help.ts';
import type { Connection } from '../server/connection.ts';
import type { Request } from '../server/request.ts';
import { editFields, refusal } from '../server/request.ts';
import type { ScriptedServer } from '../server/server.ts';
import type { ClientProcess } from './process.ts';

const REQUEST_FAULTS = [
  'lost request',
  'refusal',
  'leader hint',
  'shutdown',
  'node crash',
  'late effect',
] as const;
const RESPONSE_FAULTS = ['lost response', 'partial response', 'unknown outcome', 'fatal GOAWAY'] as const;
const PERMANENT_FAULTS = ['permanent refusal', 'internal error'] as const;
type Fault =
  (typeof REQUEST_FAULTS | typeof RESPONSE_FAULTS | typeof PERMANENT_FAULTS)[number] | 'refused handshake';

const HANDSHAKE_FAULTS: readonly Fault[] = ['lost request', 'partial response', 'refused handshake'];
const CONTROL_OPS: readonly OpName[] = ['PING', 'CREDIT', 'CANCEL', 'GOAWAY'];
const WRITE_OPS: readonly OpName[] = ['PRODUCE', 'APPEND_ONCE', 'SCHEDULE'];
const GRACE_MS = 60;
const BURST_PERCENT = 60;

const isAmong = (faults: readonly Fault[], fault: Fault | null): boolean => faults.includes(fault!);

export class FaultInjector {
  /** Writes can also fail with errors that are not retriable. */
  allowsPermanent = false;
  /** How many such errors were sent. */
  permanentCount = 0;
  /** A violation that is reported only at the end of the run, so that it hides no other. */
  warning: Violation | null = null;
  /** The `window` that INIT_PRODUCER grants. */
  readonly window: number;
  /** Sees each request first, and returns true if it has handled it. */
  intercept: (request: Request) => boolean = () => false;
  readonly #server: ScriptedServer;
  readonly #random: Prng;
  readonly #processOf: (connection: Connection) => ClientProcess;
  readonly #kinds: readonly Fault[];
  readonly #percent: number;
  readonly #counts = new Map<OpName, number>();
  readonly #authenticated = new Set<Connection>();
  readonly #draining = new Set<Connection>();
  readonly #hasJustFailed = new Set<OpName>();
  /** The connections that have carried more than a handshake. */
  readonly #used = new Set<Connection>();
  /** The connections whose HELLO should have had the cluster's id. */
  readonly #anonymous = new Set<Connection>();
  readonly #lateRequests: Request[] = [];
  #budget = 0;

  constructor(server: ScriptedServer, random: Prng, processOf: (connection: Connection) => ClientProcess) {
    this.#server = server;
    this.#random = random;
    this.#processOf = processOf;
    // Each seed omits some kinds, so that the others occur together more often.
    const kinds = [...REQUEST_FAULTS, ...RESPONSE_FAULTS].filter(() => random.below(3) > 0);
    this.#kinds = ['lost response', ...kinds];
    this.#percent = random.pick([20, 35, 50]);
    this.window = random.pick([2, 5, 64]);
    // A crashed node keeps its port, because another program could otherwise get it and receive this client's requests.
    server.onConnection = (connection) => {
      if (processOf(connection).stoppedNodes.has(connection.node)) connection.drop();
    };
    server.on(Object.keys(LAYOUTS) as OpName[], (request) => this.#handle(request));
  }

  /** The next requests get at most this many faults. */
  allow(count: number): void {
    this.#budget = count;
  }

  /** Executes the requests that had timed out. */
  applyLateRequests(): void {
    for (const request of this.#lateRequests.splice(0)) request.takeEffect();
  }

  #handle(request: Request): void {
    const { op, connection } = request;
    const count = (this.#counts.get(op) ?? 0) + 1;
    this.#counts.set(op, count);
    const random = this.#random.fork(`${op} ${count}`);
    this.#checkClusterId(request);
    if (CONTROL_OPS.includes(op)) request.serve();
    else if (!this.#isAuthenticated(request) || this.intercept(request)) return;
    else if (this.#draining.has(connection)) request.refuse(refusal('SHUTTING_DOWN'));
    else if (this.#isTooLarge(request)) {
      const limit = tlv(TLV_NUMBER.limit, u64(BigInt(this.#server.hello.max_batch)));
      request.refuse(refusal('BATCH_TOO_LARGE', { ext: [limit] }));
    } else this.#inject(request, this.#draw(request, random), random);
    if (random.below(4) === 0) this.applyLateRequests();
  }

  #isAuthenticated({ op, connection, fields }: Request): boolean {
    const { token } = this.#processOf(connection);
    if (op === 'AUTH' && String(fields['data']) === token) this.#authenticated.add(connection);
    if (token === undefined || op === 'HELLO' || this.#authenticated.has(connection)) return true;
    const what = `the request after HELLO on connection ${connection.number}`;
    const actual = op === 'AUTH' ? 'another token' : op;
    this.#server.journal.fail(new Violation('CLIENT-62', what, "AUTH with the client's token", actual));
    return false;
  }

  /** Connections that a client opens together with its first one cannot have the id yet, so they are not checked. */
  #checkClusterId({ op, connection, fields }: Request): void {
    const process = this.#processOf(connection);
    if (op === 'HELLO') {
      const isReconnect = [...this.#used].some(
        (one) => one.endedBy !== null && this.#processOf(one) === process,
      );
      const hasId = (fields['cluster_id'] as Buffer).some((byte) => byte !== 0);
      if (isReconnect && !hasId && process.seedNodes.length > 1) this.#anonymous.add(connection);
    } else if (typeof fields['log'] === 'string') {
      this.#used.add(connection);
      if (!this.#anonymous.has(connection)) return;
      const what = `the cluster_id in the HELLO of connection ${connection.number}`;
      this.warning ??= new Violation('CLIENT-45', what, 'that of the first response', 'zeros');
    }
  }

  #isTooLarge({ fields }: Request): boolean {
    return ((fields['batch'] as Buffer | undefined)?.length ?? 0) > this.#server.hello.max_batch;
  }

  #draw({ op, id, connection }: Request, random: Prng, among?: readonly Fault[]): Fault | null {
    const isHandshake = op === 'HELLO' || op === 'AUTH';
    // Faults come in bursts, so that a retry often fails too.
    const isBurst = this.#hasJustFailed.delete(op);
    const percent = isBurst ? BURST_PERCENT : this.#percent;
    if (random.below(isHandshake ? 300 : 100) >= percent || this.#budget === 0) return null;
    this.#hasJustFailed.add(op);
    const isWrite = WRITE_OPS.includes(op);
    const isPermanent = isWrite && this.allowsPermanent && random.below(isBurst ? 2 : 6) === 0;
    const kinds = (isPermanent ? [...PERMANENT_FAULTS] : this.#kinds).filter((kind) =>
      kind === 'late effect'
        ? isWrite || op === 'PUT_POSITION'
        : kind !== 'unknown outcome' || op !== 'SUBSCRIBE',
    );
    const fault = random.pick(among ?? (isHandshake ? HANDSHAKE_FAULTS : kinds));
    this.#budget--;
    if (isAmong(PERMANENT_FAULTS, fault)) this.permanentCount++;
    connection.note(`FAULT for ${op} ${id}: ${fault}`);
    return fault;
  }

  #inject(request: Request, fault: Fault | null, random: Prng): void {
    const { connection } = request;
    const process = this.#processOf(connection);
    switch (fault) {
      case 'node crash':
        this.#crash(process, connection);
        break;
      case 'lost request':
        connection.drop();
        break;
      case 'refusal': {
        const code = random.pick([
          'OVERLOADED',
          'NO_LEADER',
          'NOT_LEADER',
          'LEADERSHIP_LOST',
          'SHUTTING_DOWN',
        ]);
        request.refuse(refusal(code, { retryAfterMs: random.pick([0, 5, 20]) }));
        break;
      }
      case 'refused handshake':
        request.refuse(refusal('SHUTTING_DOWN', { class: RETRIABLE | FATAL | REDIRECT }));
        connection.drop();
        break;
      case 'permanent refusal':
        request.refuse(refusal(random.pick(['FORBIDDEN', 'LOG_STOPPED'])));
        break;
      case 'leader hint':
        // The hint can be stale, and name a node that has crashed.
        request.refuse(
          notLeader(process.addressOf(random.pick(process.nodes.filter((one) => one !== connection.node)))),
        );
        break;
      case 'late effect':
        request.refuse(refusal('TIMEOUT'));
        setImmediate(() => this.#lateRequests.push(request));
        break;
      case 'shutdown':
        this.#serve(request, null, random);
        this.#shutDown(connection);
        break;
      default:
        this.#serve(request, fault, random);
    }
  }

  /** Ends a connection as a server does that shuts down gracefully. */
  #shutDown(connection: Connection): void {
    if (!connection.hasPreface || this.#draining.has(connection)) return;
    this.#draining.add(connection);
    connection.note('the server sends GOAWAY');
    connection.send(goawayFrame('SHUTTING_DOWN', 'the server is restarting', GRACE_MS));
    for (const read of [...connection.reads.values()]) read.end('SHUTTING_DOWN');
    setTimeout(() => connection.drop(), GRACE_MS).unref();
  }

  #crash(process: ClientProcess, { node }: Connection): void {
    if (process.canLose(node)) process.stoppedNodes.add(node);
    for (const connection of this.#server.connections) if (connection.node === node) connection.drop();
  }

  #serve(request: Request, first: Fault | null, random: Prng): void {
    const { op, id, connection } = request;
    let frames = 0;
    request.serveThrough((served, send) => {
      const frame = this.#withTerms(request, served);
      const fault =
        frames++ === 0 ? first : this.#draw(request, random, ['lost response', 'partial response']);
      const part = random.between(1, random.pick([FRAME_HEADER_SIZE, frame.length]) - 1);
      if (fault === 'unknown outcome' || fault === 'internal error') {
        const code = fault === 'internal error' ? 'INTERNAL' : random.pick(['TIMEOUT', 'LEADERSHIP_LOST']);
        send(errorFrame(LAYOUTS[op].op, id, code, {}));
      } else if (fault !== null) {
        if (fault === 'partial response') connection.splitOutput(part, () => connection.send(frame));
        if (fault === 'fatal GOAWAY')
          connection.send(goawayFrame('IDLE_TIMEOUT', 'the connection is idle', 0));
        connection.drop();
      } else if (random.below(5) === 0) connection.splitOutput(part, () => send(frame));
      else if (random.below(4) === 0 && !['SUBSCRIBE', 'HELLO', 'AUTH'].includes(op)) {
        setTimeout(send, random.between(1, 15), frame); // later responses overtake this one
      } else send(frame);
    });
  }

  /** Adds what this run requires of the client to the responses that announce it. */
  #withTerms({ op, connection }: Request, frame: Buffer): Buffer {
    if (op === 'INIT_PRODUCER') return editFields(() => ({ window: this.window }))(frame);
    if (op !== 'HELLO' || this.#processOf(connection).token === undefined) return frame;
    return editFields(() => ({ auth_required: 1, auth_mechs: ['token'] }))(frame);
  }
}
