// The service behind the client sessions of this node. It finds the log that a request names, asks whether the client
// may use it, waits until the log is open, and hands the request on. PRODUCE takes a shorter way: the name is compared,
// as bytes, with that of the connection's last log.
//
// Invariant: a request is judged in the order payload, permission, name, existence, log_uid, all else. The PRODUCEs of
// a connection to a log reach it in the order in which they came.
import type { Standing } from '../node/cluster/standing.ts';
import type { NodeContext } from '../node/context.ts';
import type { Directory, Place } from '../node/directory.ts';
import type { Node } from '../node/node.ts';
import type { LogOpener, LogSlot } from '../node/logs/opener.ts';
import type { LogReplica } from '../replica/replica.ts';
import { Reader } from '../wire/bytes.ts';
import { ErrorCode } from '../wire/errors.ts';
import type { ErrorOptions } from '../wire/errors.ts';
import { TIMEOUT_MS_DEFAULT, WAITS_DEFAULT } from '../wire/limits.ts';
import type { AuditFields } from '../wire/operation.ts';
import { Op, opName, PRODUCE_NO_FORWARD } from '../wire/ops.ts';
import { GROWN_REFUSAL, parsePartitionName } from '../wire/partitions.ts';
import { ProduceView } from '../wire/produce-view.ts';
import type { Logs, LogService } from '../wire/session/logs.ts';
import type { Identity, Service, Session } from '../wire/session/ports.ts';
import { ADMIN } from './admin.ts';
import type { ClusterView } from './admin.ts';
import { BUDGET_HANDLERS } from './budget.ts';
import { Caller, type DirectHandler } from './caller.ts';
import { Client, Errand, LogUse } from './client.ts';
import type { Held } from './client.ts';
import { Forwarder } from './relay/forward.ts';
import { Guests } from './relay/guests.ts';
import { KEY_HANDLERS, keySweeper } from './idempotency.ts';
import { optionsOfRefusal } from './relay/lane.ts';
import type { Entry } from './relay/lane.ts';
import { requestNoop } from './noop.ts';
import { ORIGIN_HANDLERS } from './origins.ts';
import { OPEN_POLICY, SERVER_IDENTITY, withServer } from './permissions/policy.ts';
import type { Action, Policy } from './permissions/policy.ts';
import type { Excess, Quotas } from './quotas.ts';
import { READS } from './reads/reads.ts';
import { refusalOf } from './retired.ts';
import { sourcesOf } from './permissions/sources.ts';
import { STREAMS } from './streams.ts';
import { DeadlineQueue, ProduceTask, ServiceTask } from './tasks.ts';
import type { WithLog } from './tasks.ts';
import { changesTopic, TOPIC_HANDLERS } from './topics/handlers.ts';
import { meansFirstPartition, refusalOfHead } from './topics/refusals.ts';
import { WRITES } from './writes.ts';

/** What a policy must grant for an action, where that differs from the action's name. */
const GRANTS_NEEDED: Partial<Record<Action, string>> = {
  describe: 'read, produce, consume or admin', read: 'read or consume', jobs: 'admin or jobs', manage: 'admin',
};

/** The function for each op. It throws ProtocolError for a wrong payload. */
export type Handlers = Partial<Record<Op, (service: NodeService, client: Client, id: number, payload: Reader) => void>>;

const HANDLERS: Handlers = {
  ...READS, ...WRITES, ...ADMIN, ...STREAMS, ...ORIGIN_HANDLERS, ...KEY_HANDLERS, ...BUDGET_HANDLERS, ...TOPIC_HANDLERS,
};

export interface ServiceOptions {
  readonly cluster: ClusterView;
  /** Who may do what; OPEN_POLICY by default. */
  readonly policy?: Policy;
  /** Told of every refusal by right, and of everything that was asked for and changes logs or nodes. */
  readonly judged?: Judged;
  /** What each client may take; no limits by default. */
  readonly quotas?: Quotas | null;
  /** Waiting FETCHes per connection, for the error that says so. */
  readonly waitsMax?: number;
}

