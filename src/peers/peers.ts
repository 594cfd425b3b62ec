// The connections to the other nodes of a cluster. Each node dials every other one twice: plane R carries small
// messages that must not wait, plane B carries entries and parts of files. Messages, beats and questions go from the
// dialer to the other node, so two nodes have four connections.
//
// It knows the nodes that its owner names (`setNodes`), and lets in no others. It has no socket and no timer.
//
// Invariants: only one process counts for each node, and only its newest connection per plane. The bytes under way to a
// node are limited over all logs. What a node takes waits only for its own disk, so two nodes never wait for each
// other.
import { Plane, planeOf } from '../raft/codec.ts';
import type { EndTurn, Transport } from '../raft/driver/ports.ts';
import type { NodeId } from '../raft/types.ts';
import { Reader, Writer } from '../wire/bytes.ts';
import { ProtocolError } from '../wire/errors.ts';
import { NodeState } from '../wire/ops.ts';
import { CallError } from './calls.ts';
import { isBeatBetween, Lane, WINDOW_SIZE } from './lane.ts';
import { PeerLink, SILENT } from './link.ts';
import type { Channel, LinkEvents, LinkHost } from './link.ts';
import { names, Verdict } from './proof.ts';
import type { Introduction } from './proof.ts';
import { askStranger } from './stranger.ts';
import type { Asking } from './stranger.ts';
import { Topic } from './topics.ts';
import { exponentialDelayMs } from '../wire/backoff.ts';

/**
 * With this many bytes taken from all nodes, no more are reported as taken until the next tick has checked the disk.
 */
const TICK_SIZE_MAX = 32 * 1024 * 1024;
/** Between two attempts to reach a node, doubling. */
const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 1_000;
/** An attempt that takes longer is not waited for once the other node is heard: its first packet was lost. */
const DIAL_MS = 500;
/** A node counts as heard for so long; its connections may still stand after it. */
const HEARD_MS = 1_000;
/** After so long without connections both ways, a node is out of reach whatever gossip says. */
const APART_MS = 5_000;
/** The same failure with the same node is logged once in this time. */
const SAY_EVERY_MS = 60_000;
/** Connections that have not proved anything yet. With this many, the oldest is closed for a new one. */
const UNPROVED_MAX = 64;
/** Over plane B a beat says only that the connection stands: it may wait there, and would tell an old time. */
const NO_BEAT = Buffer.alloc(0);
/** So plane B gets only one of this many. With more, a node whose ticks are late, but not enough for an election, would count as silent there. */
const BEATS_PER_EMPTY = 5;
/** A late tick counts as at most this, because messages may wait unread in the sockets. */
const TICK_MS_MAX = 100;

/** Refusals which say that this process is not the one that counts for its node. */
const NOT_THIS_NODE: ReadonlySet<number> = new Set([
  Verdict.UNKNOWN_NODE,
  Verdict.SECOND_PROCESS,
  Verdict.OTHER_NAME,
]);

/** Another node of the cluster. */
export interface PeerNode {
  readonly nodeId: NodeId;
  readonly name: string;
  /** `HOST:PORT`; a name is resolved whenever it is dialed. */
  readonly address: string;
  /** The id of its last start that this node has seen. */
  readonly start?: string | undefined;
}

/** How much there is to do for a node, and room to do it in. */
export interface Load {
  readonly freeBytes: number;
  /** Logs that it leads. */
  readonly leads: number;
  /** The flags of node/impairments.ts. */
  readonly impairments?: number | undefined;
}

/** What a node says of itself about ten times a second. */
interface Beat extends Load {
  /** Its clocks: Unix time, and one that never goes back. */
  readonly wallMs: number;
  readonly monotonicMs: number;
}

/** What is known of another node. */
export interface PeerView {
  readonly nodeId: NodeId;
  readonly node: string;
  readonly address: string;
  readonly alive: boolean;
  /** Logs that it leads, and free bytes of its disk, as it said last; null before its first beat. */
  readonly leads: number | null;
  readonly freeBytes: number | null;
  /** Its wall clock less this node's, in ms, with the time that the beat was under way; null while it is not heard. */
  readonly clockAheadMs: number | null;
  /** The time since this node last heard from it. Absent if it is alive, or was never heard. */
  readonly unheardMs?: number;
  /** Why this node cannot connect to it; '' = it can, or has not tried yet. */
  readonly unreachable?: string;
  /** That attempt ended with a refused handshake. */
  readonly wasRefused?: boolean;
}

