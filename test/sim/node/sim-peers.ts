// The way to the other nodes that ships, for a simulated process: src/peers over simulated streams, two in each
// direction. It stands in for the composition root and tls/dial.ts.
import type { Socket } from 'node:net';
import type { NodeIdentity } from '../../../src/node/identity.ts';
import type { Channel, LinkHost, PeerLink } from '../../../src/peers/link.ts';
import { Peers } from '../../../src/peers/peers.ts';
import type { Liveness } from '../../../src/peers/peers.ts';
import { RAFT_DEFAULTS } from '../../../src/raft/settings.ts';
import { Connection } from '../../../src/tls/connection.ts';
import type { Turn } from '../../../src/tls/turn.ts';
import type { Prng } from '../../support/prng.ts';
import type { Network } from '../net/network.ts';
import { SimSocket } from '../net/stream.ts';
import type { SimProcess } from './process.ts';
import type { SimNode } from './sim-node.ts';

const CONNECT_TIMEOUT_US = 3_000_000;
const SECRET = Buffer.from('the secret of all simulated nodes');
export const NO_CHANNEL: Channel = { binding: Buffer.alloc(0), certificate: '' };

export interface PeerWorld {
  readonly network: Network;
  readonly nodes: readonly SimNode[];
}

/** One life of a node, as far as its peers need it. */
export interface Life {
  readonly node: SimNode;
  readonly process: SimProcess;
  readonly identity: NodeIdentity;
  readonly turn: Turn;
  readonly prng: Prng;
  readonly memoryLimitBytes: number;
  /** The start's id is on disk. */
  readonly counted: boolean;
  /** Without it, a node counts only the nodes that it hears as alive. */
  readonly liveness?: Liveness;
}

export function peersOf(world: PeerWorld, life: Life): Peers {
  const { node, identity, prng } = life;
  const starts = life.counted || identity.starts.length === 1 ? identity.starts : identity.starts.slice(0, -1);
  return new Peers(
    {
      clusterId: identity.clusterId, nodeId: identity.nodeId, introduction: { name: node.name, starts },
      secret: SECRET, needsCertificate: false, heartbeatMs: RAFT_DEFAULTS.heartbeatMs,
    },
    {
      liveness: life.liveness,
      random: () => prng.next32() / 0x1_0000_0000,
      randomBytes: (size) => prng.bytes(size),
      dial: (address, _attempt, connected, failed) => dial(world, life, nodeAt(world, address), connected, failed),
      receive: (message) => node.node?.receive(message),
      reset: (nodeId) => node.node?.peerReset(nodeId),
      wallMs: () => Math.round(node.clock.wallMs()),
      load: () => node.load,
      overfull: () => (node.node?.followedBytes ?? 0) > life.memoryLimitBytes,
      answer: (from, topic, question) => node.answer(from, topic, question),
      logEvent: (level, event, fields) => node.say(level, event, fields),
    },
  );
}

export function addressOf({ name }: SimNode): string {
  return `${name}:8400`;
}

export function nodeAt({ nodes }: PeerWorld, address: string): SimNode {
  return nodes.find((node) => addressOf(node) === address)!;
}

function dial(
  { network }: PeerWorld, { node, process, turn, identity }: Life, target: SimNode,
  connected: (host: LinkHost, channel: Channel) => PeerLink, failed: (why: string) => void,
): void {
  let isDecided = false;
  const decide = (then: () => void): void => {
    if (isDecided) return;
    isDecided = true;
    process.deliver(then);
  };
  process.later(CONNECT_TIMEOUT_US, () => decide(() => failed('no answer')));
  const [there, back] = [network.route(node.name, target.name), network.route(target.name, node.name)];
  network.scheduler.at(network.arrivalUs(there), () => {
    // A lost SYN: nothing comes back before the attempt is given up.
    if (there.blocked || back.blocked || network.portRoute(node.name, target.name).blocked || !process.awake || (target.process !== null && !target.process.awake)) return;
    if (!target.listening) return decide(() => failed('refused'));
    decide(() => {
      const [mine, theirs] = SimSocket.pair(network, process, target.process!);
      const connection = new Connection(mine as unknown as Socket, false, { turn, monotonicMs: () => node.clock.monotonicMs(), closed: () => {} });
      node.track(mine);
      connection.begin(connected(connection, NO_CHANNEL));
      target.process!.deliver(() => {
        // In the place of the gossip, which names members that an old catalog lacks.
        const cluster = target.node?.cluster;
        if (cluster?.own.catalog.nodes.has(identity.nodeId) === false) cluster.meet({ nodeId: identity.nodeId, name: node.name, address: addressOf(node) });
        target.accept(theirs);
      });
    });
  });
}