/** `log` is '' when no log is concerned. `effect` says what the op does where its name does not. */
export type Judged = (identity: Identity, op: Op, log: string, isAllowed: boolean, effect?: string, details?: AuditFields) => void;

/** Returns the audit fields of a request. It is called only if the request is audited. */
export type Audited = () => AuditFields;

interface ServiceParts {
  readonly context: NodeContext;
  readonly directory: Directory;
  readonly opener: LogOpener;
  readonly leaderWork: Node['leaderWork'];
  readonly deadlines: DeadlineQueue;
  readonly policy: Policy;
  readonly judged: Judged;
  readonly quotas: Quotas | null;
  readonly cluster: ClusterView;
  readonly waitsMax: number;
}

export class NodeService implements Service, LogService {
  readonly parts: ServiceParts;
  /** Requests for other nodes, and from them. */
  readonly forwarder: Forwarder;
  readonly guests: Guests;
  /** The ops of features that the typed service can execute without encoding them. */
  readonly directHandlers = new Map<Op, DirectHandler>();
  readonly #handlers = { ...HANDLERS };
  readonly #closeListeners: ((client: Client) => void)[] = [];
  readonly #view = new ProduceView();
  readonly #standing: Standing | null;
  /** The request being handled. */
  #payload = new Reader();
  #payloadStart = 0;

  constructor(node: Node, { cluster, policy = OPEN_POLICY, judged = () => undefined, quotas = null, waitsMax = WAITS_DEFAULT }: ServiceOptions) {
    const { context, directory, leaderWork, replicas: { opener } } = node;
    const deadlines = new DeadlineQueue(node.startedMs);
    this.parts = {
      context, directory, opener, leaderWork, deadlines, judged, quotas, cluster, waitsMax,
      policy: withServer(policy, directory),
    };
    this.forwarder = new Forwarder(this);
    this.guests = new Guests(this);
    this.#standing = node.cluster?.standing ?? null;
    context.raft.watch.onPeerReset = (nodeId) => this.guests.peerReset(nodeId);
    context.requestNoop = (log, logUid) => requestNoop(this, log, logUid);
    node.leaderWork.add(keySweeper(this));
    node.onLed = this.forwarder.goOnLater;
    node.onTick = (nowMs) => {
      this.forwarder.tick(nowMs);
      this.guests.queue.tick();
      deadlines.tick(nowMs);
    };
  }

