// Passes requests of this node's clients on to the node that leads their log, or to one that has a replica where this node
// has none, and brings the answers back. PRODUCEs keep their order (lane.ts); other requests have none.
//
// Invariant: a request that another node may have carried out is not sent again, unless it only reads.
import type { Directory, Place } from '../../node/directory.ts';
import { isElsewhere } from '../../replica/group/condition.ts';
import { BEHIND_MS } from '../../replica/group/contact.ts';
import { confirmed } from '../../replica/read.ts';
import type { LogReplica, Seen } from '../../replica/replica.ts';
import { Latch } from '../../segment/gates.ts';
import { Reader, readU16, readU32, readU64, Writer } from '../../wire/bytes.ts';
import { readErrorBody } from '../../wire/error-body.ts';
import { ErrorCode, FieldError, ProtocolError } from '../../wire/errors.ts';
import type { LeaderHint } from '../../wire/errors.ts';
import { FEATURES_FORWARDED } from '../../wire/features.ts';
import { TIMEOUT_MS_MAX } from '../../wire/limits.ts';
import { fetchRequest, subscribeRequest } from '../../wire/messages.ts';
import { needsLeader, Op, traitsOf } from '../../wire/ops.ts';
import { ProduceView } from '../../wire/produce-view.ts';
import { Exchange } from '../../wire/session/exchange.ts';
import { Errand } from '../client.ts';
import type { Client, LogUse } from '../client.ts';
import { explainLimit, whyLeaderless } from './explain.ts';
import { FarFetch, Watch } from './far-fetch.ts';
import { READ_OVERHEAD_SIZE } from '../reads/fetch.ts';
import { encodeQuestion, readAnswer, stamp, STAMP_SIZE, stampOf } from './guests.ts';
import type { ChannelHead, RequestHead } from './guests.ts';
import { Lane, LEADERLESS_MS, optionsOfRefusal } from './lane.ts';
import type { Bundle, Entry, Leader } from './lane.ts';
import { passPositions } from '../reads/reads.ts';
import { Relay } from './relay.ts';
import type { NodeService } from '../service.ts';
import { ServiceTask } from '../tasks.ts';

/** Another node answers TIMEOUT by itself; this much later nothing is expected any more. */
const LATE_MS = 2_000;
/** Clocks drift apart, so an older reading of another node's clock is not used. */
const READING_MS = 60_000;
/** Requests wait this long for a log to open here. A replay can take seconds, so other nodes are asked after that. */
const OPENING_MS = 500;
/** Logs without a replica here whose leaders are remembered. */
const TOLD_MAX = 10_000;
/** While fewer requests are under way, a subscription waits at the other node, which saves two round trips. */
const PASSING_FEW = 128;
/** u32 length, u8 op, u8 flags, u16 status, u32 id. */
const FRAME_HEAD_SIZE = 12;
/** u64 base_offset, u64 next_offset. */
const ACK_OFFSETS_SIZE = 16;
const UNKNOWN = Buffer.alloc(0);
const UNREADABLE = { message: 'the answer of the other node cannot be read' };

/** Codes of a node that has certainly not carried the request out, though another one can. */
function isRefusal(status: number): boolean {
  return status === ErrorCode.NOT_LEADER || status === ErrorCode.NO_LEADER || status === ErrorCode.SHUTTING_DOWN || status === ErrorCode.OVERLOADED;
}

/** A follower's figures may lack what a client was acked here, and those of a new copy nearly everything, also before it knows a leader. */
function lacksRecords(here: NonNullable<Place['here']>): boolean {
  const { replica, figures, sleep, descriptor, failure } = here;
  const seen: Seen = here.seen;
  if (replica !== null) {
    const { condition, group, committedEnd } = replica;
    const isInDoubt = replica.needsConfirmation && !group.isCutOff;
    return isElsewhere(condition.writes) && (seen.end > committedEnd || isInDoubt || !group.core.isListed);
  }
  if (figures !== null) return sleep !== null && (seen.end > figures.committedEnd || seen.isConfirmed !== true);
  return descriptor.voters?.length === 0 && failure === '';
}