export interface PeersOptions {
  readonly clusterId: string;
  readonly nodeId: NodeId;
  readonly introduction: Introduction;
  /** Empty where certificates alone prove who is there, or nothing does. */
  readonly secret: Buffer;
  /** A node is let in only with a certificate that names it. */
  readonly needsCertificate: boolean;
  readonly heartbeatMs: number;
  /** Replaces WINDOW_SIZE. */
  readonly windowSize?: number;
}

/** Who is well, as all nodes together know it: this one may have lost only its own way to another. */
export interface Liveness {
  expect(nodes: readonly PeerNode[]): void;
  /** Undefined for a node that was never named. */
  stateOf(nodeId: NodeId): NodeState | undefined;
  /** Where a node says that it is; it may have moved since the cluster noted its address. */
  addressOf(nodeId: NodeId): string | undefined;
}

export interface PeersPorts {
  /** Without it, whoever is heard is alive. */
  readonly liveness?: Liveness;
  /** Nodes whose build does not understand this version of the cluster are refused. */
  readonly activeVersion?: () => number | undefined;
  /** Somebody has dialed this address for another node. */
  readonly sought?: () => void;
  random(): number;
  randomBytes(size: number): Buffer;
  /** Connects; `attempt` chooses among the addresses that a name has. Calls one of the two, later. */
  dial(address: string, attempt: number, connected: (host: LinkHost, channel: Channel) => PeerLink, failed: (why: string) => void): void;
  /** A message of another node, which may be kept. */
  receive(message: Buffer): void;
  /** A connection with this node has ended: its process is probably gone. */
  reset(nodeId: NodeId): void;
  wallMs(): number;
  load(): Load;
  /** More of other nodes' entries wait for the disk than should. */
  overfull(): boolean;
  /** Rejects with an error whose message the asker gets. */
  answer(from: Pick<PeerNode, 'nodeId' | 'name'>, topic: number, question: Buffer): Promise<Buffer>;
  logEvent(level: 'info' | 'warn', event: string, fields: Record<string, string | number>): void;
}

class Peer {
  node: PeerNode;
  readonly lanes: Readonly<Record<Plane, Lane>>;
  /** The connections by which it sends to this node. */
  readonly incoming = new Map<number, PeerLink>();
  /** The number of the newest connection over which it forwards requests. */
  forwardingNumber = 0;
  /** Of the process that counts: the id of its start; '' = none was seen yet. */
  start = '';
  /** The serial number of the certificate with which it connected last. */
  serial: string | undefined;
  /** Of the build that was let in last. */
  activeVersionMax = Infinity;
  heardMs = -Infinity;
  said: Beat | null = null;
  clockAheadMs: number | null = null;
  /** Why it does not take this node for the one that it knows; '' = it has not said so; null = no attempt to reach it has ended. */
  refusal: string | null = null;
  /** What the log said last. */
  saidAlive = false;
  /** Why the last attempt to connect to it failed. */
  failure = '';
  wasRefused = false;
  /** When connections stood both ways last, or it became known. */
  inTouchMs: number;

  constructor(node: PeerNode, nowMs: number, windowSize: number) {
    this.lanes = { [Plane.CONTROL]: new Lane(windowSize), [Plane.ENTRIES]: new Lane(windowSize) };
    this.inTouchMs = nowMs;
    this.node = node;
    this.start = node.start ?? '';
  }

  get isDialed(): boolean {
    return this.lanes[Plane.CONTROL].link !== null && this.lanes[Plane.ENTRIES].link !== null;
  }

  renew(): void {
    for (const lane of Object.values(this.lanes)) lane.renew();
  }

  links(): PeerLink[] {
    return [...this.incoming.values(), ...Object.values(this.lanes).flatMap(({ link }) => link ?? [])];
  }
}

