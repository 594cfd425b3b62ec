// Many members in one process, on a network and a clock of their own: datagrams are late, lost or cut off, processes
// stall and die. The code of the members is what ships; only sockets and time are made here.
import { NodeState } from '../../src/wire/ops.ts';
import { SWIM_DEFAULTS } from '../../src/membership/settings.ts';
import type { SwimSettings } from '../../src/membership/settings.ts';
import { Swim } from '../../src/membership/swim.ts';
import type { Effect, MemberEvent } from '../../src/membership/swim.ts';
import { Prng } from '../support/prng.ts';

const TICK_MS = 50;
/** A sealed packet's head and checksum, UDP and IPv4. */
const DATAGRAM_OVERHEAD = 45 + 8 + 20;
/** Question and answer in frames over an open TLS connection, with TCP's acknowledgements. */
const QUESTION_OVERHEAD = 300;
const ASK_MS = 2_000;

export interface WorldOptions {
  readonly seed: number;
  readonly settings?: Partial<SwimSettings>;
  /** Share of datagrams that are lost, 0 to 1. */
  readonly loss?: number;
  /** Least and greatest time of a packet, in ms. */
  readonly delayMs?: readonly [number, number];
}

export interface Note {
  readonly ms: number;
  /** Whose view it is. */
  readonly at: number;
  readonly event: MemberEvent;
  readonly about: number;
}

interface SimMember {
  readonly number: number;
  /** Where it is reached: the last number of its address. */
  place: number;
  readonly swim: Swim;
  alive: boolean;
  stalledUntilMs: number;
  /** What arrived while it was stalled. */
  readonly waiting: Array<() => void>;
  sentBytes: number;
}

export const idOf = (n: number): string => n.toString(16).padStart(32, '0');
export const addressOf = (n: number): string => `10.0.0.${n}:8400`;

export class World {
  nowMs = 0;
  readonly members = new Map<number, SimMember>();
  /** Everything that members have told of others. */
  readonly notes: Note[] = [];
  /** Whether packets from one member to another are cut off. */
  cut: (from: number, to: number) => boolean = () => false;
  loss: number;
  /** Whether datagrams are blocked everywhere, and connections are not. */
  datagramsBlocked = false;
  readonly #random: Prng;
  readonly #options: WorldOptions;
  readonly #arrivals = new Map<number, Array<() => void>>();
  readonly #starts = new Map<number, number>();
  readonly #places = new Map<number, SimMember>();
  /** Members by the millisecond in which they tick. */
  readonly #phases: SimMember[][] = Array.from({ length: TICK_MS }, () => []);

  constructor(options: WorldOptions) {
    this.#options = options;
    this.loss = options.loss ?? 0;
    this.#random = new Prng(options.seed);
  }

