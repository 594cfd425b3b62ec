// A server of release 0.10 can run at any active version, so a forward's target or a mirror's source can too.
import { NodeDisk } from '../../src/segment/disk/node-disk.ts';
import { keepIdentity, readIdentity } from '../../src/node/identity.ts';
import { serve } from './sidecar.ts';

/** Returns an unused data directory of `program`, as if an earlier release with this version had created it. */
export async function dataDirAtVersion(
  program: string[] | undefined,
  activeVersion: number,
): Promise<string> {
  const server = await serve({ program });
  await server.end();
  const disk = new NodeDisk(server.dataDir, 'heap');
  await keepIdentity(disk, { ...(await readIdentity(disk)), activeVersion });
  return server.dataDir;
}
