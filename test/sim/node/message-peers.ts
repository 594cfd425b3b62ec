// The other nodes of a cluster for a node whose messages travel one by one: lost, repeated and reordered, which consensus
// must stand, too, and connections (sim-peers.ts) would hide. It knows who is there as src/peers does: by what it was told
// (`setNodes`), and by beats that arrive.
import { planeOf } from '../../../src/raft/codec.ts';
import type { ClusterPeers } from '../../../src/node/cluster/ports.ts';
import { CallError } from '../../../src/peers/calls.ts';
import type { Load, PeerNode, PeerView } from '../../../src/peers/peers.ts';
import { NodeState } from '../../../src/wire/ops.ts';
import { ask } from '../net/calls.ts';
import type { MessageNet } from '../net/messages.ts';
import type { SimProcess } from './process.ts';
import { addressOf } from './sim-peers.ts';
import type { PeerWorld } from './sim-peers.ts';
import type { SimNode } from './sim-node.ts';

const BEAT_MS = 100;
const ALIVE_MS = 1_000;

interface Known {
  node: PeerNode;
  heardMs: number;
  said: Load | null;
}

export class MessagePeers implements Omit<ClusterPeers, 'askAt'> {
  /** Single messages have no handshake in which a node could be refused. */
  readonly doubt = '';
  readonly #world: PeerWorld;
  readonly #net: MessageNet<Buffer>;
  readonly #self: SimNode;
  readonly #process: SimProcess;
  readonly #known = new Map<string, Known>();
  #beatMs = -Infinity;
  #isWithdrawn = false;

  constructor(world: PeerWorld, net: MessageNet<Buffer>, self: SimNode, process: SimProcess) {
    this.#world = world;
    this.#net = net;
    this.#self = self;
    this.#process = process;
  }

  setNodes(nodes: readonly PeerNode[]): void {
    const before = new Map(this.#known);
    this.#known.clear();
    if (this.#isWithdrawn) return;
    for (const node of nodes) this.#known.set(node.nodeId, { heardMs: -Infinity, said: null, ...before.get(node.nodeId), node });
  }

  withdraw(): void {
    this.#isWithdrawn = true;
    this.setNodes([]);
  }

  unheard(): PeerNode[] {
    return [...this.#known.values()].map(({ node }) => node).filter(({ nodeId }) => !this.isAlive(nodeId));
  }

  startOf(): undefined {
    return undefined;
  }

  isAlive(nodeId: string): boolean {
    return this.#self.clock.monotonicMs() - (this.#known.get(nodeId)?.heardMs ?? -Infinity) < ALIVE_MS;
  }

  impairmentsOf(nodeId: string): number | null {
    return this.isAlive(nodeId) ? (this.#known.get(nodeId)?.said?.impairments ?? null) : null;
  }

  stateOf(nodeId: string): NodeState {
    return this.isAlive(nodeId) ? NodeState.ALIVE : NodeState.DEAD;
  }

  list(): PeerView[] {
    return [...this.#known.values()].map(({ node: { nodeId, name, address }, said }) => {
      const other = this.isAlive(nodeId) ? this.#find(nodeId) : null;
      const clockAheadMs = other === null ? null : other.clock.wallMs() - this.#self.clock.wallMs();
      return { nodeId, node: name, address, alive: this.isAlive(nodeId), leads: said?.leads ?? null, freeBytes: said?.freeBytes ?? null, clockAheadMs };
    });
  }

  /** Null: nobody is there under this id now. */
  #find(nodeId: string): SimNode | null {
    return this.#known.has(nodeId) ? (this.#world.nodes.find((node) => node.nodeId === nodeId) ?? null) : null;
  }

  send(nodeId: string, message: Buffer): void {
    const to = this.#find(nodeId);
    if (to !== null) this.#net.send(this.#self.name, to.name, planeOf(message, 0), message);
  }

  ask(nodeId: string, topic: number, question: Buffer, timeoutMs: number): Promise<Buffer> {
    const to = this.#find(nodeId);
    if (to === null) return Promise.reject(new CallError('there is no connection to the other node', false));
    return ask(this.#world.network, this.#process, this.#self, to, topic, question, timeoutMs);
  }

  tick(nowMs: number): void {
    if (nowMs - this.#beatMs < BEAT_MS) return;
    this.#beatMs = nowMs;
    const { network } = this.#world;
    const load = this.#self.load;
    for (const nodeId of this.#known.keys()) {
      const to = this.#find(nodeId);
      if (to === null) continue;
      const route = network.route(this.#self.name, to.name);
      network.scheduler.at(network.arrivalUs(route), () => {
        if (!route.blocked && to.process?.awake === true) to.heard(this.#self.nodeId, load);
      });
    }
  }

  heard(nodeId: string, said: Load): void {
    const known = this.#known.get(nodeId);
    // In the place of the gossip, which names members that an old catalog lacks.
    const stranger = known === undefined ? this.#world.nodes.find((node) => node.nodeId === nodeId) : undefined;
    if (stranger !== undefined) this.#self.node?.cluster?.meet({ nodeId, name: stranger.name, address: addressOf(stranger) });
    if (known !== undefined) Object.assign(known, { heardMs: this.#self.clock.monotonicMs(), said });
  }
}
