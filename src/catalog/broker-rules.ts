// How the catalog registers the nodes that Kafka's clients see as brokers.
//
// Invariant: no two members have the same broker id. A node keeps its id until it is removed.
import type { Catalog } from './catalog.ts';
import { type Commands, done, type Outcome, outdated } from './commands.ts';

export function setBroker(catalog: Catalog, { nodeId, address }: Commands['setBroker']): Outcome {
  const node = catalog.nodes.get(nodeId);
  if (node === undefined || node.standing === 'removed') return outdated('the node is not a member');
  const id = node.broker?.id ?? lowestFreeId(catalog);
  catalog.nodes.set(nodeId, { ...node, broker: { id, address } });
  return done();
}

/** Ids begin at 1, because a node that is not registered presents itself as broker 0. */
function lowestFreeId({ nodes }: Catalog): number {
  const members = [...nodes.values()].filter(({ standing }) => standing !== 'removed');
  const taken = new Set(members.map(({ broker }) => broker?.id));
  let id = 1;
  while (taken.has(id)) id++;
  return id;
}
