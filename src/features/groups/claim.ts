// Tracks one CLAIM from arrival to response. On the log's leader, the claim waits in the group's dispatcher.
// On any other node, it is forwarded to the leader. The connection treats it like a long-polling FETCH.
//
// Invariant: records claimed for the request are either sent or released.
import type { LogReplica } from '../../replica/replica.ts';
import type { Client, Fetching } from '../../serve/client.ts';
import { Errand } from '../../serve/client.ts';
import { READ_OVERHEAD_SIZE } from '../../serve/reads/fetch.ts';
import type { NodeService } from '../../serve/service.ts';
import { mayReadRecords } from '../../serve/permissions/sources.ts';
import type { Waiting } from '../../serve/tasks.ts';
import { NOT_QUEUED } from '../../serve/tasks.ts';
import type { ErrorOptions } from '../../wire/errors.ts';
import { ErrorCode, optionsOf, ProtocolError } from '../../wire/errors.ts';
import { FEATURE } from '../../wire/features.ts';
import type { ClaimRequest, ClaimResponse } from '../../wire/groups/groups.ts';
import {
  CLAIM_BYTES_MAX,
  CLAIMED_INTERRUPTED,
  CLAIMED_OVERHEAD_SIZE,
  claimRequest,
  claimResponse,
  Settle,
  settleRequest,
} from '../../wire/groups/groups.ts';
import { NONE, TIMEOUT_MS_DEFAULT, TIMEOUT_MS_MAX } from '../../wire/limits.ts';
import { Op } from '../../wire/ops.ts';
import type { Claimant, Dispatcher } from './dispatcher.ts';
import type { GroupService } from './service.ts';
import { workerRef } from './workers.ts';

/**
 * How long a forwarded claim waits on the leader before it is renewed. The leader does not learn of a CANCEL
 * or a silent crash of this node, and would otherwise assign records that no worker receives.
 */
const WAIT_ELSEWHERE_MS = 1_000;
/**
 * Limits forwarded claims that wait, because each occupies one of the calls between two nodes, which writes
 * also need. Further claims poll instead.
 */
const WAITS_ELSEWHERE_MAX = 256;
const LOOK_AGAIN_MS = 250;
/** Total bytes that one connection's claims request from other nodes. All responses may arrive at once. */
const BYTES_ELSEWHERE_MAX = 16 * 1024 * 1024;

abstract class Claim implements Fetching, Waiting {
  bucket = NOT_QUEUED;
  deadlineMs: number;
  /** True if the claim is counted among its connection's waiting requests. */
  waiting = false;
  readonly maxBytes: number;
  /** The id of the worker's connection. */
  protected readonly connection: number;
  protected readonly groups: GroupService;
  protected readonly service: NodeService;
  protected readonly client: Client;
  protected readonly id: number;
  protected readonly request: ClaimRequest;
  protected readonly waitsUntilMs: number;
  /** True once the claim has received a response or been dropped. */
  protected isOver = false;

  constructor(groups: GroupService, client: Client, id: number, request: ClaimRequest) {
    const { service } = groups;
    const { session } = client;
    this.groups = groups;
    this.service = service;
    this.client = client;
    this.id = id;
    this.request = request;
    this.connection = groups.workerOf(client, request.log, request.worker);
    const frameBytes = session.peerMaxFrame - READ_OVERHEAD_SIZE;
    this.maxBytes = Math.min(request.maxBytes || CLAIM_BYTES_MAX, CLAIM_BYTES_MAX, frameBytes);
    this.waitsUntilMs = service.clockMs + (session.draining ? 0 : Math.min(request.waitMs, TIMEOUT_MS_MAX));
    this.deadlineMs = this.waitsUntilMs;
    client.fetches.set(id, this);
  }

  /** Called when the claim's wait time ends. */
  abstract expire(): void;

  protected get mayRead(): boolean {
    return this.service.parts.policy.allows(this.client.session.identity, 'consume', this.request.log);
  }

  hurry(): void {
    this.expire();
  }

  drop(): void {
    this.isOver = true;
    this.client.fetches.delete(this.id);
    this.client.deadlines.remove(this);
  }

  fail(code: ErrorCode, options: ErrorOptions = {}): void {
    if (this.isOver) return;
    this.drop();
    this.client.fail(this.id, Op.CLAIM, code, options);
  }