export class Peers implements Transport {
  /** Connections that came to nothing, were refused or fell silent. */
  failedCount = 0;
  /** Messages that were not sent: there was no connection, or far too much under way. */
  droppedCount = 0;
  readonly #options: PeersOptions;
  readonly #ports: PeersPorts;
  readonly #peers = new Map<NodeId, Peer>();
  /** All whose socket may still be there, oldest first. */
  readonly #links = new Set<PeerLink>();
  /** Counts up in the order in which the connections were made. */
  readonly #linkNumbers = new WeakMap<PeerLink, number>();
  #linkCount = 0;
  /** The connections that were made with this node's previous certificate, until all of them have ended. */
  #oldLinks: readonly PeerLink[] | null = null;
  readonly #said = new Map<string, { ms: number; times: number }>();
  /** Does not count stalls of this process. */
  #nowMs = 0;
  #lastTickMs = -1;
  #beats = 0;
  #tickBytes = 0;
  #closed = false;
  #isWithdrawn = false;
  readonly #askings = new Set<Asking>();
  #askingCount = 0;

  constructor(options: PeersOptions, ports: PeersPorts) {
    this.#options = options;
    this.#ports = ports;
  }

  /** Sets the other nodes of the cluster. Connections of nodes that are not among them any more are closed. */
  setNodes(named: readonly PeerNode[]): void {
    const nodes = this.#isWithdrawn ? [] : named;
    const known = new Set(nodes.map(({ nodeId }) => nodeId));
    for (const [nodeId, peer] of this.#peers) {
      if (known.has(nodeId)) continue;
      this.#peers.delete(nodeId);
      for (const link of peer.links()) link.close('the node does not belong to the cluster any more');
    }
    for (const node of nodes) {
      const peer = this.#peers.get(node.nodeId);
      if (peer === undefined) this.#peers.set(node.nodeId, new Peer(node, this.#nowMs, this.#options.windowSize ?? WINDOW_SIZE));
      else peer.node = node;
    }
    this.#ports.liveness?.expect(nodes);
  }

  /** This node is no member any more: from now on it dials nobody, and lets only strangers in. */
  withdraw(): void {
    this.#isWithdrawn = true;
    this.setNodes([]);
  }

