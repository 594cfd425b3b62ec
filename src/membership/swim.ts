// Who is there, and who is well: SWIM with Lifeguard's extensions, as a pure state machine. Packets and ticks go in;
// packets, questions and events come out. It has no socket, no clock and no keys.
//
// It adds and removes nobody: who belongs to the cluster is decided elsewhere (`expect`). A dead member stays in the list, is
// called again and again, and comes back when it answers.
//
// Invariants: a member is dead only after nobody could reach it, and it did not refute in time. Only a member itself
// raises its incarnation. A stall of this process counts as one tick, so whoever wakes up accuses nobody.
import { NodeState } from '../wire/ops.ts';
import { Awareness } from './awareness.ts';
import { Broadcasts } from './broadcasts.ts';
import { Detector } from './detector.ts';
import { isThere, supersedes } from './member.ts';
import type { MemberRecord, Rumour } from './member.ts';
import { Members } from './members.ts';
import type { Member } from './members.ts';
import { decodePacket, encodeMessage } from './messages.ts';
import type { Message } from './messages.ts';
import { retransmitsFor, suspicionMinMs, syncMsFor } from './settings.ts';
import type { SwimSettings } from './settings.ts';
import { Suspicion } from './suspicion.ts';

/** Bytes of messages in a datagram: with all heads it fits into one frame of every network. */
export const MESSAGES_SIZE_MAX = 1300;
/** A late tick counts as at most this: what has arrived meanwhile is read after it. */
const TICK_MS_MAX = 100;
/** News still goes to members that died less than this ago: they may be there, and refute. */
const FRESHLY_DEAD_MS = 30_000;
/** A leaving member tells so many others itself. */
const LEAVE_FANOUT = 10;
/** Pings of each member to a suspect whose time is nearly over. */
const LAST_CALLS = 3;
/** After an exchange that came to nothing. */
const SYNC_RETRY_MS = 1_000;

export type Effect =
  /** A datagram. */
  | { readonly kind: 'send'; readonly address: string; readonly packet: Buffer }
  /** A question over a connection; the answer, if there is one, is given to `answered`. */
  | { readonly kind: 'ask'; readonly nodeId: string; readonly packet: Buffer }
  | { readonly kind: 'event'; readonly event: MemberEvent; readonly member: MemberRecord };

/** `move`: it has another address. `deaf`: connections reach it, and datagrams do not. `stranger`: others take it for a member. */
export type MemberEvent = 'join' | 'leave' | 'fail' | 'suspect' | 'move' | 'deaf' | 'stranger';

/** With so many probes in a row that only a connection answered, datagrams are probably blocked. */
const DEAF_PROBES = 3;

/** Pinged where it is not known who answers. */
const ANYBODY = '0'.repeat(32);

/** A member that the cluster counts, whether or not it was ever heard. */
export type Expected = Pick<MemberRecord, 'nodeId' | 'name' | 'address'>;

export interface SwimCounters {
  readonly probes: number;
  /** Suspicions that began here or were heard of. */
  readonly suspicions: number;
  /** Accusations against this member that it refuted. */
  readonly refutations: number;
  /** Packets that could not be read. */
  readonly malformed: number;
}

export interface MemberState extends MemberRecord {
  readonly state: NodeState;
  /** For how long it has been in this state. */
  readonly forMs: number;
}

export class Swim {
  readonly #settings: SwimSettings;
  readonly #random: () => number;
  #self: MemberRecord;
  #hasLeft = false;
  readonly #members: Members;
  readonly #suspects = new Map<Member, Suspicion>();
  readonly #broadcasts = new Broadcasts();
  readonly #awareness: Awareness;
  readonly #detector: Detector;
  #effects: Effect[] = [];
  #nowMs = 0;
  #lastTickMs = -1;
  #gossipAtMs = 0;
  #syncAtMs = 0;
  #reconnectAtMs = 0;
  #suspicions = 0;
  #refutations = 0;
  #malformed = 0;