/** No leader sends it anything: it has lost its identity, or has not been added yet, or was taken out. */
function isOutside({ group: { core } }: LogReplica): boolean {
  return core.serving === 'lost' || (core.leaderNode === '' && !core.isListed);
}

/** Where the answer to each of `count` PRODUCEs begins. One that is cut short or malformed counts as missing. */
function framesOf(answers: Buffer, count: number): number[] {
  const frames: number[] = [];
  for (let at = 0; at + FRAME_HEAD_SIZE <= answers.length; ) {
    const end = at + 4 + readU32(answers, at);
    const sizeMin = FRAME_HEAD_SIZE + (readU16(answers, at + 6) === 0 ? ACK_OFFSETS_SIZE : 0);
    if (end > answers.length || end - at < sizeMin) break;
    const place = readU32(answers, at + 8);
    if (place < count) frames[place] = at;
    at = end;
  }
  return frames;
}

function errorOf(body: Reader, status: number): ProtocolError {
  try {
    return readErrorBody(body, status);
  } catch (error) {
    if (!(error instanceof FieldError)) throw error;
    return new ProtocolError(ErrorCode.LEADERSHIP_LOST, UNREADABLE);
  }
}

const view = new ProduceView();

export class Forwarder {
  readonly #service: NodeService;
  /** By op, log_uid and offset. */
  readonly watches = new Map<string, Watch>();
  /** Those in which something waits or is under way. */
  readonly #lanes = new Set<Lane>();
  /** Requests that wait for a leader. */
  readonly #moved = new Latch();
  /** Whom to ask about logs that have no replica here, by log_uid: the leader, if another node has named it. */
  readonly #told = new Map<string, string>();
  /** The newest reading of each node's clock, and when it came here. It was made before that, so deadlines err to the early side. */
  readonly #readings = new Map<string, { clockId: number; ms: number; cameMs: number }>();
  /** Something was refused only for want of a good reading. It need not wait for the next tick. */
  #isHurried = false;
  /** Requests under way, other than PRODUCE. */
  #passing = 0;
  /** The copies of requests that the memory gate does not count. */
  readonly #ungated = { bytes: 0 };
  #lastChannel = 0;
  #isDeferred = false;

  constructor(service: NodeService) {
    this.#service = service;
    service.parts.context.memoryBudget.addHolder('unwritten', this.#ungated);
  }

  /**
   * Counts the bytes of a request that is passed on, or releases them if `size` is negative. The memory gate counts only
   * what it can limit by pausing a connection. An exchange is either HTTP or Kafka, which have their own budgets, or a
   * read that may wait for records. Both could otherwise keep the gate closed for everybody else.
   */
  count({ session }: Client, size: number): void {
    const { memory } = this.#service.parts.context;
    if (session instanceof Exchange) this.#ungated.bytes += size;
    else if (size > 0) memory.addPassed(size);
    else memory.removePassed(-size);
  }

  get #cluster(): Directory['cluster'] {
    return this.#service.parts.directory.cluster;
  }

