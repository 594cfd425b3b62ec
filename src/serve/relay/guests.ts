// Clients of other nodes, whose requests came here because this node leads their logs, or has a replica and theirs has none.
// For the service each is a session like any other: rights, limits and answers are the same. None is passed on again.
//
// Questions and answers begin with a stamp: u32 id of this process's monotonic clock, f64 milliseconds on it. In an answer that is
// the time now, in a question its deadline. A question that is late, or names another clock, is refused with a stamp alone.
//
// Then a question is u32 channel, u32 number, str head (JSON), and what is asked for:
// - channel 0: one request. `number` is its op, `head` who asks, then its payload comes.
// - else PRODUCEs of one connection to one log, each with its u32 size. `head` comes with number 0.
// An answer is u16 status, then an error body, or: after one request u32 size and head of the answer, then its data; after
// PRODUCEs the frames that a client would get, whose ids are the places of the PRODUCEs in the question.
//
// Invariant: the bundles of a channel are taken in the order of their numbers, none is left out, and only in the term for
// which the channel was opened. A refused bundle ends its channel. So the other node may send again what was refused.
import { isElsewhere } from '../../replica/group/condition.ts';
import { Latch } from '../../segment/gates.ts';
import { Reader, Writer } from '../../wire/bytes.ts';
import { readErrorBody, writeErrorBody } from '../../wire/error-body.ts';
import { ErrorCode, optionsOf, ProtocolError } from '../../wire/errors.ts';
import type { ErrorOptions } from '../../wire/errors.ts';
import { FEATURES_FORWARDED } from '../../wire/features.ts';
import { Op, traitsOf } from '../../wire/ops.ts';
import { writeError, writeProduceAck } from '../../wire/session/answers.ts';
import { type Answer, Exchange } from '../../wire/session/exchange.ts';
import { OutputQueue } from '../../wire/session/output.ts';
import type { Identity, Session } from '../../wire/session/ports.ts';
import type { NodeService } from '../service.ts';
import { GuestQueue } from './guest-queue.ts';

/** Channels that are remembered. The oldest goes first; its node opens another one when it needs it. */
const CHANNELS_MAX = 4096;
export const STAMP_SIZE = 12;
/** Room for the stamp, and status 0. */
const OK = Buffer.alloc(STAMP_SIZE + 2);

export function stamp(message: Buffer, clockId: number, ms: number): Buffer {
  message.writeUInt32BE(clockId);
  message.writeDoubleBE(ms, 4);
  return message;
}

export function stampOf(message: Buffer): { clockId: number; ms: number } {
  return { clockId: message.readUInt32BE(), ms: message.readDoubleBE(4) };
}

/** A writer that has left room for the stamp. */
function unstamped(size = 0): Writer {
  const w = new Writer(64 + size);
  w.raw(OK.subarray(0, STAMP_SIZE));
  return w;
}

/** What opens a channel. */
export interface ChannelHead {
  readonly identity: Identity;
  readonly log: string;
  readonly uid: string;
  /** 0 = any. */
  readonly term: number;
}

/** Who asks for one request, and the term in which the log must be; 0 or none = any. */
export interface RequestHead extends Identity {
  readonly log: string;
  readonly term?: number;
  /** The client's bits among FEATURES_FORWARDED. */
  readonly features: number;
}

/** Asks for one request, or a bundle of them. It is not stamped yet. */
export function encodeQuestion(channel: number, number: number, head: string, rest: Uint8Array): Buffer {
  const w = unstamped(head.length + rest.length);
  w.u32(channel);
  w.u32(number);
  w.str(head);
  w.raw(rest);
  return w.view();
}

/** What follows the status of an answer. Throws the ProtocolError that was answered. */
export function readAnswer(answer: Buffer): Reader {
  const r = new Reader(answer, STAMP_SIZE);
  const status = r.u16('status');
  if (status !== 0) throw readErrorBody(r, status);
  return r;
}

function encodeRefusal(error: unknown): Buffer {
  if (!(error instanceof ProtocolError)) throw error;
  const w = unstamped();
  w.u16(error.status);
  writeErrorBody(w, error.status, optionsOf(error));
  return w.view();
}

/** PRODUCEs that came together, and their answers so far. */
interface Taken {
  /** Of the first PRODUCE; those of the others follow. */
  readonly firstId: number;
  /** Not answered yet. */
  open: number;
  readonly out: OutputQueue;
  resolve(answers: Buffer): void;
}

class Guest extends Exchange {
  readonly head: ChannelHead;
  /** Of the bundle that is to come. */
  next = 0;
  readonly #service: NodeService;
  readonly #taken: Taken[] = [];
  #nextId = 0;

  constructor(service: NodeService, head: ChannelHead) {
    super(service, head.identity, true);
    this.#service = service;
    this.head = head;
  }

  produceAll(requests: Reader): Promise<Buffer> {
    return new Promise((resolve) => {
      const taken: Taken = { firstId: this.#nextId, open: 1, out: new OutputQueue(), resolve };
      this.#taken.push(taken);
      while (requests.remaining > 0) {
        taken.open++;
        const size = requests.u32('size');
        const start = requests.skip(size, 'request');
        this.#service.produce(this, this.#nextId++, requests.buffer, start, start + size);
      }
      this.#answered(taken);
    });
  }

  /** Answers nearly always come in the order of the requests, so this is the first one. */
  #of(id: number): Taken {
    return this.#taken.findLast(({ firstId }) => firstId <= id)!;
  }

