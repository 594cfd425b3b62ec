// The gossip of a running sidecar: membership/ with its clock, its datagrams and the file of its keys; and what operators
// hear of members.
import { exec } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import type { Settings } from '../start/config.ts';
import { readWholeFile, replaceFile } from '../index/disk.ts';
import type { Disk } from '../index/disk.ts';
import type { Logger, LogLevel } from '../text/logger.ts';
import { Gossip } from '../membership/gossip.ts';
import type { RingReport } from '../membership/gossip.ts';
import { decodeRing, encodeRing, KEY_SIZE, ringOfSecret } from '../membership/keyring.ts';
import type { Keyring } from '../membership/keyring.ts';
import type { MemberRecord } from '../membership/member.ts';
import { SWIM_DEFAULTS } from '../membership/settings.ts';
import type { MemberEvent } from '../membership/swim.ts';
import type { NodeStatus } from '../node/cluster/report.ts';
import type { NodeIdentity } from '../node/identity.ts';
import type { PeerNode, Peers } from '../peers/peers.ts';
import { Topic } from '../peers/topics.ts';
import { sourceFilter } from '../start/private-network.ts';
import { Datagrams } from '../tls/datagrams.ts';
import { resolveAddress } from '../tls/dial.ts';
import { formatAddress } from '../text/units.ts';
import type { Address } from '../text/units.ts';
import { NODE_STATE_NAMES } from '../wire/ops.ts';

const RING_PATH = 'gossip-keys.json';
const RING_SIZE_MAX = 4096;
/** Each start has so many incarnations before it meets those of the next one. */
const INCARNATIONS = 1_000_000;
/** For an answer over a connection. */
const ASK_MS = 2_000;
/** Between two looks at the addresses of `--join` while a node is missing. */
const GREET_MS = 5_000;
/** Datagrams count as blocked only when the member's name has been known for so long. */
const NAME_SETTLES_MS = 10_000;
const COMMAND_MS = 30_000;
/** Events that wait for their command; further ones are only logged. */
const COMMANDS_MAX = 100;

const LEVELS: Readonly<Partial<Record<MemberEvent, LogLevel>>> = { fail: 'warn', deaf: 'warn', suspect: 'debug' };

/** A line of `sidelog members`. */
export interface MemberView extends Pick<NodeStatus, 'node' | 'address' | 'state'> {
  /** For so long it has been in this state. */
  readonly seconds: number;
}

export interface GossipingOptions {
  readonly settings: Settings;
  readonly identity: NodeIdentity;
  /** Empty where certificates alone tell who belongs to the cluster. */
  readonly secret: Buffer;
  readonly disk: Disk;
  readonly logger: Logger;
  readonly peers: () => Peers;
  /** Others take this node for a member. */
  meet(node: PeerNode): void;
}

export class Gossiping {
  readonly gossip: Gossip;
  readonly #options: GossipingOptions;
  #datagrams: Datagrams | null = null;
  #storing: Promise<void> = Promise.resolve();
  #greetMs = 0;
  /** Members that datagrams did not reach while their name was not known. */
  readonly #unresolved = new Map<string, MemberRecord>();
  #commands = Promise.resolve();
  #waitingCommands = 0;

  /** Rejects with DiskError. */
  static async begin(options: GossipingOptions): Promise<Gossiping> {
    const { disk, secret, identity } = options;
    const stored = (await disk.exists(RING_PATH)) ? decodeRing(await readWholeFile(disk, RING_PATH, RING_SIZE_MAX)) : null;
    // Without a secret the nodes begin with a key each, and agree on one when they meet.
    return new Gossiping(options, stored ?? (secret.length > 0 ? ringOfSecret(secret, identity.clusterId) : { version: 0, keys: [randomBytes(KEY_SIZE)] }));
  }

  private constructor(options: GossipingOptions, ring: Keyring) {
    this.#options = options;
    const { identity: { nodeId, clusterId, startCount }, settings, peers } = options;
    const self = { nodeId, name: settings.nodeName, address: formatAddress(settings.advertise ?? settings.listen), incarnation: startCount * INCARNATIONS };
    this.gossip = new Gossip({ clusterId, self, ring, settings: SWIM_DEFAULTS }, {
      random: Math.random,
      randomBytes,
      send: (address, packet) => this.#datagrams?.send(address, packet),
      ask: (id, question) => peers().ask(id, Topic.GOSSIP, question, ASK_MS),
      keepRing: (changed) => this.#store(changed),
      event: (event, member) => this.#tell(event, member),
    });
  }

