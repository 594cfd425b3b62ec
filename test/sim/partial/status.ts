// Checks that `cluster status` names the faults, whichever node is asked.
import { demand } from '../core/failure.ts';
import type { Site } from '../operator/site.ts';
import type { Faults } from './faults.ts';

export async function checkStatus(site: Site, faults: Faults): Promise<void> {
  const live = faults.liveNodes;
  const asked = site.prng.pick(live);
  const status = await site.finish(asked.node.cluster.status());
  const problemOf = ({ name }): string => status.nodes.find(({ node }) => node === name).problem;
  const shown = (): string => `the status at ${asked.name} is ${JSON.stringify(status.nodes)}`;
  const paths = faults.paths.filter((pair) => pair.every((node) => live.includes(node)));
  const namesPath = ([a, b]): boolean => problemOf(a).includes(b.name) || problemOf(b).includes(a.name);
  demand(paths.length === 0 || paths.some(namesPath), 'status', () => `no path is named: ${shown()}`);
  for (const [node, kind] of faults.disks) {
    // A slow sync is reported only during its last seconds, and a node's row shows only one problem.
    if (kind === 'slow syncs' || !live.includes(node) || paths.some((pair) => pair.includes(node))) continue;
    if (faults.unusedDisks.has(node)) continue;
    demand(/disk/.test(problemOf(node)), 'status', () => `${node.name} has ${kind}, but ${shown()}`);
    demand(!status.isWell, 'status', () => `${node.name} has ${kind}, but the cluster is well`);
  }
}
