// Deletes and corrupts the files of a key index, which a node must then rebuild from the log.
import type { SimNode } from '../node/sim-node.ts';
import type { Stage } from './stage.ts';

export function damageIndexFile(stage: Stage, node: SimNode, log: string): void {
  const { prng } = stage;
  const paths = runsOn(node, log);
  if (paths.length === 0) return;
  const path = prng.pick(paths);
  const kind = prng.pick(['file', 'folder', 'byte'] as const);
  stage.say(`${node.name} loses a ${kind} at ${path}`);
  if (kind === 'byte') node.disk.corrupt(path, prng.next(node.disk.contents(path).length));
  else node.disk.vanish(kind === 'file' ? path : path.slice(0, path.lastIndexOf('/')));
}

/** Returns the paths of the runs of a log that a node uses and that still exist. */
function runsOn(node: SimNode, log: string): string[] {
  const replica = node.service?.find(log, null)?.here?.replica;
  const index = replica?.derived == null ? null : node.features?.keyIndex.indexes?.indexOf(replica);
  return (index?.parts?.runs ?? [])
    .map(({ path }) => path)
    .filter((path) => node.disk.media.find(path) !== null);
}