  /** The nodes from which nothing arrives. */
  unheard(): PeerNode[] {
    return [...this.#peers.values()].filter((peer) => !this.#isHeard(peer)).map(({ node }) => node);
  }

  /** Asks whoever answers at an address about joining or another topic, over a connection of its own. Rejects with CallError. */
  async askAt(address: string, question: Buffer, timeoutMs: number, topic: Topic = Topic.JOIN): Promise<Buffer> {
    const nonce = this.#ports.randomBytes(32);
    const options = { ...this.#options, timeoutMs, topic, nonce, nowMs: this.#nowMs };
    const asking = askStranger(this.#connect, address, this.#askingCount++, question, options);
    this.#askings.add(asking);
    try {
      return await asking.answer;
    } finally {
      this.#askings.delete(asking);
    }
  }

  /** This node has another certificate: it connects anew with it, one plane after the other. */
  renew(): void {
    for (const peer of this.#peers.values()) peer.renew();
    this.#oldLinks = [...this.#links];
  }

  /** Whoever is heard here is alive; of others, the rest of the cluster may know more. */
  stateOf(nodeId: NodeId): NodeState {
    const peer = this.#peers.get(nodeId);
    if (peer !== undefined && this.#isHeard(peer)) return NodeState.ALIVE;
    return this.#ports.liveness?.stateOf(nodeId) ?? NodeState.DEAD;
  }

  /**
   * The id of its last start that was accepted; undefined = none was. To be kept: a copy of its directory that was made before
   * that start lacks what it has promised since.
   */
  startOf(nodeId: NodeId): string | undefined {
    return this.#peers.get(nodeId)?.start || undefined;
  }

  /**
   * Why this process may not be the one that counts for its node, for people; '' = no reason is known. So it is when more nodes
   * refuse it than let it in, and for a moment after the start, until they could say so. Silence is no reason.
   */
  get doubt(): string {
    const peers = [...this.#peers.values()];
    const accepting = peers.filter(({ lanes }) => lanes[Plane.CONTROL].link !== null).length;
    const refusing = peers.filter(({ refusal }) => refusal);
    if (refusing.length > accepting) return `the other nodes refuse this one: ${refusing[0]!.refusal}`;
    return accepting === 0 && this.#nowMs < HEARD_MS && peers.some(({ refusal }) => refusal === null) ? 'it has not reached the other nodes yet' : '';
  }

  isAlive(nodeId: NodeId): boolean {
    return this.stateOf(nodeId) === NodeState.ALIVE;
  }

  /** Why no entries have passed between this node and that one for seconds, for people; '' = they do. */
  whyApart(nodeId: NodeId): string {
    const peer = this.#peers.get(nodeId);
    if (peer === undefined || this.#nowMs - peer.inTouchMs < APART_MS) return '';
    const { name } = peer.node;
    if (!peer.isDialed) return `it cannot connect to ${name}: ${peer.failure || 'there is no answer'}`;
    return `${name} does not reach it: check its advertised address and the firewall`;
  }

  /** The impairments that a node reports, or null if it is not heard. */
  impairmentsOf(nodeId: NodeId): number | null {
    const peer = this.#peers.get(nodeId);
    return peer !== undefined && this.#isHeard(peer) ? (peer.said?.impairments ?? null) : null;
  }

  #isHeard({ incoming, heardMs }: Peer): boolean {
    return incoming.size > 0 && this.#nowMs - heardMs < HEARD_MS;
  }

  /** All other nodes, for people. */
  list(): PeerView[] {
    return [...this.#peers.values()].map((peer) => {
      const { leads = null, freeBytes = null } = peer.said ?? {};
      const { nodeId, name, address } = peer.node;
      const alive = this.isAlive(nodeId);
      const clockAheadMs = this.#isHeard(peer) ? peer.clockAheadMs : null;
      const unreachable = peer.isDialed ? '' : peer.failure;
      const wasRefused = unreachable !== '' && peer.wasRefused;
      const unheard = !alive && peer.heardMs > -Infinity && { unheardMs: Math.floor(this.#nowMs - peer.heardMs) };
      const optional = { ...(wasRefused && { wasRefused }), ...unheard };
      return { nodeId, node: name, address, alive, leads, freeBytes, clockAheadMs, unreachable, ...optional };
    });
  }

  // Sending

  send(nodeId: NodeId, message: Buffer): void {
    const link = this.#peers.get(nodeId)?.lanes[planeOf(message, 0)].link;
    if (link == null || link.pendingBytes >= 2 * WINDOW_SIZE) this.droppedCount++;
    else link.send(message);
  }

  turn(nodeId: NodeId): Promise<EndTurn | null> | null {
    return this.#peers.get(nodeId)?.lanes[Plane.ENTRIES].turn() ?? null;
  }

  /** Asks a node something; `topic` says what it is about. Rejects with CallError. */
  ask(nodeId: NodeId, topic: number, question: Buffer, timeoutMs: number): Promise<Buffer> {
    // Requests of clients are many, and must not be in the way of heartbeats.
    const lane = this.#peers.get(nodeId)?.lanes[topic === Topic.FORWARD ? Plane.ENTRIES : Plane.CONTROL];
    if (lane?.link == null) return Promise.reject(new CallError('there is no connection to the other node', false));
    // A request must not overtake those on the connection that is being replaced. The caller retries it.
    if (topic === Topic.FORWARD && lane.former?.isTaken === false) return Promise.reject(new CallError('the connection is being replaced', false));
    if (!lane.admitQuestion(question.length)) return Promise.reject(new CallError('the other node is too slow', false));
    return lane.link.ask(topic, question, timeoutMs);
  }

  // Connections

  /** A connection of plane 'R' or 'B' (as its byte) has come in. */
  accept(plane: number, host: LinkHost, channel: Channel): PeerLink {
    const unproved = [...this.#links].filter(({ peer, options }) => peer === null && options.role === 'acceptor');
    if (unproved.length >= UNPROVED_MAX) unproved[0]!.close('others wait too');
    return this.#link('acceptor', plane, this.#options.nodeId, host, channel, this.#incoming);
  }

  #dial(peer: Peer, plane: Plane): void {
    const lane = peer.lanes[plane];
    const { node } = peer;
    const attempt = (lane.dialing = { sinceMs: this.#nowMs, isOld: false });
    lane.attempts++;
    // The first attempt goes where the node says that it is, the second one where the cluster noted it.
    const address = (lane.attempts % 2 === 1 ? this.#ports.liveness?.addressOf(node.nodeId) : undefined) ?? node.address;
    const failed = (why: string, wasRefused = false): void => {
      if (lane.dialing !== attempt) return;
      lane.dialing = null;
      peer.refusal ??= '';
      peer.failure = why;
      peer.wasRefused = wasRefused;
      this.#pause(lane);
      if (!this.#closed) this.#complain(node.name, address, why);
    };
    let openedMs = 0;
    const events: LinkEvents = {
      ...this.#incoming,
      opened: (link) => {
        if (lane.link !== null && !lane.isOld) return link.close('there is another connection');
        lane.dialing = null;
        peer.refusal = '';
        peer.failure = '';
        lane.former = lane.link;
        lane.isOld = attempt.isOld;
        lane.link = link;
        openedMs = this.#nowMs;
        lane.beat(plane === Plane.CONTROL ? this.#makeBeat() : NO_BEAT);
      },
      taken: () => lane.goOn(),
      ended: (link, why) => {
        if (NOT_THIS_NODE.has(link.refusal)) peer.refusal = why;
        if (lane.former === link) lane.former = null;
        if (lane.link !== link) return failed(why, link.wasRefused);
        // Of any other end the next attempt says more.
        if (why === SILENT) this.#complain(node.name, address, why);
        lane.lost();
        if (this.#nowMs - openedMs >= HEARD_MS) lane.attempts = 0;
        this.#pause(lane);
        this.#ports.reset(node.nodeId);
      },
    };
    const connected = (host: LinkHost, channel: Channel): PeerLink =>
      this.#link('dialer', plane.charCodeAt(0), node.nodeId, host, channel, events);
    this.#connect(address, lane.attempts, connected, failed);
  }

  /** An address comes from the catalog or from another node. One that is none fails like any other. */
  readonly #connect: PeersPorts['dial'] = (address, attempt, connected, failed) => {
    try {
      this.#ports.dial(address, attempt, connected, failed);
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      void Promise.resolve().then(() => failed('its address is not of the form HOST:PORT'));
    }
  };

  #pause(lane: Lane): void {
    const pauseMs = exponentialDelayMs(PAUSE_MIN_MS, PAUSE_MAX_MS, lane.attempts);
    lane.nextMs = this.#nowMs + pauseMs * (0.5 + this.#ports.random() / 2);
  }

  #link(role: 'dialer' | 'acceptor', plane: number, wanted: NodeId, host: LinkHost, channel: Channel, events: LinkEvents): PeerLink {
    const { clusterId, nodeId, introduction, secret } = this.#options;
    const self = { clusterId, nodeId, nonce: this.#ports.randomBytes(32) };
    const link = new PeerLink({ role, plane, self, introduction, wanted, secret, channel }, host, events, this.#nowMs);
    this.#links.add(link);
    this.#linkNumbers.set(link, ++this.#linkCount);
    if (this.#closed) link.close('this node stops');
    return link;
  }

  /** Of a connection that another node has dialed. */
  readonly #incoming: LinkEvents = {
    judge: (link, introduction) => this.#judge(link, introduction),
    opened: () => {},
    message: (_link, message) => {
      const isNew = this.#tickBytes < TICK_SIZE_MAX;
      this.#tickBytes += message.length;
      if (isNew && this.#tickBytes >= TICK_SIZE_MAX) this.#hold(true);
      this.#ports.receive(message);
    },
    beat: (link, bytes) => {
      const peer = this.#peers.get(link.peer!.nodeId);
      if (peer === undefined) return;
      if (peer.incoming.get(link.options.plane) !== link) this.#count(peer, link);
      peer.heardMs = this.#nowMs;
      const said = bytes.length === 0 ? null : decodeBeat(bytes);
      if (said === null) return;
      peer.said = said;
      peer.clockAheadMs = said.wallMs - this.#ports.wallMs();
    },
    answer: (link, topic, question) => {
      if (link.isStranger && topic !== Topic.JOIN && topic !== Topic.REVOCATIONS) return Promise.reject(new Error('only a member of the cluster may ask this'));
      // What an older connection still brings was given up, and may have been sent again in another order.
      if (topic === Topic.FORWARD && !this.#takeForward(link)) return Promise.reject(new Error('there is a newer connection'));
      return this.#ports.answer({ nodeId: link.peer!.nodeId, name: link.peerName }, topic, question);
    },
    taken: () => {},
    ended: (link, why) => {
      if (link.verdict === Verdict.OTHER_NODE) this.#ports.sought?.();
      if (!link.open && this.#closed) return;
      if (!link.open) return this.#complain('', link.host.peer.replace(/:\d+$/, ''), why);
      const peer = this.#peers.get(link.peer!.nodeId);
      // The end of a replaced connection says nothing about its node.
      if (peer?.incoming.get(link.options.plane) !== link) return;
      peer.incoming.delete(link.options.plane);
      this.#ports.reset(peer.node.nodeId);
    },
  };

  /**
   * Whether a forwarded request has come over the newest connection. After a renewal that connection does not count
   * yet, because the former one stays open for its outstanding responses.
   */
  #takeForward(link: PeerLink): boolean {
    const peer = this.#peers.get(link.peer!.nodeId);
    const number = this.#linkNumbers.get(link)!;
    if (peer?.incoming.has(link.options.plane) !== true || number < peer.forwardingNumber) return false;
    peer.forwardingNumber = number;
    return true;
  }

  /** The first beat shows that the other node has accepted this one, too. From then on this connection counts. */
  #count(peer: Peer, link: PeerLink): void {
    const { plane } = link.options;
    const former = peer.incoming.get(plane);
    peer.incoming.set(plane, link);
    if (plane === Plane.ENTRIES.charCodeAt(0)) peer.forwardingNumber = this.#linkNumbers.get(link)!;
    former?.close('the other node has connected anew');
    // It is there: no need to wait any longer.
    for (const lane of Object.values(peer.lanes)) {
      lane.nextMs = 0;
      if (lane.dialing !== null && this.#nowMs - lane.dialing.sinceMs >= DIAL_MS) lane.dialing = null;
    }
  }

  #judge(link: PeerLink, { name, starts, activeVersionMax = 1 }: Introduction): Verdict {
    const { needsCertificate, clusterId } = this.#options;
    const { certificate, ownCluster = clusterId } = link.options.channel;
    // A wiped or restored node has a new cluster id, and still the certificate of the cluster that calls it.
    const isOfOwnCluster = link.isStranger && names(certificate, ownCluster, name);
    if (needsCertificate && !names(certificate, clusterId, name) && !isOfOwnCluster) return Verdict.CERTIFICATE;
    if (link.isStranger) return Verdict.OK;
    const peer = this.#peers.get(link.peer!.nodeId);
    if (peer === undefined) return Verdict.UNKNOWN_NODE;
    // A certificate proves a name, and the catalog says whose it is. Without one the secret says enough: a host may be renamed.
    if (needsCertificate && name !== peer.node.name) return Verdict.OTHER_NAME;
    if (activeVersionMax < (this.#ports.activeVersion?.() ?? 1)) return Verdict.OLD_BUILD;
    peer.activeVersionMax = activeVersionMax;
    if (link.options.role === 'acceptor') this.#followRenewal(peer, link.options.channel);
    const start = starts.at(-1)!;
    if (peer.start === start) return Verdict.OK;
    // A copy of a data directory does not know of the starts that came after it was made.
    if (peer.start !== '' && (!starts.includes(peer.start) || this.#isHeard(peer))) return Verdict.SECOND_PROCESS;
    peer.start = start;
    for (const old of peer.links()) old.close('the node was started anew');
    return Verdict.OK;
  }

  /** Both sides show a certificate, so revoking the other node's old one would also end this node's connections. */
  #followRenewal(peer: Peer, { serial }: Channel): void {
    if (peer.serial !== undefined && peer.serial !== serial) peer.renew();
    peer.serial = serial;
  }

  // Time

  /** When `tick` is next needed: for the next beat, or now if a peer is late, so that its failure is noticed on time. */
  dueMs(nowMs: number): number {
    const { heartbeatMs } = this.#options;
    for (const peer of this.#peers.values()) {
      if (!peer.isDialed || this.#nowMs - peer.heardMs > 2 * heartbeatMs) return nowMs;
    }
    // A timer may fire a millisecond early.
    return (Math.floor(this.#lastTickMs / heartbeatMs) + 1) * heartbeatMs + 2;
  }

  /** To be called about every 50 ms with a monotonic time, after what waits in the sockets was read. */
  tick(nowMs: number): void {
    if (this.#lastTickMs >= 0) this.#nowMs += Math.min(nowMs - this.#lastTickMs, TICK_MS_MAX);
    const isBeat = isBeatBetween(this.#lastTickMs, nowMs, this.#options.heartbeatMs);
    this.#lastTickMs = nowMs;
    this.#tickBytes = 0;
    this.#hold(this.#ports.overfull());
    if (isBeat) this.#beatAll();
    const activeVersion = this.#ports.activeVersion?.() ?? 1;
    for (const peer of this.#peers.values()) {
      // An old build may have come back just before the upgrade, when the catalog still listed the new one.
      if (peer.activeVersionMax < activeVersion) {
        for (const link of peer.links()) link.close('its build is too old');
      }
      for (const plane of Object.values(Plane)) {
        const { link, dialing, nextMs, isOld } = peer.lanes[plane];
        const isDue = link === null || (isOld && Object.values(peer.lanes).every((lane) => lane.link !== null && lane.dialing === null && lane.former === null));
        if (isDue && dialing === null && this.#nowMs >= nextMs && !this.#closed) this.#dial(peer, plane);
      }
      if (peer.isDialed && this.#isHeard(peer)) peer.inTouchMs = this.#nowMs;
      this.#sayAlive(peer);
    }
    for (const link of this.#links) {
      if (link.gone) this.#links.delete(link);
      else link.tick(this.#nowMs);
    }
    for (const asking of this.#askings) asking.tick(this.#nowMs);
    if (this.#oldLinks?.every(({ gone }) => gone)) {
      this.#oldLinks = null;
      this.#ports.logEvent('info', 'old certificate no longer in use', {});
    }
  }

  #beatAll(): void {
    const beat = this.#makeBeat();
    this.#beats++;
    for (const { lanes } of this.#peers.values()) {
      lanes[Plane.CONTROL].beat(beat);
      if (this.#beats % BEATS_PER_EMPTY === 0 || lanes[Plane.ENTRIES].former !== null) lanes[Plane.ENTRIES].beat(NO_BEAT);
    }
  }

  #makeBeat(): Buffer {
    return encodeBeat({ wallMs: this.#ports.wallMs(), monotonicMs: Math.round(this.#lastTickMs), ...this.#ports.load() });
  }

  #hold(held: boolean): void {
    for (const link of this.#links) link.hold(held);
  }

  #sayAlive(peer: Peer): void {
    const alive = this.#isHeard(peer);
    if (alive === peer.saidAlive) return;
    peer.saidAlive = alive;
    const { name, address } = peer.node;
    this.#ports.logEvent(alive ? 'info' : 'warn', alive ? 'node connected' : 'node not heard', { peer: name, address });
  }

  #complain(peer: string, address: string, reason: string): void {
    this.failedCount++;
    const key = `${peer} ${address} ${reason}`;
    const said = this.#said.get(key) ?? { ms: -Infinity, times: 0 };
    said.times++;
    if (this.#nowMs - said.ms >= SAY_EVERY_MS) {
      this.#ports.logEvent('warn', 'no connection between nodes', { ...(peer === '' ? {} : { peer }), address, reason, times: said.times });
      said.ms = this.#nowMs;
      said.times = 0;
    }
    // Failures from many addresses must not fill the memory.
    if (this.#said.size >= 1000) this.#said.clear();
    this.#said.set(key, said);
  }

  /** Ends all connections. */
  close(): void {
    this.#closed = true;
    for (const link of this.#links) link.close('this node stops');
    for (const asking of this.#askings) asking.close();
  }
}

function encodeBeat({ wallMs, monotonicMs, freeBytes, leads, impairments = 0 }: Beat): Buffer {
  const w = new Writer(32);
  // A wrong clock may show a time before 1970.
  w.u64(Math.max(0, wallMs));
  w.u64(monotonicMs);
  w.u64(freeBytes);
  w.u32(leads);
  w.u8(impairments);
  return w.view();
}

/** A newer version may say more. */
function decodeBeat(bytes: Buffer): Beat | null {
  const r = new Reader(bytes);
  try {
    const wallMs = r.u64('wall_ms');
    const monotonicMs = r.u64('monotonic_ms');
    const freeBytes = r.u64('free_bytes');
    const leads = r.u32('leads');
    return { wallMs, monotonicMs, freeBytes, leads, impairments: r.u8('impairments') };
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return null;
  }
}
