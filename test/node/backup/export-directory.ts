// Writes the logs and the identity of a simulated node to a real directory, on which the commands can run.
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { LOGS } from '../../../src/node/logs/files.ts';
import { lockDirectory } from '../../../src/segment/lock/lock.ts';
import type { SimNode } from '../../sim/node/sim-node.ts';
import { filesBelow } from '../../support/folder-copy.ts';
import { temporaryFolder } from '../../support/sidecar.ts';
import { SimDisk } from '../../support/sim-disk.ts';

export async function exportDirectory(node: SimNode, ...otherFiles: string[]): Promise<string> {
  const [root, disk] = [temporaryFolder(), new SimDisk()];
  disk.media = node.disk.media;
  for (const path of [...(await filesBelow(disk, LOGS)).keys(), 'node.json', ...otherFiles]) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), disk.contents(path));
  }
  // A backup must treat the node as running. The lock ends with the test's process.
  await lockDirectory(root);
  return root;
}