  refuse(error: ProtocolError): void {
    this.fail(error.status as ErrorCode, optionsOf(error));
  }

  /** Sends the response. Returns false if the records were not sent. */
  deliver(answer: ClaimResponse): boolean {
    if (this.isOver) return false;
    const { session, gone } = this.client;
    const { log } = this.request;
    // The policy may have changed during the wait.
    if (!this.mayRead) {
      this.service.parts.judged(session.identity, Op.CLAIM, log, false);
      const message = `"${session.identity.name}" may no longer consume ${log}`;
      this.fail(ErrorCode.FORBIDDEN, { field: 'log', message });
      return false;
    }
    // Only a single record can exceed `maxBytes`, and only one that was written under a higher --max-batch.
    const [first] = answer.records;
    const frameSize = READ_OVERHEAD_SIZE + CLAIMED_OVERHEAD_SIZE + (first?.record.length ?? 0);
    if (first !== undefined && frameSize > session.peerMaxFrame) {
      const message = `offset ${first.offset} does not fit a frame: connect with a max_frame of ${frameSize}`;
      this.fail(ErrorCode.BATCH_TOO_LARGE, { message, limit: session.peerMaxFrame });
      return false;
    }
    this.drop();
    // A client that has closed its side of the connection could not settle the records.
    const isWanted = !gone && !session.dead;
    const timeoutMs = session.lacksFeature?.(FEATURE.jobs) ? undefined : answer.timeoutMs;
    const resultSizeMax = session.lacksFeature?.(FEATURE.outcomes) ? undefined : answer.resultSizeMax;
    const idSalt = this.request.wantsIdSalt && answer.idSalt;
    const { leaseMs, maxAttempts, backlog, records, isAtLimit } = answer;
    if (session.lacksFeature?.(FEATURE.attempts)) {
      for (const record of records) record.flags &= ~CLAIMED_INTERRUPTED;
    }
    const sent = { leaseMs, maxAttempts, backlog, records: isWanted ? records : [], timeoutMs, isAtLimit };
    session.reply(this.id, Op.CLAIM, (w) => claimResponse.write(w, { resultSizeMax, idSalt, ...sent }));
    return isWanted;
  }

  protected get leftMs(): number {
    return Math.max(0, Math.ceil(this.waitsUntilMs - this.service.clockMs));
  }

  /**
   * Counts the claim as waiting. Fails it and returns false if the connection has too many waiting requests.
   */
  protected countAsWaiting(): boolean {
    this.waiting ||= this.client.session.toWaiting(this.id, 'fetch');
    if (!this.waiting) this.fail(ErrorCode.TOO_MANY_INFLIGHT, { limit: this.client.waitsMax });
    return this.waiting;
  }

  protected wakeAt(deadlineMs: number): void {
    this.deadlineMs = deadlineMs;
    this.client.deadlines.add(this);
  }
}

export class LocalClaim extends Claim implements Claimant {
  readonly worker = workerRef(this.connection, this.client.session.identity.name, this.request.workerName);
  readonly maxRecords = this.request.maxRecords || 1;
  readonly leaseMs = this.request.leaseMs;
  readonly keyLimits = this.request.keyLimits;
  readonly isReceive = this.request.isReceive === true;
  /** Null once the claim has left the dispatcher's queue. */
  #dispatcher: Dispatcher | null = null;
  #replica!: LogReplica;
  #isOverdue = false;
  #bytes = 0;

