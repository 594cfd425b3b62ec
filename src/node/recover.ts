// Makes a cluster of one out of what a single node has, when the majority of its cluster is permanently lost
// (`sidelog recover --accept-loss`). Works on a locked data directory without a server.
//
// Invariants: no record of this node is removed. Each log gets another log_uid and the node another cluster, so clients
// hear LOG_CHANGED instead of reading another history under the old one, and replicas elsewhere never count again. After a
// crash the node does not start before this was repeated.
import { Catalog } from '../catalog/catalog.ts';
import { NO_RECORD } from '../catalog/founding.ts';
import { KEEP_MS_UNKNOWN } from '../catalog/log-rules.ts';
import { ACTIVE_VERSION_MAX, ACTIVE_VERSION_MIN, CLUSTER_LOG } from '../catalog/types.ts';
import { type Disk, DiskError } from '../index/disk.ts';
import { type LogDescriptor, successorOf } from '../replica/settings.ts';
import { DamageError, messageOf } from '../segment/damage.ts';
import { JournalOverlay } from '../segment/write-journal/overlay.ts';
import { ignoreError } from '../wire/errors.ts';
import { lacksGrowth } from '../wire/partitions.ts';
import { ownUid } from './cluster/belonging.ts';
import { LogFiles, LOGS, TRASH } from './logs/files.ts';
import type { FoundLog } from './logs/files.ts';
import { finishRestore, IdentityError, keepIdentity, readIdentity, versionOf } from './identity.ts';
import type { NodeIdentity } from './identity.ts';
import { loadSnapshot, previewLossOf, stateAt, tryAcceptLossOf } from './offline.ts';
import { raiseFences } from './remedy/fences.ts';
import { LogListing } from './remedy/listing.ts';
import { FIRST_REPLICA } from './logs/replicas.ts';
import { RestoreError } from './logs/restore.ts';
import { isUnbegun } from './logs/unbegun.ts';
import { keepStanding } from './standing-note.ts';
import { forgetLogs } from './logs/trash.ts';
import { replayWriteJournal } from './write-journal/startup-replay.ts';

const FORMER_IDS_MAX = 16;

export interface Recovery {
  /** Names of the logs that go on, with all that this node has of them. */
  readonly kept: readonly string[];
  /** Names of the logs that only other nodes have. */
  readonly lost: readonly string[];
  /** Names of the other members, which give way when they reach the recovered node. */
  readonly others: readonly string[];
  /** Replicas that were being replaced here, and may go further than their successors. They become deleted logs, for a week. */
  readonly earlier: readonly LogDescriptor[];
  /** Reads every kept log, and returns what its damage would cost each feature, one line each. */
  preview(): Promise<string[]>;
  /** After `carryOut`: the kept logs that still cannot accept records, each with the reason. */
  readonly stopped: readonly string[];
  /** Does it, and returns what damage has cost, one line each. Rejects with DiskError; it can be repeated. */
  carryOut(): Promise<string[]>;
}

export interface RecoverOptions {
  readonly disk: Disk;
  readonly newId: () => string;
  readonly nowMs: number;
  readonly yieldTurn: () => Promise<void>;
}

