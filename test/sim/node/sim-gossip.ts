// The gossip that ships, for one simulated process. It stands in for wiring/gossiping.ts and tls/datagrams.ts.
import { Gossip } from '../../../src/membership/gossip.ts';
import { ringOfSecret } from '../../../src/membership/keyring.ts';
import { SWIM_DEFAULTS } from '../../../src/membership/settings.ts';
import { addressOf, nodeAt } from './sim-peers.ts';

const SECRET = Buffer.from('the gossip secret of all simulated nodes');
const INCARNATIONS_PER_START = 1_000_000;

export function gossipOf(world, node, { nodeId, clusterId, startCount }, prng, ask): Gossip {
  const address = addressOf(node);
  const self = { nodeId, name: node.name, address, incarnation: startCount * INCARNATIONS_PER_START };
  return new Gossip(
    { clusterId, self, ring: ringOfSecret(SECRET, clusterId), settings: SWIM_DEFAULTS },
    {
      random: () => prng.next32() / 2 ** 32,
      randomBytes: (size) => prng.bytes(size),
      send: (to, packet) => sendDatagram(world, node, nodeAt(world, to), Buffer.from(packet)),
      ask,
      keepRing: () => {},
      event: (event, member) => {
        node.say('debug', `member: ${event}`, { member: member.name });
        if (event === 'stranger') node.node?.cluster?.meet(member);
      },
    },
  );
}

function sendDatagram({ network }, from, to, packet: Buffer): void {
  const route = network.route(from.name, to.name);
  network.scheduler.at(network.arrivalUs(route), () => {
    if (route.blocked || network.portRoute(from.name, to.name).blocked || to.node === null) return;
    to.process.later(0, () => to.gossip.receive(packet, addressOf(from)));
  });
}