  /** Whether another node has to answer `op` for this log. */
  mustPass(op: Op, { here, leader }: Place, isForwarded = false): boolean {
    if (here === null || (here.failure !== '' && leader !== null) || this.#fallsBehind(here)) return true;
    if (traitsOf(op).route === 'in-sync') {
      const follows = here.sleep !== null || here.replica?.condition.writes === ErrorCode.NOT_LEADER;
      return (follows && isForwarded) || ((follows || this.#cluster !== null) && lacksRecords(here));
    }
    return this.#cluster !== null && needsLeader(op) && (here.replica === null || isElsewhere(here.replica.condition.writes));
  }

  /** A replica that cannot keep up, while the others go on without it. */
  #fallsBehind(here: NonNullable<Place['here']>): boolean {
    const { uid, replica } = here;
    if (replica === null) return this.#hasNoRoomToOpen(here);
    if (!isElsewhere(replica.condition.writes)) return false;
    const { condition, group } = replica;
    const { core } = group;
    const isFull = condition.writes === ErrorCode.NOT_LEADER && this.#cannotWrite;
    // A full replica stays behind, and must still serve what it has once the others are no majority.
    if (group.isBehind && !isFull) return true;
    const isBroken = core.serving === 'lost' || core.serving === 'stopped' || condition.reads !== 0;
    const isIncomplete = !core.isListed || group.awaitsLostStart;
    if (core.isSoleVoter || !(isFull || isBroken || isIncomplete)) return false;
    return this.#holders(uid).length * 2 > core.config.config.voters.length;
  }

  get #cannotWrite(): boolean {
    const { space, diskHealth } = this.#service.parts.context;
    return space.isExhausted || diskHealth.isStuck;
  }

  #hasNoRoomToOpen({ uid, replica, descriptor }: NonNullable<Place['here']>): boolean {
    return this.#cannotWrite && replica === null && descriptor.voters !== undefined && this.#holders(uid).length > 0;
  }

