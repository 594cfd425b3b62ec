// One node's part in the gossip: the members (swim.ts), behind sealed datagrams (seal.ts) and questions over proven
// connections. Every question and answer also carries the key ring. So where two members have different rings, their
// datagrams fail, the next probe goes over a connection, and brings both to the same ring.
//
// It has no socket, no clock and no file.
import { readU16, writeU16 } from '../wire/bytes.ts';
import type { NodeState } from '../wire/ops.ts';
import type { MemberRecord } from './member.ts';
import { changeRing, decodeRing, encodeRing, KEY_SIZE, keyIdOf, mergeRings } from './keyring.ts';
import type { Keyring } from './keyring.ts';
import { isValidAddress, plainName } from './messages.ts';
import { Seal } from './seal.ts';
import { Swim } from './swim.ts';
import type { Effect, Expected, MemberEvent, MemberState, SwimCounters } from './swim.ts';
import type { SwimSettings } from './settings.ts';

const SALT_SIZE = 16;

export interface GossipOptions {
  readonly clusterId: string;
  readonly self: MemberRecord;
  readonly ring: Keyring;
  readonly settings: SwimSettings;
}

export interface GossipPorts {
  random(): number;
  randomBytes(size: number): Buffer;
  /** Sends a datagram; it may be lost. */
  send(address: string, packet: Buffer): void;
  /** Asks a member over a proven connection. Rejects when it cannot be reached. */
  ask(nodeId: string, question: Buffer): Promise<Buffer>;
  /** The ring has changed and must outlive this process. */
  keepRing(ring: Keyring): void;
  event(event: MemberEvent, member: MemberRecord): void;
}

/** What is measured. */
export interface GossipFigures extends SwimCounters {
  readonly health: number;
  readonly dropped: number;
}

/** How a change of the ring went. */
export interface RingReport {
  /** Ids of the keys, the one that makes new packets first. */
  readonly keys: readonly string[];
  /** Living members that have this ring, of all; this one counts. */
  readonly reached: number;
  readonly members: number;
}

export class Gossip {
  readonly #swim: Swim;
  readonly #seal: Seal;
  readonly #ports: GossipPorts;
  #ring: Keyring;

  constructor({ clusterId, self, ring, settings }: GossipOptions, ports: GossipPorts) {
    this.#ports = ports;
    this.#ring = ring;
    this.#seal = new Seal(clusterId, ports.randomBytes(SALT_SIZE), ring);
    this.#swim = new Swim({ ...self, name: plainName(self.name) }, settings, () => ports.random());
  }

  get figures(): GossipFigures {
    const { counters, health } = this.#swim;
    return { ...counters, health, dropped: this.#seal.dropped };
  }

  /** This member and all others. */
  members(): MemberState[] {
    return this.#swim.list();
  }

  /** Suspected until it is heard for the first time; undefined for one that nobody has named. */
  stateOf(nodeId: string): NodeState | undefined {
    return this.#swim.get(nodeId)?.state;
  }

  /** Where a member is, as it said last. */
  addressOf(nodeId: string): string | undefined {
    return this.#swim.get(nodeId)?.record.address;
  }

  /** Whether only a connection has answered its last probe. */
  isDeaf(nodeId: string): boolean {
    return (this.#swim.get(nodeId)?.deafProbes ?? 0) > 0;
  }

  /** Sets the other nodes of the cluster. */
  expect(nodes: readonly Expected[]): void {
    const usable = nodes.filter(({ address }) => isValidAddress(address));
    this.#swim.expect(usable.map((node) => ({ ...node, name: plainName(node.name) })));
  }

  /** This node is reached at another address from now on. */
  move(address: string): void {
    this.#carryOut(this.#swim.move(address));
  }

  /** Looks for members at an address. */
  greet(address: string): void {
    this.#carryOut(this.#swim.greet(address));
  }

  /** To be called about every 50 ms, after what has arrived was given to `receive`. */
  tick(nowMs: number): void {
    this.#carryOut(this.#swim.tick(nowMs));
  }

  /** A datagram. */
  receive(packet: Buffer, address: string): void {
    const messages = this.#seal.open(packet);
    if (messages !== null) this.#carryOut(this.#swim.receive(messages, address));
  }

  /** Answers another member over a proven connection. */
  answer(question: Buffer): Buffer {
    const messages = this.#unwrap(question);
    if (messages === null) return this.#wrap(Buffer.alloc(0));
    const { answer, effects } = this.#swim.answer(messages);
    this.#carryOut(effects);
    return this.#wrap(answer);
  }

  /** Tells the others that this node stops in good order. */
  leave(): void {
    this.#carryOut(this.#swim.leave());
  }

  #carryOut(effects: readonly Effect[]): void {
    for (const effect of effects) {
      if (effect.kind === 'send') this.#send(effect.address, effect.packet);
      else if (effect.kind === 'event') this.#ports.event(effect.event, effect.member);
      else void this.#ask(effect.nodeId, effect.packet);
    }
  }

  #send(address: string, messages: Buffer): void {
    this.#ports.send(address, this.#seal.close(messages));
  }

  /** False when the member cannot be reached; its next probe will show the same. */
  async #ask(nodeId: string, messages: Buffer): Promise<boolean> {
    let answer: Buffer;
    try {
      answer = await this.#ports.ask(nodeId, this.#wrap(messages));
    } catch {
      return false;
    }
    const heard = this.#unwrap(answer);
    if (heard !== null && heard.length > 0) this.#carryOut(this.#swim.answered(heard));
    return heard !== null;
  }

  // The ring

  /**
   * Changes the ring (`changeRing` in keyring.ts), and brings it to all living members at once; those that miss it get it with
   * their next question. Rejects with an error for whoever asked.
   */
  async changeRing(change: string, keyId: string): Promise<RingReport> {
    this.#setRing(changeRing(this.#ring, change, keyId, this.#ports.randomBytes(KEY_SIZE)));
    const others = this.#swim.list().filter(({ nodeId }) => this.#swim.isThere(nodeId));
    const reached = await Promise.all(others.map(({ nodeId }) => this.#ask(nodeId, Buffer.alloc(0))));
    return { keys: this.#ring.keys.map(keyIdOf), reached: 1 + reached.filter((isReached) => isReached).length, members: 1 + others.length };
  }

  #setRing(ring: Keyring): void {
    if (ring === this.#ring) return;
    this.#ring = ring;
    this.#seal.setRing(ring);
    this.#ports.keepRing(ring);
  }

  /** u16 size of the ring, the ring, the messages. */
  #wrap(messages: Buffer): Buffer {
    const ring = encodeRing(this.#ring);
    const size = Buffer.alloc(2);
    writeU16(size, 0, ring.length);
    return Buffer.concat([size, ring, messages]);
  }

  /** Takes over a newer ring, and returns the messages; null when there are none to be read. */
  #unwrap(bytes: Buffer): Buffer | null {
    const end = bytes.length < 2 ? Infinity : 2 + readU16(bytes, 0);
    const ring = end > bytes.length ? null : decodeRing(bytes.subarray(2, end));
    if (ring === null) return null;
    this.#setRing(mergeRings(this.#ring, ring));
    return bytes.subarray(end);
  }
}