  /** Plugs in a feature that lies above this folder: its ops, and what it does when a connection has ended. */
  addHandlers(handlers: Handlers, onClosed?: (client: Client) => void): void {
    Object.assign(this.#handlers, handlers);
    if (onClosed !== undefined) this.#closeListeners.push(onClosed);
  }

  /** The typed service for one identity. */
  open(identity: Identity): Logs {
    return new Caller(this, identity);
  }

  /** Calls `use` with the typed service for the server's own identity, and ends that service afterwards. */
  async asServer<Result>(use: (logs: Logs) => Promise<Result>): Promise<Result> {
    const logs = this.open(SERVER_IDENTITY);
    try {
      return await use(logs);
    } finally {
      logs.end();
    }
  }

  produce(session: Session, id: number, buffer: Buffer, start: number, end: number): void {
    const { context: { counters }, directory, policy } = this.parts;
    counters.requests[Op.PRODUCE]! += 1;
    const client = (session.attachment as Client | undefined) ?? this.#attach(session);
    const view = this.#view;
    const fault = view.parse(buffer, start, end);
    const use = client.lastUse;
    const excess = this.#judge(client, Op.PRODUCE, end - start);
    const replica = use === null || use.slot === null ? null : use.slot.replica;
    if (
      fault !== 0 || excess !== null || use === null || replica === null || replica.group.condition.writes !== 0 || use.lane?.isEmpty === false ||
      use.directoryVersion !== directory.version || use.policyVersion !== policy.version || !use.mayProduce ||
      !use.isNamed(buffer, view.logStart, view.logEnd)
    ) {
      return this.#produceSlowly(client, id, buffer, start, end, fault, excess);
    }
    replica.produce(session, use, id, view, buffer);
  }

  /**
   * Handles a PRODUCE that is not for the connection's last log, that this node does not lead, or that is refused before it
   * reaches a log.
   */
  #produceSlowly(client: Client, id: number, buffer: Buffer, start: number, end: number, fault: number, excess: Excess | null): void {
    const view = this.#view;
    if (fault !== 0) {
      const wrongName = view.field === 'log' ? { field: 'log' } : view.nameFault();
      if (wrongName !== null) return client.fail(id, Op.PRODUCE, ErrorCode.INVALID_ARGUMENT, wrongName);
    }
    if (!this.serves(client, Op.PRODUCE, id)) return;
    const { policy, judged, directory } = this.parts;
    const name = buffer.toString('latin1', view.logStart, view.logEnd);
    const allowed = policy.allows(client.session.identity, 'produce', name);
    let code = fault as ErrorCode | 0;
    let field: string | null = fault === 0 ? null : view.field;
    if (code === 0 && !allowed) {
      judged(client.session.identity, Op.PRODUCE, name, false);
      code = ErrorCode.FORBIDDEN;
      field = 'log';
    }
    if (code === 0) {
      const wrongName = view.nameFault();
      if (wrongName !== null) return client.fail(id, Op.PRODUCE, ErrorCode.INVALID_ARGUMENT, wrongName);
    }
    if (code === 0 && excess !== null) {
      code = ErrorCode.OVERLOADED;
      field = excess.message;
    }
    const place = directory.find(name);
    const detail = excess?.retryAfterMs ?? 0;
    if (place === null || client.held.has(name)) {
      const entry = { id, code, field, detail };
      const former = client.useOf(name);
      // What is under way to a log that was just deleted is answered first.
      if (former?.lane?.isEmpty === false) return this.forwarder.produce(client, former, entry, view.timeoutMs, buffer.subarray(start, end));
      return this.#mayPass(client) ? this.#hold(client, name, entry, Buffer.from(buffer.subarray(start, end))) : this.refuseUnknown(client, name, entry, view, buffer);
    }
    this.#route(client, place, allowed, { id, code, field, detail }, buffer, start, end);
  }