/** Finds out what would be kept, and changes nothing. Rejects with IdentityError or DiskError. */
export async function planRecovery({ disk, newId, nowMs, yieldTurn }: RecoverOptions): Promise<Recovery> {
  const identity = await readIdentity(disk);
  const files = new LogFiles(disk);
  const catalogUid = ownUid(identity.clusterId);
  const hasCatalog = await disk.exists(`${LOGS}/${catalogUid}`);
  if (!hasCatalog && identity.recoveredAfterStart === identity.startCount && identity.isRecovering !== true) {
    throw new IdentityError('"sidelog recover" has already finished here: start this node, and the others with empty directories');
  }
  if (!hasCatalog && identity.isRecovering !== true) throw new IdentityError('this node is in no cluster, so nothing is lost with other nodes; for damage there is "sidelog verify --accept-loss"');
  const catalog = hasCatalog ? await readCatalog(files, disk, catalogUid, yieldTurn) : new Catalog();
  const version = { activeVersion: Math.max(versionOf(identity), catalog.activeVersion, ACTIVE_VERSION_MIN) };
  const found = (await files.look()).filter(({ uid }) => uid !== catalogUid);
  const isOver = (uid: string): boolean => ['deleted', 'gone'].includes(catalog.logs.get(uid)?.phase ?? '');
  const here = new Set(found.flatMap(({ uid, descriptor }) => [uid, typeof descriptor === 'string' ? '' : descriptor.formerUid]));
  const earlier = (await files.findTrash()).flatMap(({ uid, descriptor }) => (typeof descriptor !== 'string' && descriptor.uid === uid && uid !== catalogUid && catalog.logs.get(uid)?.phase === 'live' ? descriptor : []));
  const others = [...catalog.nodes.values()].filter(({ nodeId, standing }) => nodeId !== identity.nodeId && standing !== 'removed');
  const nameOf = ({ uid, descriptor }: FoundLog): string =>
    typeof descriptor === 'string' ? (catalog.logs.get(uid)?.name ?? uid) : descriptor.name;
  const live = found.filter(({ uid }) => !isOver(uid));
  const stopped: string[] = [];
  return {
    stopped,
    preview: () => previewLosses(live, nameOf, new JournalOverlay(disk), yieldTurn),
    earlier,
    others: others.map(({ name }) => name).sort(),
    kept: live.map(nameOf).sort(),
    lost: [...catalog.logs.values()].filter(({ uid }) => uid !== catalogUid && !isOver(uid) && !here.has(uid)).map(({ name }) => name),
    carryOut: async () => {
      // If this fails, the journal stays, and the next startup tries again.
      await replayWriteJournal(disk, () => {}, { acceptsLoss: true });
      await keepIdentity(disk, { ...identity, ...version, isRecovering: true });
      const given: string[] = [];
      for (const log of found) {
        if (log.isCorrupt === true) await files.correctDescriptor(log.folder).catch(ignoreError(DiskError));
        const { uid, folder, descriptor } = log.isCorrupt === true ? await files.reread(log) : log;
        if (typeof descriptor === 'string' && !isOver(uid)) stopped.push(`${nameOf(log)}: log.json: ${descriptor}`);
        // The next start leaves an unreadable one out, and says why. Others may be ready since a first attempt.
        if (typeof descriptor === 'string' || folder !== `${LOGS}/${uid}`) continue;
        if (isOver(uid)) await files.writeDescriptor(folder, { ...descriptor, deletedMs: nowMs });
        else {
          const effects = await acceptLoss({ uid, folder, descriptor }, disk, yieldTurn);
          given.push(...effects.map((effect) => `${descriptor.name}: ${effect}`));
          const fault = await whyStopped({ uid, folder, descriptor }, disk, yieldTurn);
          if (fault !== '') stopped.push(`${descriptor.name}: ${fault}`);
          await raiseFences({ uid, folder, descriptor }, { disk, yieldTurn, nowMs });
          // The catalog has a growth before the replica, and the new partitions may already have records.
          const { settings } = catalog.logs.get(uid) ?? descriptor;
          const current = lacksGrowth(descriptor.settings, settings) ? { ...descriptor, settings } : descriptor;
          await takeOver(files, uid, current, newId);
        }
      }
      for (const one of earlier) await files.writeDescriptor(`${TRASH}/${one.uid}`, { ...one, deletedMs: nowMs, trashKeepMs: KEEP_MS_UNKNOWN });
      await forgetLogs(disk, [catalogUid]);
      await keepStanding(disk, null);
      await keepIdentity(disk, recoveredIdentity({ ...identity, ...version }, newId));
      return given;
    },
  };
}

/** Returns the identity of a new node in a new cluster, which remembers its former ids. */
function recoveredIdentity(identity: NodeIdentity, newId: () => string): NodeIdentity {
  const { isRecovering: _over, joined: _joined, joinedIndex: _index, ...kept } = identity;
  const formerNodeIds = [...(identity.formerNodeIds ?? []), identity.nodeId].slice(-FORMER_IDS_MAX);
  const formerClusterIds = [...(identity.formerClusterIds ?? []), identity.clusterId].slice(-FORMER_IDS_MAX);
  return { ...kept, ...foundedAlone(newId), formerNodeIds, formerClusterIds, recoveredAfterStart: identity.startCount };
}