  #answered(taken: Taken): void {
    if (--taken.open > 0) return;
    this.#taken.splice(this.#taken.indexOf(taken), 1);
    taken.resolve(Buffer.concat([OK, ...taken.out.take(Infinity)]));
    taken.out.written(taken.out.size);
  }

  override produceAck(...[id, ...ack]: Parameters<Session['produceAck']>): void {
    const taken = this.#of(id);
    writeProduceAck(taken.out, id - taken.firstId, ...ack);
    this.#answered(taken);
  }

  override error(id: number, op: Op, code: ErrorCode, options: ErrorOptions = {}): void {
    const taken = this.#of(id);
    writeError(taken.out, op, id - taken.firstId, code, options);
    this.#answered(taken);
  }
}

export class Guests {
  readonly queue: GuestQueue;
  readonly #service: NodeService;
  readonly #channels = new Map<string, Guest>();
  /** Open claims, and the node that each came from. */
  readonly #claims = new Map<Exchange, string>();
  /** Released when this node may lead another log, and at each tick. */
  readonly moved = new Latch();
  /** The clock begins anew with each process. 0 = nobody has asked yet. */
  #clockId = 0;

  constructor(service: NodeService) {
    this.#service = service;
    this.queue = new GuestQueue(service.parts.context);
    service.parts.context.memoryBudget.addHolder('unwritten', this.queue);
  }

  /** A connection to that node has ended. Its claims stop waiting, since their records might reach nobody. */
  peerReset(nodeId: string): void {
    for (const [session, from] of this.#claims) if (from === nodeId) session.goAway();
  }

  /**
   * `from`: the node that asks. Rejects for a question of another version. No function below awaits a commit while it
   * refers to the question, because no budget counts that memory.
   */
  answer(from: string, question: Buffer): Promise<Buffer> {
    this.#clockId ||= this.#service.parts.context.randomBytes(4).readUInt32BE() || 1;
    return this.#answer(from, question)
      .catch(encodeRefusal)
      .then((answer) => stamp(answer ?? Buffer.alloc(STAMP_SIZE), this.#clockId, this.#service.clockMs));
  }

  /** Null = it came too late. */
  async #answer(from: string, question: Buffer): Promise<Buffer | null> {
    const { clockId, ms } = stampOf(question);
    const isLate = (): boolean => clockId !== this.#clockId || this.#service.clockMs >= ms;
    const r = new Reader(question, STAMP_SIZE);
    const channel = r.u32('channel');
    const number = r.u32('number');
    const head = r.str('head');
    if (channel !== 0) return this.#produce(from, channel, number, head, r, isLate);
    const request = JSON.parse(head) as RequestHead;
    if (traitsOf(number)?.effect === 'append' && this.queue.mustWait) {
      if (this.queue.isFullFor(from)) throw new ProtocolError(ErrorCode.OVERLOADED);
      await this.#waitForRoom(from, request.log, r, isLate);
    }
    return isLate() ? null : this.#request(from, number as Op, request, r);
  }

  /** The wait ends early for an append that the checks after it will refuse, so that its node can ask the next leader. */
  #waitForRoom(from: string, log: string, payload: Reader, isLate: () => boolean): Promise<void> {
    return this.queue.wait(from, payload.remaining, () => {
      const replica = this.#service.parts.directory.find(log)?.here?.replica;
      return isLate() || replica == null || isElsewhere(replica.condition.writes);
    });
  }

  #request(
    from: string, op: Op, { log, term = 0, features, ...identity }: RequestHead, payload: Reader,
  ): Promise<Buffer> {
    if (term !== 0 && term !== this.#service.parts.directory.find(log)?.here?.replica?.group.term) throw new ProtocolError(ErrorCode.NOT_LEADER);
    const lacking = FEATURES_FORWARDED.reduce((bits, bit) => bits | bit) & ~features;
    const session = new Exchange(this.#service, identity, true, lacking);
    if (op === Op.CLAIM) this.#claims.set(session, from);
    return this.#encodeAnswer(session, session.ask(op, (w) => w.raw(payload.rest())));
  }

  async #encodeAnswer(session: Exchange, asking: Promise<Answer>): Promise<Buffer> {
    try {
      const { payload: head, data } = await asking;
      const w = unstamped(head.remaining);
      w.u16(0);
      w.bytes(head.rest());
      return Buffer.concat([w.view(), ...data]);
    } finally {
      this.#claims.delete(session);
      session.end();
    }
  }

  async #produce(from: string, channel: number, number: number, head: string, requests: Reader, isLate: () => boolean): Promise<Buffer | null> {
    const key = `${from} ${channel}`;
    if (number === 0) {
      if (this.#channels.size >= CHANNELS_MAX) this.#channels.delete(this.#channels.keys().next().value!);
      this.#channels.set(key, new Guest(this.#service, JSON.parse(head) as ChannelHead));
    }
    const guest = this.#channels.get(key);
    if (guest === undefined) throw new ProtocolError(ErrorCode.NOT_LEADER);
    const { log, uid, term } = guest.head;
    const { directory } = this.#service.parts;
    const hasRoom = !this.queue.isFullFor(from);
    if (hasRoom && this.queue.mustWait) await this.#waitForRoom(from, log, requests, isLate);
    for (;;) {
      // Its number stays open, so no later one is taken.
      if (isLate()) return null;
      const place = directory.find(log);
      const group = place?.log.uid === uid ? place.here?.replica?.group : undefined;
      // It leads as soon as the first entry of its term is committed. Those that wait go on in the order in which they came.
      if (group?.office === 'elected') {
        await this.moved.wait();
        continue;
      }
      if (group !== undefined && !isElsewhere(group.condition.writes) && (term === 0 || term === group.term) && guest.next === number && hasRoom) break;
      this.#channels.delete(key);
      throw new ProtocolError(ErrorCode.NOT_LEADER, { leader: this.#service.forwarder.hintOf(place) });
    }
    guest.next++;
    return guest.produceAll(requests);
  }
}