  /** Hands a PRODUCE, as the view has parsed it, to this node's replica or to the leader. */
  #route(client: Client, place: Place, mayProduce: boolean, { id, code, field, detail }: Entry, buffer: Buffer, start: number, end: number): void {
    const view = this.#view;
    const refusal = code === 0 ? refusalOfHead(place.log, Op.PRODUCE, 'produce') : null;
    if (refusal !== null) {
      if (client.useOf(place.log.name)?.uid !== place.log.uid) return client.refuse(id, Op.PRODUCE, refusal);
      // The refusal must not overtake the responses to the batches from before the log's growth.
      code = ErrorCode.INVALID_ARGUMENT;
      field = GROWN_REFUSAL.reason;
    }
    const use = this.#useOf(client, place, mayProduce && place.log.settings.partitionCount === undefined);
    client.lastUse = use;
    const isBusy = use.lane?.isEmpty === false;
    const mustPass = isBusy || this.forwarder.mustPass(Op.PRODUCE, place);
    if (mustPass && code === 0 && ((view.flags & PRODUCE_NO_FORWARD) !== 0 || !this.#mayPass(client))) code = ErrorCode.NOT_LEADER;
    const request: Entry = { id, code, field, detail };
    if (!mustPass) this.#take(client, use, request, buffer, start, end);
    else if (code === 0 || isBusy) this.forwarder.produce(client, use, request, view.timeoutMs, buffer.subarray(start, end));
    else client.fail(id, Op.PRODUCE, code, optionsOfRefusal(request, this.forwarder.hintOf(place)));
  }

  /** Keeps a PRODUCE until it is certain whether its log exists: it may just have been made through another node. */
  #hold(client: Client, name: string, entry: Entry, payload: Buffer): void {
    const { directory, context: { memory } } = this.parts;
    const { id, code } = entry;
    const deadlineMs = this.clockMs + (this.#view.timeoutMs || TIMEOUT_MS_DEFAULT);
    const held: Held = {
      refusal: code === 0 ? null : [code, optionsOfRefusal(entry, undefined)],
      goOn: (place) => {
        memory.remove(payload.length);
        if (place === null) return client.fail(id, Op.PRODUCE, ...held.refusal!);
        // The log may have turned out to be a partition, which has the permissions of its topic.
        const isPartition = code === 0 && place.log.settings.partition !== undefined;
        if (isPartition && !this.allow(client, Op.PRODUCE, id, name, 'produce')) return;
        const isLate = client.session.dead || this.clockMs >= deadlineMs;
        this.#view.parse(payload, 0, payload.length);
        // The policy may have changed meanwhile, so the next PRODUCE is judged anew.
        this.#route(client, place, false, code === 0 && isLate ? { ...entry, code: ErrorCode.TIMEOUT } : entry, payload, 0, payload.length);
      },
    };
    memory.add(payload.length);
    const queue = client.held.get(name) ?? [];
    client.held.set(name, queue);
    queue.push(held);
    const release = (): void => {
      const place = directory.find(name);
      while (queue.length > 0 && (place !== null || queue[0]!.refusal !== null)) {
        if (queue.length === 1) client.held.delete(name);
        queue.shift()!.goOn(place);
      }
    };
    release();
    if (code !== 0 || queue.length === 0) return;
    directory.confirm(name, null, (...refusal) => {
      held.refusal = refusal;
      release();
    });
  }

  /** Refuses a PRODUCE, as `view` has parsed it, for a log that this node does not know. */
  refuseUnknown(client: Client, name: string, entry: Entry, view: ProduceView, buffer: Buffer): void {
    if (entry.code !== 0) return client.fail(entry.id, Op.PRODUCE, entry.code, optionsOfRefusal(entry, undefined));
    const uid = view.hasUid ? buffer.toString('hex', view.uidStart, view.uidStart + 16) : null;
    this.parts.directory.confirm(name, uid, (code, options) => client.fail(entry.id, Op.PRODUCE, code, options));
  }

  /** Gives a PRODUCE to this node's replica, or its refusal, which waits for the answers before it. */
  #take(client: Client, use: LogUse, { id, code, field, detail }: Entry, buffer: Buffer, start: number, end: number): void {
    const view = this.#view;
    const { context: { memory }, opener } = this.parts;
    const { session } = client;
    const slot = use.slot!;
    if (code === 0 && slot.replica !== null) return slot.replica.produce(session, use, id, view, buffer);
    const deadlineMs = use.deadline(this.clockMs, view.timeoutMs);
    if (slot.replica !== null) return slot.replica.keepPlace(session, id, deadlineMs, code, detail, field);
    const kept = code === 0 ? Buffer.from(buffer.subarray(start, end)) : Buffer.alloc(0);
    opener.whenOpen(slot, new ProduceTask(client, id, kept.length, deadlineMs, memory, (replica) => {
      if (code !== 0) return replica.keepPlace(session, id, deadlineMs, code, detail, field);
      // By now another node may lead it.
      this.#produceSlowly(client, id, kept, 0, kept.length, this.#view.parse(kept, 0, kept.length), null);
    }));
  }