  #cannotOpenSoon(here: NonNullable<Place['here']>): boolean {
    return this.#hasNoRoomToOpen(here) || this.#service.clockMs - here.openingSinceMs >= OPENING_MS;
  }

  /** The leader, or with term 0 whoever may know it; null = nobody now. This node is named only while it takes writes. */
  leaderOf({ log, here }: Place): Leader | null {
    const { opener, context } = this.#service.parts;
    const { nodeId } = context.raft;
    if (here !== null && here.ended === null && here.failure === '' && !this.#cannotOpenSoon(here)) {
      if (here.replica === null) void opener.open(here);
      if (here.replica === null) return null;
      const { condition, group } = here.replica;
      if (!isElsewhere(condition.writes)) return { nodeId, term: group.term };
      const { leaderNode } = group.core;
      // While it leaves, what was taken here has no answer yet.
      if (group.office !== 'none' || leaderNode === nodeId) return null;
      if (!isOutside(here.replica)) return leaderNode === '' ? null : { nodeId: leaderNode, term: group.term };
    }
    const [holder] = this.#holders(log.uid);
    return holder === undefined ? null : { nodeId: holder, term: 0 };
  }

  hintOf(place: Place | null): LeaderHint | undefined {
    if (place === null) return undefined;
    const leader = place.here === null ? null : this.leaderOf(place);
    return (leader === null ? null : this.#cluster?.hint(leader.nodeId, leader.term)) ?? place.leader ?? undefined;
  }

  /** A refusal of another node, as this node's client gets it. */
  explained(error: ProtocolError, place: Place | null): ProtocolError {
    if (error.status !== ErrorCode.BATCH_TOO_LARGE) return error;
    return explainLimit(error, this.#service.parts.context, this.hintOf(place)?.node);
  }

  /** The living nodes with a replica, in the order in which they are asked. */
  #holders(uid: string): string[] {
    const holders = this.#cluster?.holdersOf(uid) ?? [];
    const first = Math.max(0, holders.indexOf(this.#told.get(uid) ?? ''));
    return [...holders.slice(first), ...holders.slice(0, first)];
  }

  /** A node has refused a request for this log, and named the leader if it knows it. */
  #refused(uid: string, by: string, leader?: LeaderHint): void {
    const holders = this.#holders(uid);
    // Of several refusals of one node the first counts: those of a channel that has ended name nobody.
    if (by !== holders[0]) return;
    const named = this.#cluster!.idOf(leader?.node ?? '');
    if (this.#told.size >= TOLD_MAX) this.#told.clear();
    this.#told.set(uid, holders.includes(named) ? named : (holders[1] ?? by));
  }

  newChannel(): number {
    return ++this.#lastChannel;
  }

  /** Resolves with what follows the status, or with null when the node does not take it. Rejects with ProtocolError. */
  async ask(uid: string, nodeId: string, question: Buffer, deadlineMs: number): Promise<Reader | null> {
    const nowMs = this.#service.clockMs;
    const reading = this.#readings.get(nodeId);
    if (reading !== undefined && nowMs - reading.cameMs < READING_MS) stamp(question, reading.clockId, reading.ms + deadlineMs - reading.cameMs);
    const answer = await this.#cluster!.forward(nodeId, question, deadlineMs - nowMs + LATE_MS);
    if (answer !== null && answer.length < STAMP_SIZE) throw new ProtocolError(ErrorCode.LEADERSHIP_LOST, UNREADABLE);
    const cameMs = this.#service.clockMs;
    if (answer !== null) this.#readings.set(nodeId, { cameMs, ...stampOf(answer) });
    if (answer?.length === STAMP_SIZE) {
      this.#isHurried ||= cameMs < deadlineMs;
      if (this.#isHurried) this.goOnLater();
      return null;
    }
    try {
      if (answer !== null) return readAnswer(answer);
      this.#refused(uid, nodeId);
    } catch (error) {
      if (error instanceof FieldError) throw new ProtocolError(ErrorCode.LEADERSHIP_LOST, UNREADABLE);
      if (!(error instanceof ProtocolError) || !isRefusal(error.status)) throw error;
      this.#refused(uid, nodeId, error.detail.leader);
    }
    return null;
  }

  // PRODUCE

  /** The payload is valid during the call. */
  produce(client: Client, use: LogUse, entry: Entry, timeoutMs: number, payload: Buffer): void {
    const nowMs = this.#service.clockMs;
    use.lane ??= new ProduceLane(this.#service, client, use);
    const { lane } = use;
    if (lane.isEmpty) use.lastDeadlineMs = 0;
    lane.add(entry, nowMs, use.deadline(nowMs, timeoutMs), payload);
    if (entry.code === 0) this.count(client, 4 + payload.length);
    this.#lanes.add(lane);
    this.goOnLater();
  }

  /** What waits goes on at the end of this turn. */
  readonly goOnLater = (): void => {
    if (this.#isDeferred) return;
    this.#isDeferred = true;
    this.#service.parts.context.defer(() => {
      this.#isDeferred = false;
      if (this.#isHurried) return this.tick(this.#service.clockMs);
      for (const lane of this.#lanes) lane.goOn();
      this.#moved.release();
      this.#service.guests.moved.release();
    });
  };

  tick(nowMs: number): void {
    const { directory } = this.#service.parts;
    // Who waits at such a replica would wait in vain, and is passed on when it asks again.
    for (const { here } of this.#cannotWrite ? directory.list('') : []) {
      if (here !== null && this.#fallsBehind(here)) here.replica?.readers.end(ErrorCode.NOT_LEADER);
    }
    this.#isHurried = false;
    for (const lane of this.#lanes) {
      lane.tick(nowMs);
      if (lane.isEmpty) this.#lanes.delete(lane);
    }
    this.#moved.release();
    this.#service.guests.moved.release();
  }

  // Other requests

  /** Lets another node answer. The payload is kept. */
  pass(client: Client, op: Op, id: number, place: Place, payload: Buffer): void {
    if (op === Op.SUBSCRIBE) return new Relay(this.#service, client, id, subscribeRequest.read(new Reader(payload))).begin();
    let deadlineMs = this.#service.deadline();
    if (op === Op.FETCH || op === Op.FETCH_STREAM) {
      // The other node does not know how large a frame the client takes.
      const asked = fetchRequest.read(new Reader(payload));
      const request = { ...asked, maxBytes: Math.min(asked.maxBytes, client.session.peerMaxFrame - READ_OVERHEAD_SIZE) };
      const goesAsItIs = client.session instanceof (request.maxWaitMs === 0 || this.#passing < PASSING_FEW ? Errand : Watch);
      if (!goesAsItIs) return new FarFetch(this.#service, client, op, id, place.log.uid, request).begin();
      const w = new Writer();
      fetchRequest.write(w, request);
      payload = w.view();
      deadlineMs += Math.min(request.maxWaitMs, TIMEOUT_MS_MAX);
    }
    const size = payload.length;
    this.count(client, size);
    this.#passing++;
    void this.#pass(client, op, id, place, payload, deadlineMs).finally(() => {
      this.#passing--;
      this.count(client, -size);
    });
  }

  async #pass(client: Client, op: Op, id: number, first: Place, payload: Buffer, deadlineMs: number): Promise<void> {
    const { context: { raft }, deadlines } = this.#service.parts;
    const { effect, route } = traitsOf(op);
    const isRead = effect === 'none';
    let sinceMs = this.#service.clockMs;
    const task = new ServiceTask(client, op, id, deadlineMs, isRead ? () => {} : null);
    deadlines.add(task);
    const { uid, name } = first.log;
    const features = FEATURES_FORWARDED.reduce((bits, bit) => (client.session.lacksFeature?.(bit) ? bits : bits | bit), 0);
    while (!task.over) {
      // The producer has sent this batch again on another connection, and may have been told that it is not stored.
      if (op === Op.KAFKA_APPEND && client.session.dead) return task.end();
      const place = this.#service.find(name, uid);
      const leader = place === null ? null : this.leaderOf(place);
      // Of a deleted log there will be no leader.
      if (place === null || leader?.nodeId === raft.nodeId || !this.mustPass(op, place)) {
        task.end();
        return this.#service.request(client.session, op, id, new Reader(payload));
      }
      // Other nodes that know no leader either are not asked for longer.
      if ((leader?.term ?? 0) === 0 && this.#service.clockMs - sinceMs >= LEADERLESS_MS) {
        return task.error(ErrorCode.NO_LEADER, whyLeaderless(this.#cluster, place));
      }
      try {
        const question = encodeQuestion(0, op, JSON.stringify({ ...client.session.identity, log: name, term: leader?.term ?? 0, features } satisfies RequestHead), payload);
        // The payload is kept for another attempt, so it shares the question's memory.
        payload = question.subarray(question.length - payload.length);
        const askedMs = this.#service.clockMs;
        const asking = leader === null ? null : this.ask(uid, leader.nodeId, question, deadlineMs);
        // A read may wait long at a leader before that one is replaced.
        const answer = await asking?.finally(() => (sinceMs += this.#service.clockMs - askedMs)) ?? null;
        if (answer !== null) {
          if (!isRead && route === 'leader') await this.#showWrite(name, uid);
          const head = answer.bytes('head');
          if (op === Op.LIST_POSITIONS) return task.succeed(() => passPositions(client, id, deadlineMs, new Reader(head)));
          return task.succeed(() => client.session.replyWithData(id, op, (w) => w.raw(head), [answer.rest()], false));
        }
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error;
        if (!isRead || error.status !== ErrorCode.LEADERSHIP_LOST) return task.refuse(this.explained(error, place));
      }
      await this.#moved.wait();
    }
  }

  /** A client sees here what it has changed: the replica gets it now, or the next reads ask the leader. */
  async #showWrite(name: string, uid: string): Promise<void> {
    const replica = this.#service.find(name, uid)?.here?.replica;
    const untilMs = this.#service.clockMs + BEHIND_MS;
    if (replica != null && !replica.group.isBehind) {
      const isShown = confirmed(replica).then(() => true, () => false);
      for (let outcome: unknown; outcome === undefined && this.#service.clockMs < untilMs; ) {
        outcome = await Promise.race([isShown, this.#moved.wait()]);
        if (outcome === true) return;
      }
    }
    const here = this.#service.find(name, uid)?.here;
    if (here == null) return;
    const seen: Seen = here.seen;
    seen.isConfirmed = false;
    // The upkeep knows a replica that is being closed, too.
    here.upkeep?.replica.ackedAhead();
  }
}

class ProduceLane extends Lane {
  readonly #service: NodeService;
  readonly #forwarder: Forwarder;
  readonly #client: Client;
  readonly #use: LogUse;

  constructor(service: NodeService, client: Client, use: LogUse) {
    super();
    this.#service = service;
    this.#forwarder = service.forwarder;
    this.#client = client;
    this.#use = use;
  }

  /** Null = the log was deleted. */
  get #place(): Place | null {
    return this.#service.find(this.#use.name, this.#use.uid);
  }

  /** For a deleted log this node answers. */
  protected leader(): Leader | null {
    const place = this.#place;
    return place === null ? { nodeId: this.#service.parts.context.raft.nodeId, term: 0 } : this.#forwarder.leaderOf(place);
  }

  protected isHere({ nodeId }: Leader): boolean {
    return nodeId === this.#service.parts.context.raft.nodeId;
  }

  protected newChannel(): number {
    return this.#forwarder.newChannel();
  }

  protected async send({ requests, deadlineMs }: Bundle, { nodeId, term }: Leader, channel: number, number: number): Promise<Buffer | null> {
    const { uid, name } = this.#use;
    const head: ChannelHead = { identity: this.#client.session.identity, log: name, uid, term };
    const question = encodeQuestion(channel, number, number === 0 ? JSON.stringify(head) : '', requests.view());
    // The bundle is kept until its answer, so it shares the question's memory.
    requests.buffer = question.subarray(question.length - requests.length);
    try {
      return (await this.#forwarder.ask(uid, nodeId, question, deadlineMs))?.rest() ?? null;
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      return UNKNOWN;
    }
  }

  protected take({ entries, requests, deadlineMs }: Bundle): void {
    this.#forget(requests);
    const { session } = this.#client;
    const replica = this.#place?.here!.replica;
    const r = new Reader(requests.view());
    for (const entry of entries) {
      const { id, code, field, detail } = entry;
      if (code === 0) {
        const size = r.u32('size');
        const start = r.skip(size, 'request');
        view.parse(r.buffer, start, start + size);
      }
      if (replica == null) this.#service.refuseUnknown(this.#client, this.#use.name, entry, view, r.buffer);
      else if (code === 0) replica.produce(session, this.#use, id, view, r.buffer);
      else replica.keepPlace(session, id, deadlineMs, code, detail, field);
    }
  }

  #forget({ length }: Writer): void {
    this.#forwarder.count(this.#client, -length);
  }

  protected tell({ entries, requests }: Bundle, answers: Buffer, lost: ErrorCode): void {
    this.#forget(requests);
    const seen = this.#place?.here?.seen;
    const frames = framesOf(answers, entries.length);
    const { cluster } = this.#service.parts.directory;
    const why = lost === ErrorCode.NO_LEADER ? whyLeaderless(cluster, this.#place) : {};
    let place = 0;
    for (const entry of entries) {
      const { id, code } = entry;
      const at = code === 0 ? frames[place++] : undefined;
      if (at !== undefined) this.#answer(id, answers, at, seen);
      else if (code === 0) this.#client.fail(id, Op.PRODUCE, lost, why);
      else this.#client.fail(id, Op.PRODUCE, code, optionsOfRefusal(entry, this.#forwarder.hintOf(this.#place)));
    }
  }

  /** Passes on the frame at `at`. */
  #answer(id: number, answers: Buffer, at: number, seen: { end: number } | undefined): void {
    const status = readU16(answers, at + 6);
    const payload = new Reader(answers, at + FRAME_HEAD_SIZE, at + 4 + readU32(answers, at));
    if (isRefusal(status)) return this.#client.fail(id, Op.PRODUCE, ErrorCode.NOT_LEADER, { leader: this.#forwarder.hintOf(this.#place) });
    if (status !== 0) {
      const error = this.#forwarder.explained(errorOf(payload, status), this.#place);
      return this.#client.refuse(id, Op.PRODUCE, error);
    }
    // Whoever asks this node next sees the record, even if its replica lags behind.
    if (seen !== undefined) seen.end = Math.max(seen.end, readU64(answers, payload.position + 8));
    this.#client.session.reply(id, Op.PRODUCE, (w) => w.raw(payload.rest()));
  }
}