async function previewLosses(
  logs: readonly FoundLog[], nameOf: (log: FoundLog) => string, disk: Disk, yieldTurn: () => Promise<void>,
): Promise<string[]> {
  const lines: string[] = [];
  const listing = new LogListing(disk);
  for (const log of logs) {
    const effects = await previewLossOf(log, disk, yieldTurn, listing);
    lines.push(...effects.map((effect) => `${nameOf(log)}: ${effect}`));
  }
  return lines;
}

/** Makes a new node of a new cluster out of a folder that has only the logs of a backup. Rejects with DiskError. */
export async function becomeRestored(
  disk: Disk,
  ofCluster: boolean,
  newId: () => string,
  activeVersion = ACTIVE_VERSION_MAX,
  nowMs = 0,
): Promise<void> {
  const files = new LogFiles(disk);
  for (const found of await files.look()) {
    const { uid, descriptor } = found;
    if (typeof descriptor === 'string') continue;
    await raiseFences(found, { disk, yieldTurn: async () => {}, nowMs });
    await takeOver(files, uid, descriptor, newId);
  }
  if (ofCluster) await keepStanding(disk, { state: 'restored' });
  // Last, because no server starts without it.
  const { founding, ...ids } = foundedAlone(newId);
  const origin = { ...ids, ...(ofCluster ? { founding } : {}), activeVersion: Math.max(activeVersion, ACTIVE_VERSION_MIN) };
  await finishRestore(disk, { ...origin, startCount: 0, fresh: false, starts: [] });
}

/**
 * Ends a log whose end is unknown after its last valid entry, before it gets a new log_uid. A log that cannot be opened
 * stays as it is, and the next startup reports it.
 */
export function acceptLoss(found: FoundLog, disk: Disk, yieldTurn: () => Promise<void>): Promise<string[]> {
  return tryAcceptLossOf(found, disk, yieldTurn, true);
}

/** Makes the folder of `uid` the only replica of a log with a new log_uid; the next start finishes that. Rejects with DiskError. */
function takeOver(files: LogFiles, uid: string, descriptor: LogDescriptor, newId: () => string): Promise<void> {
  return files.beginTakeOver(uid, descriptor.uid !== uid ? descriptor : { ...successorOf(descriptor, newId()), replicaId: FIRST_REPLICA, voters: undefined });
}

/** A new node that has founded a new cluster by itself. */
function foundedAlone(newId: () => string): Required<Pick<NodeIdentity, 'nodeId' | 'clusterId' | 'founding'>> {
  const [nodeId, clusterId] = [newId(), newId()];
  const proposal = { clusterId, proposer: nodeId, round: 1, nodes: [nodeId] };
  return { nodeId, clusterId, founding: { ...NO_RECORD, own: { proposal, state: 'founded' } } };
}

/** Returns why the next startup would not let the log accept records, or ''. */
async function whyStopped(found: FoundLog, disk: Disk, yieldTurn: () => Promise<void>): Promise<string> {
  try {
    if (await isUnbegun(disk, found)) return '';
    const directory = await new LogFiles(disk).generationFolder(found.folder);
    const rebuilt = await stateAt(disk, directory, Buffer.from(found.uid, 'hex'), '', yieldTurn);
    return rebuilt.isEndUnknown || rebuilt.aheadOfLog ? 'its end is unknown' : rebuilt.fault;
  } catch (error) {
    if (!(error instanceof DamageError || error instanceof RestoreError || error instanceof DiskError)) throw error;
    return messageOf(error);
  }
}

/** Without readable segments, returns the catalog of the newest snapshot or an empty one. Unlisted logs are kept. */
async function readCatalog(files: LogFiles, disk: Disk, uid: string, yieldTurn: () => Promise<void>): Promise<Catalog> {
  const directory = await files.generationFolder(`${LOGS}/${uid}`).catch(ignoreError(RestoreError, null));
  if (directory === null) return new Catalog();
  const logUid = Buffer.from(uid, 'hex');
  const rebuilt = await stateAt(disk, directory, logUid, CLUSTER_LOG, yieldTurn).catch(ignoreError(DamageError, null));
  if (rebuilt !== null) return rebuilt.state.machine as Catalog;
  const catalog = new Catalog();
  (await loadSnapshot({ disk, directory, logUid, yieldTurn }))?.plugIn(catalog);
  return catalog;
}