  /** Why a request must wait; null = it need not. The clients of other nodes are judged there. */
  #judge(client: Client, op: Op, size: number): Excess | null {
    const { quotas } = this.parts;
    const { session } = client;
    if (quotas === null || session.isForwarded || session instanceof Errand) return null;
    return session.identity.isServer === true ? null : quotas.judge(client, op, size, this.clockMs);
  }

  /** Charges an append that has not been read yet to the client's quota, or returns why it must wait. */
  takeQuota(session: Session, size: number): Excess | null {
    return this.#judge((session.attachment as Client | undefined) ?? this.#attach(session), Op.PRODUCE, size);
  }

  #useOf(client: Client, place: Place, mayProduce: boolean): LogUse {
    let use = client.useOf(place.log.name);
    if (use === null || use.uid !== place.log.uid) {
      use = new LogUse(place);
      client.remember(use, this.clockMs);
    }
    use.slot = place.here;
    use.directoryVersion = this.parts.directory.version;
    use.mayProduce = mayProduce;
    use.policyVersion = this.parts.policy.version;
    return use;
  }

  /** May throw a ProtocolError, which the session answers. */
  request(session: Session, op: Op, id: number, payload: Reader): void {
    // The server's own requests are no sign of use for --exit-when-idle-after.
    if (session.identity.isServer !== true) this.parts.context.counters.request(op);
    const client = (session.attachment as Client | undefined) ?? this.#attach(session);
    const excess = this.#judge(client, op, payload.remaining);
    if (excess !== null) return client.fail(id, op, ErrorCode.OVERLOADED, excess);
    if (!this.serves(client, op, id)) return;
    this.#payload = payload;
    this.#payloadStart = payload.position;
    const handle = this.#handlers[op];
    if (handle === undefined) client.fail(id, op, ErrorCode.UNKNOWN_OP);
    else if (!changesTopic({ service: this, client, id, payload }, op)) handle(this, client, id, payload);
  }

  /**
   * Goes on with a request once its log is open, after checking permission, existence and log_uid. `uid` is that of the
   * request.
   */
  withLog(client: Client, op: Op, id: number, name: string, uid: Buffer | undefined, action: Action, then: WithLog, audited?: Audited): void {
    const slot = this.findHere(client, op, id, name, uid, action, audited);
    if (slot === null) return;
    const goOn: WithLog = (replica, request) => {
      const showsRecords = action === 'read' || action === 'consume';
      if (!showsRecords || this.#mayReadSources(client, op, id, replica)) then(replica, request);
    };
    const deadlineMs = this.deadline();
    if (slot.replica !== null) return goOn(slot.replica, { deadlineMs, extraCredit: 0 });
    this.parts.opener.whenOpen(slot, new ServiceTask(client, op, id, deadlineMs, goOn));
  }

  /** Dead letters are records of their source, so reading them takes the permission to read both logs. */
  #mayReadSources(client: Client, op: Op, id: number, replica: LogReplica): boolean {
    return sourcesOf(replica).every((source) => this.allow(client, op, id, source, 'read'));
  }

  /** This node's replica of the log that a request names; null when the request was refused, or another node answers it. */
  findHere(client: Client, op: Op, id: number, name: string, uid: Buffer | undefined, action: Action, audited?: Audited): LogSlot | null {
    const place = this.findLog(client, op, id, name, uid, action, audited);
    if (place === null || !this.forwarder.mustPass(op, place, client.session.isForwarded)) return place?.here ?? null;
    if (this.#mayPass(client)) this.forwarder.pass(client, op, id, place, this.#copyOfPayload());
    else client.fail(id, op, ErrorCode.NOT_LEADER, { leader: this.forwarder.hintOf(place) });
    return null;
  }

  /** Why this node serves no such request, because it is out of service; '' = it does. */
  refusalOf(op: Op): string {
    return refusalOf(this.#standing, op);
  }

  /** False when the request was refused, because this node is out of service. */
  serves(client: Client, op: Op, id: number): boolean {
    const message = this.refusalOf(op);
    if (message !== '') client.fail(id, op, ErrorCode.NO_LEADER, { message, reason: 'out-of-service' });
    return message === '';
  }

  /** A request is passed on once, and only where there are others. */
  #mayPass({ session }: Client): boolean {
    return this.parts.directory.cluster !== null && !session.isForwarded;
  }

  /** The log that a request names, or null when the request was answered with an error. */
  findLog(client: Client, op: Op, id: number, name: string, uid: Buffer | undefined, action: Action, audited?: Audited): Place | null {
    const { isForwarded } = client.session;
    // The sender may know a partition that this node does not know yet. The permission is checked once it is known.
    const isEarly = isForwarded && parsePartitionName(name) !== null && this.find(name, null) === null;
    if (!isEarly && !this.allow(client, op, id, name, action, audited)) return null;
    const meant = uid?.toString('hex') ?? null;
    const place = this.find(name, meant);
    if (place !== null) {
      const refusal = meansFirstPartition(place.log, op, isForwarded) ? null : refusalOfHead(place.log, op, action);
      if (refusal !== null) client.refuse(id, op, refusal);
      return refusal === null ? place : null;
    }
    const { directory, context: { memory } } = this.parts;
    const payload = this.#copyOfPayload();
    memory.add(payload.length);
    directory.confirm(name, meant, (code, options) => {
      memory.remove(payload.length);
      // A log that was just made through another node. A subscription may have missed a CREDIT or CANCEL meanwhile.
      const isThere = code === ErrorCode.NO_LEADER && op !== Op.SUBSCRIBE && !client.gone && this.find(name, meant) !== null;
      if (isThere) this.request(client.session, op, id, new Reader(payload));
      else client.fail(id, op, code, options);
    });
    return null;
  }

  /** What this node knows of the log with this name and, unless it is null, this uid. */
  find(name: string, uid: string | null): Place | null {
    const place = this.parts.directory.find(name);
    return uid === null || uid === place?.log.uid ? place : null;
  }

  #copyOfPayload(): Buffer {
    return Buffer.from(this.#payload.buffer.subarray(this.#payloadStart, this.#payload.end));
  }

  /** False when the request was answered FORBIDDEN. */
  allow(client: Client, op: Op, id: number, name: string, action: Action, audited?: Audited): boolean {
    const { policy, judged } = this.parts;
    const { identity } = client.session;
    const isAllowed = policy.allows(identity, action, name);
    if (!isAllowed || action === 'jobs' || action === 'manage' || action === 'admin') judged(identity, op, name, isAllowed, undefined, audited?.());
    if (isAllowed) return true;
    const field = op === Op.REMOVE_NODE ? 'node' : op === Op.DESCRIBE_CLUSTER || op === Op.UPGRADE_CLUSTER ? 'op' : 'log';
    const asked = `${opName(op)} ${name}`.trim();
    const message = `"${identity.name}" has no permission for ${asked}: it needs ${GRANTS_NEEDED[action] ?? action}`;
    client.fail(id, op, ErrorCode.FORBIDDEN, { field, message });
    return false;
  }

  /** Monotonic milliseconds. */
  get clockMs(): number {
    return this.parts.context.clock.monotonicMs();
  }

  /** When a request without a timeout of its own is answered with TIMEOUT. */
  deadline(): number {
    return this.clockMs + TIMEOUT_MS_DEFAULT;
  }

  credit(session: Session, id: number, addBytes: number): void {
    const client = session.attachment as Client;
    const subscription = client.subscriptions.get(id);
    if (subscription !== undefined) return subscription.addCredit(addBytes);
    const task = client.tasks.get(id);
    if (task !== undefined) task.extraCredit += addBytes;
  }

  cancel(session: Session, id: number, code: ErrorCode, field: string | null): void {
    const client = session.attachment as Client;
    const options: ErrorOptions = field === null ? {} : { field };
    const subscription = client.subscriptions.get(id);
    if (subscription !== undefined) return subscription.fail(code, options);
    const fetch = client.fetches.get(id);
    if (fetch !== undefined) return fetch.fail(code, options);
    // A request that waits for its log has had no effect yet. Work on the directory may have had one, so it is not
    // canceled.
    const task = client.tasks.get(id);
    if (task?.cancellable === true) task.error(code, options);
  }

  drained(session: Session): void {
    (session.attachment as Client | undefined)?.resume();
  }

  goingAway(session: Session): void {
    (session.attachment as Client | undefined)?.goAway();
  }

  closed(session: Session): void {
    const client = session.attachment as Client | undefined;
    if (client === undefined) return;
    this.parts.quotas?.left(client);
    client.drop(session.dead);
    for (const onClosed of this.#closeListeners) onClosed(client);
  }

  #attach(session: Session): Client {
    const { deadlines, context, waitsMax } = this.parts;
    const client = new Client(this, session, deadlines, context, waitsMax, this.parts.policy);
    session.attachment = client;
    return client;
  }
}