  /** Starts a member, or starts it again. It is told of `known`, as the cluster's catalog would. */
  start(n: number, known: readonly number[], name = `n${n}`): SimMember {
    const starts = (this.#starts.get(n) ?? 0) + 1;
    this.#starts.set(n, starts);
    const random = this.#random.fork();
    const record = { nodeId: idOf(n), name, address: addressOf(n), incarnation: starts * 1_000 };
    const swim = new Swim(record, { ...SWIM_DEFAULTS, ...this.#options.settings }, () => random.next32() / 0x1_0000_0000);
    const member: SimMember = { number: n, place: n, swim, alive: true, stalledUntilMs: 0, waiting: [], sentBytes: 0 };
    this.members.set(n, member);
    this.#places.set(n, member);
    this.#random.pick(this.#phases).push(member);
    swim.expect(known.map((other) => ({ nodeId: idOf(other), name: `n${other}`, address: addressOf(other) })));
    return member;
  }

  /** A cluster whose members know each other from the start, and have all been heard. */
  static settled(count: number, options: WorldOptions): World {
    const world = new World(options);
    world.loss = 0;
    const all = Array.from({ length: count }, (_, i) => i + 1);
    for (const n of all) world.start(n, all);
    while (!all.every((n) => world.view(n).every((state) => state === NodeState.ALIVE))) world.run(1_000);
    world.run(5_000);
    world.loss = options.loss ?? 0;
    world.notes.length = 0;
    for (const member of world.members.values()) member.sentBytes = 0;
    return world;
  }

  kill(n: number): void {
    this.members.get(n)!.alive = false;
  }

  leave(n: number): void {
    const member = this.members.get(n)!;
    this.#carryOut(member, member.swim.leave());
    member.alive = false;
  }

  /** A member gets another address, and nothing reaches it at the old one. */
  move(n: number, place: number): void {
    const member = this.members.get(n)!;
    this.#places.delete(member.place);
    this.#places.set(place, member);
    member.place = place;
    this.#carryOut(member, member.swim.move(addressOf(place)));
  }

  /** Carries out what a member was asked for outside of its ticks. */
  tell(n: number, effects: readonly Effect[]): void {
    this.#carryOut(this.members.get(n)!, effects);
  }

  stall(n: number, ms: number): void {
    this.members.get(n)!.stalledUntilMs = this.nowMs + ms;
  }

  /** The states in which a member sees all, itself too. */
  view(n: number): NodeState[] {
    return this.members.get(n)!.swim.list().map(({ state }) => state);
  }

  stateOf(at: number, about: number): NodeState | undefined {
    return this.members.get(at)!.swim.list().find(({ nodeId }) => nodeId === idOf(about))?.state;
  }

  run(ms: number): void {
    const endMs = this.nowMs + ms;
    while (this.nowMs < endMs) this.#step();
  }

  /** Looks ten times a second. False when it did not come true in time. */
  runUntil(isTrue: () => boolean, maxMs: number): boolean {
    const endMs = this.nowMs + maxMs;
    while (!isTrue()) {
      if (this.nowMs >= endMs) return false;
      this.run(100);
    }
    return true;
  }

  #step(): void {
    this.nowMs++;
    const arrived = this.#arrivals.get(this.nowMs);
    this.#arrivals.delete(this.nowMs);
    for (const arrive of arrived ?? []) arrive();
    for (const member of this.#phases[this.nowMs % TICK_MS]!) {
      if (!member.alive || this.nowMs < member.stalledUntilMs) continue;
      for (const arrive of member.waiting.splice(0)) arrive();
      this.#carryOut(member, member.swim.tick(this.nowMs));
    }
  }

  #carryOut(from: SimMember, effects: readonly Effect[]): void {
    for (const effect of effects) {
      if (effect.kind === 'event') this.notes.push({ ms: this.nowMs, at: from.number, event: effect.event, about: Number.parseInt(effect.member.nodeId, 16) });
      else if (effect.kind === 'send') this.#send(from, effect.address, effect.packet);
      else this.#ask(from, Number.parseInt(effect.nodeId, 16), effect.packet);
    }
  }

  #send(from: SimMember, address: string, packet: Buffer): void {
    from.sentBytes += packet.length + DATAGRAM_OVERHEAD;
    const to = this.#places.get(Number(address.slice('10.0.0.'.length, -':8400'.length)));
    if (to === undefined || this.datagramsBlocked || this.#random.chance(this.loss)) return;
    this.#deliver(from.number, to.number, (member) => this.#carryOut(member, member.swim.receive(packet, addressOf(from.place))));
  }

  #ask(from: SimMember, to: number, packet: Buffer): void {
    from.sentBytes += packet.length + QUESTION_OVERHEAD;
    // Connections, too, go where the asker believes the other one to be.
    if (from.swim.get(idOf(to))?.record.address !== addressOf(this.members.get(to)?.place ?? 0)) return;
    const askedMs = this.nowMs;
    this.#deliver(from.number, to, (member) => {
      const { answer, effects } = member.swim.answer(packet);
      member.sentBytes += answer.length;
      this.#carryOut(member, effects);
      this.#deliver(to, from.number, (asker) => {
        if (this.nowMs - askedMs < ASK_MS) this.#carryOut(asker, asker.swim.answered(answer));
      });
    });
  }

  #deliver(from: number, to: number, take: (member: SimMember) => void): void {
    if (this.cut(from, to)) return;
    const [least, greatest] = this.#options.delayMs ?? [1, 3];
    const atMs = this.nowMs + this.#random.between(least, greatest);
    const member = this.members.get(to);
    if (member === undefined) return;
    const arrive = (): void => {
      if (!member.alive) return;
      if (this.nowMs < member.stalledUntilMs) member.waiting.push(arrive);
      else take(member);
    };
    const others = this.#arrivals.get(atMs);
    if (others === undefined) this.#arrivals.set(atMs, [arrive]);
    else others.push(arrive);
  }
}