  /** `bound` is where the sidecar listens, `address` where others reach it. */
  async listen(bound: Address, address: string): Promise<void> {
    this.gossip.move(address);
    const acceptsSource = sourceFilter(this.#options.settings, this.#options.logger);
    const receive = (packet: Buffer, from: string): void => this.gossip.receive(packet, from);
    try {
      this.#datagrams = await Datagrams.open(bound, () => performance.now(), receive, acceptsSource);
    } catch (error) {
      this.#options.logger.log('warn', 'no datagrams between nodes', { reason: (error as Error).message, effect: 'TCP is used, which finds failures later' });
    }
  }

  /** The nodes of the cluster, by name. */
  members(): MemberView[] {
    const members = this.gossip.members().sort((a, b) => (a.name < b.name ? -1 : 1));
    return members.map(({ name, address, state, forMs }) => ({ node: name, address, state: NODE_STATE_NAMES[state], seconds: Math.floor(forMs / 1000) }));
  }

  /** Rejects with an error for whoever asked. */
  changeRing(change: string, keyId: string): Promise<RingReport> {
    return this.gossip.changeRing(change, keyId);
  }

  tick(nowMs: number): void {
    this.gossip.tick(nowMs);
    if (nowMs < this.#greetMs) return;
    this.#greetMs = nowMs + GREET_MS;
    for (const member of this.#unresolved.values()) {
      if (this.#isUnresolved(member)) continue;
      this.#unresolved.delete(member.nodeId);
      if (this.gossip.isDeaf(member.nodeId)) this.#tell('deaf', member);
    }
    if (this.members().some(({ state }) => state !== 'alive')) void this.#greet();
  }

  #isUnresolved({ address }: MemberRecord): boolean {
    return (this.#datagrams?.sinceUnknownMs(address) ?? Infinity) < NAME_SETTLES_MS;
  }

  /** All nodes may have come back under other addresses, which only a name server knows. */
  async #greet(): Promise<void> {
    for (const address of this.#options.settings.join) {
      for (const found of await resolveAddress(address)) this.gossip.greet(found);
    }
  }

  /** Tells the others that this node stops in good order. */
  close(): void {
    this.gossip.leave();
    this.#datagrams?.close();
  }

  #store(ring: Keyring): void {
    const { disk, logger } = this.#options;
    this.#storing = this.#storing.then(() => replaceFile(disk, RING_PATH, encodeRing(ring))).catch((error: Error) => {
      logger.log('warn', 'gossip keys not stored', { reason: error.message, effect: 'after a restart the other nodes give them to this one again' });
    });
  }

  #tell(event: MemberEvent, member: MemberRecord): void {
    if (event === 'stranger') return this.#options.meet(member);
    if (event === 'deaf' && this.#isUnresolved(member)) {
      this.#unresolved.set(member.nodeId, member);
      return;
    }
    const { name, address } = member;
    const { logger, settings: { onMemberEvent } } = this.#options;
    const deaf = event === 'deaf' ? { reason: 'datagrams do not reach it, so TCP is used: open its port for UDP too' } : {};
    logger.log(LEVELS[event] ?? 'info', `member: ${event}`, { member: name, address, ...deaf });
    if (onMemberEvent === null || !['join', 'leave', 'fail'].includes(event) || this.#waitingCommands >= COMMANDS_MAX) return;
    this.#waitingCommands++;
    const env = { ...process.env, MEMBER_EVENT: event, MEMBER_NAME: name, MEMBER_ADDRESS: address };
    this.#commands = this.#commands.then(() => new Promise((resolve) => {
      exec(onMemberEvent, { env, timeout: COMMAND_MS }, (error) => {
        this.#waitingCommands--;
        if (error !== null) logger.log('warn', '--on-member-event failed', { reason: error.message.trim() });
        resolve();
      });
    }));
  }
}