  begin(dispatcher: Dispatcher, replica: LogReplica): void {
    this.#replica = replica;
    this.#dispatcher = dispatcher;
    dispatcher.add(this);
    dispatcher.dispatch();
    if (this.#dispatcher === null) return;
    if (this.leftMs === 0 || this.client.gone) this.expire();
    else if (this.countAsWaiting()) this.wakeAt(this.waitsUntilMs);
  }

  protected override get mayRead(): boolean {
    const { policy } = this.service.parts;
    return super.mayRead && mayReadRecords(policy, this.client.session.identity, this.#replica);
  }

  get mayTake(): boolean {
    return this.client.session.wantsData && this.client.claimedBytes < CLAIM_BYTES_MAX;
  }

  taken(bytes: number): void {
    this.#dispatcher = null;
    this.#bytes = bytes;
    this.client.claimedBytes += bytes;
    this.client.deadlines.remove(this);
  }

  expire(): void {
    if (this.#dispatcher === null) return;
    if (!this.#isOverdue) {
      this.#isOverdue = true;
      this.wakeAt(this.service.clockMs + TIMEOUT_MS_DEFAULT);
      this.#dispatcher.hurry(this);
    } else if (this.service.clockMs >= this.deadlineMs) {
      this.fail(ErrorCode.OVERLOADED, {
        message: 'the records could not be read and claimed in time: claim again',
      });
    }
  }

  override drop(): void {
    super.drop();
    this.#dispatcher?.remove(this);
    this.#dispatcher = null;
    this.client.claimedBytes -= this.#bytes;
    this.#bytes = 0;
  }

  /** Resubmits the claim. This is deferred because the dispatcher is being shut down. */
  askAgain(): void {
    this.#dispatcher = null;
    this.client.deadlines.remove(this);
    this.service.parts.context.defer(() => {
      if (this.isOver) return;
      this.drop();
      const request = { ...this.request, waitMs: this.#isOverdue ? 0 : this.leftMs };
      this.client.askAgain(this.id, Op.CLAIM, (w) => claimRequest.write(w, request));
    });
  }
}

export class ForwardedClaim extends Claim {
  #wake: (() => void) | null = null;

  async run(): Promise<void> {
    const errand = new Errand(this.service, this.client.session.identity);
    try {
      if (this.leftMs > 0 && !this.countAsWaiting()) return;
      while (!this.isOver) await this.#askOnce(errand);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.refuse(error);
    } finally {
      errand.end();
    }
  }

  /**
   * Ends the current pause. Also called at shutdown, when the claim ends with the response that is in flight.
   */
  expire(): void {
    this.#wake?.();
  }

  override drop(): void {
    super.drop();
    this.#wake?.();
  }

  get #waitMs(): number {
    return this.client.session.draining || this.client.gone ? 0 : this.leftMs;
  }

  async #askOnce(errand: Errand): Promise<void> {
    const { groups } = this;
    while (!this.isOver && !this.client.session.wantsData) await this.#pause(0);
    if (this.isOver) return;
    const mayWait = groups.waitsElsewhere < WAITS_ELSEWHERE_MAX;
    const waitMs = mayWait ? Math.min(this.#waitMs, WAIT_ELSEWHERE_MS) : 0;
    const maxBytes = Math.min(this.maxBytes, Math.ceil(BYTES_ELSEWHERE_MAX / this.client.fetches.size));
    const request = { ...this.request, waitMs, maxBytes, worker: this.connection };
    groups.waitsElsewhere++;
    const answer = await errand
      .ask(Op.CLAIM, (w) => claimRequest.write(w, request))
      .then(
        ({ payload }) => claimResponse.read(payload),
        (error: ProtocolError) => error,
      )
      .finally(() => groups.waitsElsewhere--);
    if (answer instanceof ProtocolError) {
      // Any records that the former leader claimed are redelivered when their leases expire.
      const isLeaderGone =
        answer.status === ErrorCode.LEADERSHIP_LOST || answer.status === ErrorCode.NOT_LEADER;
      if (!isLeaderGone || this.#waitMs === 0) throw answer;
      await this.#pause(0);
    } else if (answer.records.length > 0) {
      if (!this.deliver(answer)) await this.#giveBack(errand, answer);
    } else if (this.#waitMs === 0) {
      this.deliver(answer);
    } else if (!mayWait) {
      await this.#pause(Math.min(this.#waitMs, LOOK_AGAIN_MS));
    }
  }

  #pause(ms: number): Promise<void> {
    if (this.isOver) return Promise.resolve();
    return new Promise((resolve) => {
      this.#wake = resolve;
      this.wakeAt(this.service.clockMs + ms);
    });
  }

  async #giveBack(errand: Errand, { records }: ClaimResponse): Promise<void> {
    const { log, logUid, group } = this.request;
    const settlements = records.map(({ token }) => ({
      token,
      action: Settle.RELEASE,
      delayMs: NONE,
      error: '',
    }));
    await errand.ask(Op.SETTLE, (w) => settleRequest.write(w, { log, logUid, group, settlements }));
  }
}