  /** `self.incarnation` must be higher than in any earlier life of this member. */
  constructor(self: MemberRecord, settings: SwimSettings, random: () => number) {
    this.#self = self;
    this.#settings = settings;
    this.#random = random;
    this.#members = new Members(random);
    this.#awareness = new Awareness(settings.awarenessMax);
    this.#detector = new Detector(self.nodeId, settings, this.#members, this.#awareness, random, {
      ping: (member, message) => this.#ping(member, message),
      send: (address, message) => this.#send(address, [message]),
      ask: (member, message) => this.#ask(member, [message]),
      failed: (member) => this.#suspect(member),
      deaf: (member, times) => times === DEAF_PROBES && this.#tell('deaf', member.record),
    });
    this.#announce();
  }

  // What its owner asks

  get self(): MemberRecord {
    return this.#self;
  }

  /** Lifeguard's local health: 0 = healthy. */
  get health(): number {
    return this.#awareness.score;
  }

  get counters(): SwimCounters {
    return { probes: this.#detector.probes, suspicions: this.#suspicions, refutations: this.#refutations, malformed: this.#malformed };
  }

  /** Alive, or a suspect that may still refute; false for one that was never heard. */
  isThere(nodeId: string): boolean {
    const member = this.#members.get(nodeId);
    return member !== undefined && isThere(member.state) && member.record.incarnation > 0;
  }

  /** Another member. */
  get(nodeId: string): Pick<Member, 'record' | 'state' | 'deafProbes'> | undefined {
    return this.#members.get(nodeId);
  }

  /** This member and all others. */
  list(): MemberState[] {
    const self = { ...this.#self, state: this.#hasLeft ? NodeState.LEFT : NodeState.ALIVE, forMs: this.#nowMs };
    return [self, ...[...this.#members.all()].map(({ record, state, sinceMs }) => ({ ...record, state, forMs: this.#nowMs - sinceMs }))];
  }

  // What its owner tells

  /** Sets the members. One that was never heard is a suspect until it answers or its time is over. */
  expect(nodes: readonly Expected[]): void {
    const ids = new Set(nodes.map(({ nodeId }) => nodeId));
    for (const member of this.#members.all()) {
      if (ids.has(member.record.nodeId)) continue;
      this.#members.remove(member);
      this.#suspects.delete(member);
    }
    for (const node of nodes) {
      if (node.nodeId === this.#self.nodeId || this.#members.get(node.nodeId) !== undefined) continue;
      const member: Member = { record: { ...node, incarnation: 0 }, state: NodeState.SUSPECT, sinceMs: this.#nowMs, deafProbes: 0 };
      this.#members.add(member);
      this.#beginSuspicion(member, this.#self.nodeId);
      this.#syncAtMs = Math.min(this.#syncAtMs, this.#nowMs);
    }
  }

  /** This member is reached at another address from now on. */
  move(address: string): Effect[] {
    this.#self = { ...this.#self, address, incarnation: this.#self.incarnation + 1 };
    this.#announce();
    return this.#take();
  }

  /** Looks for members at an address: whoever is there hears of this one, and says who it is. */
  greet(address: string): Effect[] {
    this.#send(address, [this.#pingOf(ANYBODY), this.#introduction]);
    return this.#take();
  }

  /** This member stops in good order, and says nothing else from now on. Those that hear it pass it on. */
  leave(): Effect[] {
    const news = this.#encode({ member: this.#self, state: NodeState.LEFT, from: this.#self.nodeId });
    for (const { record } of this.#members.pick(LEAVE_FANOUT, ({ state }) => isThere(state))) this.#send(record.address, [news]);
    this.#hasLeft = true;
    return this.#take();
  }

  /** To be called about every 50 ms with a monotonic time, after what has arrived was given to `receive`. */
  tick(nowMs: number): Effect[] {
    if (this.#lastTickMs >= 0) this.#nowMs += Math.min(nowMs - this.#lastTickMs, TICK_MS_MAX);
    this.#lastTickMs = nowMs;
    if (this.#hasLeft) return [];
    this.#detector.tick(this.#nowMs);
    for (const [member, suspicion] of this.#suspects) this.#await(member, suspicion);
    if (this.#nowMs >= this.#gossipAtMs) this.#gossip();
    if (this.#nowMs >= this.#syncAtMs) this.#sync();
    if (this.#nowMs >= this.#reconnectAtMs) this.#reconnect();
    return this.#take();
  }

  /** A datagram from `address`, where answers go. */
  receive(packet: Buffer, address: string): Effect[] {
    this.#hear(packet, (messages) => this.#send(address, messages), address);
    return this.#take();
  }

  /** The answer to a question that was asked over a connection. */
  answered(packet: Buffer): Effect[] {
    this.#hear(packet, () => {}, null);
    return this.#take();
  }

  /** The question of another member, over a connection. */
  answer(question: Buffer): { readonly answer: Buffer; readonly effects: Effect[] } {
    const answer: Buffer[] = [];
    this.#hear(question, (messages) => answer.push(...messages, ...this.#news(messages)), null);
    return { answer: Buffer.concat(answer), effects: this.#take() };
  }

  // Packets

  /** `address` is null where the packet came over a connection. */
  #hear(packet: Buffer, reply: (messages: Buffer[]) => void, address: string | null): void {
    const messages = decodePacket(packet);
    if (messages === null) this.#malformed++;
    if (messages === null || this.#hasLeft) return;
    const sync = address !== null ? undefined : messages.find(({ kind }) => kind === 'sync' || kind === 'all');
    const { nodeId, incarnation } = this.#self;
    const isOutdated = messages.some((message) => message.kind === 'rumour' && message.rumour.member.nodeId === nodeId && message.rumour.member.incarnation < incarnation);
    for (const message of messages) {
      if (message.kind === 'rumour') this.#learn(message.rumour, sync !== undefined);
      else if (message.kind === 'ack') this.#detector.acked(message.seq);
      else if (message.kind === 'nack') this.#detector.nacked(message.seq);
      else if (message.kind === 'ping') this.#pinged(message, isOutdated, reply);
      else if (message.kind === 'help' && address !== null) this.#detector.help(address, message.seq, message.target, message.address, this.#nowMs);
    }
    if (sync === undefined) return;
    if (sync.kind === 'sync') reply(this.#everything('all'));
    else this.#syncAtMs = this.#nowMs + syncMsFor(this.#settings, this.#count) * (0.5 + this.#random());
  }

  /** `isOutdated`: whoever asks has only old news of this member, or none. */
  #pinged({ seq, target, source }: Extract<Message, { kind: 'ping' }>, isOutdated: boolean, reply: (messages: Buffer[]) => void): void {
    // A new member may have taken over the address.
    if (target !== this.#self.nodeId && target !== ANYBODY) return;
    const member = this.#members.get(source);
    // An unknown one is asked who it is: it may have joined while this one was away, and nobody else may be left to tell.
    const back = member !== undefined ? this.#accusation(member) : target === ANYBODY ? [] : [this.#pingOf(ANYBODY)];
    reply([encodeMessage({ kind: 'ack', seq }), ...(isOutdated || target === ANYBODY ? [this.#introduction] : []), ...back]);
  }

  /**
   * Lifeguard's buddy system (§IV-C): whoever is suspected hears it first, so that it can refute. A dead member, too:
   * after a restart or a partition nobody else would tell it.
   */
  #accusation({ state, record }: Member): Buffer[] {
    if (state === NodeState.ALIVE) return [];
    return [this.#encode({ member: record, state, from: this.#self.nodeId })];
  }

  /** A ping whose answer is not waited for. */
  #pingOf(target: string): Buffer {
    return encodeMessage({ kind: 'ping', seq: this.#detector.newSeq(), target, source: this.#self.nodeId });
  }

  /** The accusation goes first, so that the answer has the refutation. */
  #ping(member: Member, message: Buffer): void {
    this.#send(member.record.address, [...this.#accusation(member), message]);
  }

  #send(address: string, messages: Buffer[]): void {
    this.#effects.push({ kind: 'send', address, packet: Buffer.concat([...messages, ...this.#news(messages)]) });
  }

  #ask(member: Member, messages: Buffer[]): void {
    this.#effects.push({ kind: 'ask', nodeId: member.record.nodeId, packet: Buffer.concat([...messages, ...this.#news(messages)]) });
  }

  /** What fits into a packet beside `messages`. */
  #news(messages: readonly Buffer[]): Buffer[] {
    const room = messages.reduce((left, { length }) => left - length, MESSAGES_SIZE_MAX);
    return this.#broadcasts.take(room, retransmitsFor(this.#settings, this.#count));
  }

  #encode(rumour: Rumour): Buffer {
    return encodeMessage({ kind: 'rumour', rumour });
  }

  /** Members that take part, with this one. */
  get #count(): number {
    return this.#members.thereCount + 1;
  }

  // News

  #learn(rumour: Rumour, isSync: boolean): void {
    const { member: record, state, from } = rumour;
    if (record.nodeId === this.#self.nodeId) return this.#refute(rumour);
    const member = this.#members.get(record.nodeId);
    if (member === undefined) {
      if (isThere(state)) this.#tell('stranger', record);
      return;
    }
    // Whoever was cut off takes all others for dead. They get the time to refute.
    const isDoubted = isSync && state === NodeState.DEAD && this.isThere(record.nodeId);
    const news = isDoubted ? { ...rumour, state: NodeState.SUSPECT } : rumour;
    if (supersedes({ state: news.state, incarnation: record.incarnation }, { state: member.state, incarnation: member.record.incarnation })) {
      this.#change(member, news);
    } else if (news.state === NodeState.SUSPECT && record.incarnation === member.record.incarnation && this.#suspects.get(member)?.confirm(from) === true) {
      this.#broadcasts.add(record.nodeId, this.#encode(news));
    }
  }

  #change(member: Member, rumour: Rumour): void {
    const { record: former } = member;
    const wasThere = this.isThere(former.nodeId);
    const { member: record, state, from } = rumour;
    member.record = record;
    this.#members.setState(member, state, this.#nowMs);
    this.#suspects.delete(member);
    if (state === NodeState.SUSPECT) this.#beginSuspicion(member, from);
    this.#broadcasts.add(record.nodeId, this.#encode(rumour));
    if (isThere(state) && !wasThere) this.#tell('join', record);
    else if (record.address !== former.address) this.#tell('move', record);
    if (state === NodeState.SUSPECT) this.#tell('suspect', record);
    else if (state === NodeState.DEAD) this.#tell('fail', record);
    else if (state === NodeState.LEFT) this.#tell('leave', record);
  }

  #beginSuspicion(member: Member, accuser: string): void {
    this.#suspicions++;
    const count = this.#count;
    const minMs = suspicionMinMs(this.#settings, count);
    // Lifeguard §IV-B: K = α − 2 others can confirm, unless there are too few.
    const wanted = this.#settings.suspicionMin - 2;
    this.#suspects.set(member, new Suspicion(accuser, this.#nowMs, minMs, minMs * this.#settings.suspicionMax, count - 2 < wanted ? 0 : wanted));
  }

  /** Gossip reaches nearly everybody, so whoever has not heard a refutation asks for it before it is too late. */
  #await(member: Member, suspicion: Suspicion): void {
    const { probeMs } = this.#settings;
    if (this.#nowMs >= suspicion.endMs) {
      this.#change(member, { member: member.record, state: NodeState.DEAD, from: this.#self.nodeId });
    } else if (this.#nowMs >= Math.max(suspicion.askedMs + probeMs, suspicion.endMs - LAST_CALLS * probeMs)) {
      suspicion.askedMs = this.#nowMs;
      this.#ping(member, this.#pingOf(member.record.nodeId));
    }
  }

  #suspect(member: Member): void {
    this.#learn({ member: member.record, state: NodeState.SUSPECT, from: this.#self.nodeId }, false);
  }

  /** Others say something of this member. What is untrue ends with a higher incarnation (SWIM §4.2). */
  #refute({ member: { incarnation }, state }: Rumour): void {
    const isAccused = state !== NodeState.ALIVE;
    if (incarnation < this.#self.incarnation || (incarnation === this.#self.incarnation && !isAccused)) return;
    if (isAccused) {
      this.#refutations++;
      this.#awareness.note(1);
    }
    this.#self = { ...this.#self, incarnation: incarnation + 1 };
    this.#announce();
  }

  /** What this member says of itself. */
  get #introduction(): Buffer {
    return this.#encode({ member: this.#self, state: NodeState.ALIVE, from: this.#self.nodeId });
  }

  #announce(): void {
    this.#broadcasts.add(this.#self.nodeId, this.#introduction);
  }

  #tell(event: MemberEvent, member: MemberRecord): void {
    this.#effects.push({ kind: 'event', event, member });
  }

  // From time to time

  #gossip(): void {
    this.#gossipAtMs = this.#nowMs + this.#settings.gossipMs;
    if (this.#broadcasts.size === 0) return;
    const hears = ({ state, sinceMs }: Member): boolean => isThere(state) || (state === NodeState.DEAD && this.#nowMs - sinceMs < FRESHLY_DEAD_MS);
    for (const { record } of this.#members.pick(this.#settings.fanout, hears)) {
      if (this.#broadcasts.size > 0) this.#send(record.address, []);
    }
  }

  /** Two members tell each other everything: what gossip has missed arrives this way. */
  #sync(): void {
    this.#syncAtMs = this.#nowMs + SYNC_RETRY_MS;
    for (const member of this.#members.pick(1, ({ state }) => isThere(state))) this.#askEverything(member);
  }

  #askEverything({ record }: Member): void {
    this.#effects.push({ kind: 'ask', nodeId: record.nodeId, packet: Buffer.concat(this.#everything('sync')) });
  }

  #everything(kind: 'sync' | 'all'): Buffer[] {
    const from = this.#self.nodeId;
    const known = [...this.#members.all()].filter(({ record }) => record.incarnation > 0);
    return [
      encodeMessage({ kind }),
      this.#introduction,
      // A suspicion that is passed on confirms nothing, so it keeps its accuser.
      ...known.map((member) => this.#encode({ member: member.record, state: member.state, from: this.#suspects.get(member)?.accuser ?? from })),
    ];
  }

  /** Calls a member that is dead or was never heard, which heals a long partition. */
  #reconnect(): void {
    this.#reconnectAtMs = this.#nowMs + this.#settings.reconnectMs;
    for (const member of this.#members.pick(1, ({ state, record }) => state === NodeState.DEAD || record.incarnation === 0)) {
      this.#ping(member, this.#pingOf(member.record.nodeId));
      this.#askEverything(member);
    }
  }

  #take(): Effect[] {
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }
}
