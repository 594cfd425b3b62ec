// Discards a cluster of one node in which no client has stored anything, so that the node can join another.
//
// Invariant: the decision is on disk before the first file is removed, so a crash never leaves half a cluster in use.
import type { Disk } from '../index/disk.ts';
import { GROUPS } from '../replica/modules/groups/groups.ts';
import type { LogDescriptor } from '../replica/settings.ts';
import type { ReplicaState } from '../replica/state.ts';
import { JournalOverlay } from '../segment/write-journal/overlay.ts';
import { ownUid } from './cluster/belonging.ts';
import { keepIdentity, type NodeIdentity } from './identity.ts';
import { LogFiles, LOGS } from './logs/files.ts';
import { forgetLogs } from './logs/trash.ts';
import { findLogs, stateAt } from './offline.ts';
import { keepStanding } from './standing-note.ts';

/** The logs that the server creates from its own settings, each with the number of groups that it creates there. */
export type ConfiguredLogs = Pick<ReadonlyMap<string, number>, 'get' | 'has'>;

/** The settings may have changed since a discard began. */
const ANY_LOGS: ConfiguredLogs = { get: () => Infinity, has: () => true };

interface DiscardOptions {
  readonly disk: Disk;
  readonly newId: () => string;
  readonly yieldTurn: () => Promise<void>;
}

/** Whether the log has only what the server would create again. */
export function isUnusedLog(
  descriptor: LogDescriptor,
  state: ReplicaState,
  configured: ConfiguredLogs,
): boolean {
  const groups = state.modules.has(GROUPS) ? state.modules.of(GROUPS).size : 0;
  const hasState =
    state.nextOffset > 0 || state.positions.size > 0 || state.fence > 0 || descriptor.hasCrons === true;
  return !hasState && groups <= (configured.get(descriptor.name) ?? -1);
}

/** Checks the files of a stopped node. Rejects with DiskError, or with the error of a damaged log. */
export async function isUnusedCluster(
  { clusterId }: NodeIdentity,
  configured: ConfiguredLogs,
  { disk, yieldTurn }: DiscardOptions,
): Promise<boolean> {
  const overlay = new JournalOverlay(disk);
  for (const { uid, folder, descriptor } of await findLogs(disk)) {
    if (uid === ownUid(clusterId)) continue;
    if (typeof descriptor === 'string' || !folder.startsWith(LOGS)) return false;
    const directory = await new LogFiles(disk).generationFolder(folder);
    const { state, nextOffset, fault } = await stateAt(
      overlay,
      directory,
      Buffer.from(uid, 'hex'),
      '',
      yieldTurn,
    );
    if (nextOffset > 0 || fault !== '' || !isUnusedLog(descriptor, state, configured)) return false;
  }
  return true;
}

/** Finishes an interrupted discard, unless the node has been used since under release 0.10, which ignores the mark. */
export async function resumeDiscard(identity: NodeIdentity, options: DiscardOptions): Promise<NodeIdentity> {
  if (await isUnusedCluster(identity, ANY_LOGS, options)) return discardCluster(identity, options);
  return keepIdentity(options.disk, { ...identity, isDiscarding: false });
}

/** Returns the identity of a node that is in no cluster. Can be repeated after a crash. Rejects with DiskError. */
export async function discardCluster(
  identity: NodeIdentity,
  { disk, newId }: DiscardOptions,
): Promise<NodeIdentity> {
  await keepIdentity(disk, { ...identity, isDiscarding: true });
  const uids = (await findLogs(disk)).map(({ uid }) => uid);
  await forgetLogs(disk, uids);
  await keepStanding(disk, null);
  const { startCount, starts } = identity;
  return keepIdentity(disk, { nodeId: newId(), clusterId: newId(), startCount, starts, fresh: true });
}
