// Prepares one node of a cluster for a backup: first it is in sync, and then some of its replicas fall behind.
import { CLUSTER_LOG } from '../../../src/catalog/types.ts';
import { LOGS } from '../../../src/node/logs/files.ts';
import { decodeMessage } from '../../../src/raft/codec.ts';
import type { Heartbeat } from '../../../src/raft/types.ts';
import { replicaOf } from '../cluster.ts';
import type { Scheduler } from '../core/scheduler.ts';
import type { Installation } from '../delivery/stage.ts';
import type { SimNode } from '../node/sim-node.ts';
import { JOBS } from './job-log.ts';
import type { Handoff, Mix } from './mix.ts';

const SYNC_MS_MAX = 10_000;
/** Longer than a backup takes to copy all logs, and shorter than it waits for a replica. */
const HANDOFF_LAG_MS = 20_000;
/** Enough for a healthy follower to store and apply an entry. */
const REPLICATION_MS = 1_000;

/** Resolves with true once the node's disk has everything that was acknowledged before the call. */
export async function waitUntilInSync(mix: Mix, { cluster }: Installation, node: SimNode): Promise<boolean> {
  const untilMs = mix.nowMs + SYNC_MS_MAX;
  const committed = new Map<string, number>();
  for (; mix.nowMs < untilMs; await mix.sleepUpTo(100)) {
    if (cluster.unfinished() !== '') continue;
    const isInSync = cluster.logs.map(({ uid }) => {
      const ends = cluster.hosts(cluster.catalog!.logs.get(uid)!).map((host) => endsOf(host, uid));
      // A deposed leader may not know the latest commit, so every replica must be asked.
      if (ends.includes(null)) return false;
      if (!committed.has(uid)) committed.set(uid, Math.max(...ends.map((one) => one!.lastIndex)));
      const own = endsOf(node, uid);
      return own !== null && own.safeIndex >= committed.get(uid)!;
    });
    if (!isInSync.includes(false)) return true;
  }
  return false;
}

/**
 * Returns a replica's last entry, and the last one that is both committed and on its disk. Returns null if the node
 * cannot tell. A node with few open logs closes the followers of idle logs, which were in sync at that moment.
 */
function endsOf({ node }: SimNode, uid: string): { lastIndex: number; safeIndex: number } | null {
  const slot = node?.replicas.get(uid);
  if (slot?.replica) {
    const { log, commitIndex } = slot.replica;
    return { lastIndex: log.lastIndex, safeIndex: Math.min(commitIndex, log.durableIndex) };
  }
  if (!slot?.sleep) return null;
  const { heartbeat } = slot.sleep;
  const { commitIndex } = decodeMessage(heartbeat, 0, heartbeat.length) as Heartbeat;
  return { lastIndex: commitIndex, safeIndex: commitIndex };
}

/** Stalls some replicas of the node, or cuts the path from one other node. Resolves while the lag still lasts. */
export async function lagReplicas(mix: Mix, { cluster, nodes }: Installation, node: SimNode): Promise<void> {
  const { prng, stage } = mix;
  const lagMs = prng.between(2_000, 10_000);
  // Some lags last for longer than a backup waits.
  const ms = lagMs + prng.pick([2_000, 4_000, 6_000, 35_000]);
  if (prng.chance(0.8)) {
    const targets = cluster.logs.filter(({ name }) => mix.targetLogs.has(name) || name === CLUSTER_LOG);
    // The job log lags less often, because its targets can miss a record only while it keeps up.
    const lagging = targets.filter(({ name }) => prng.chance([JOBS, CLUSTER_LOG].includes(name) ? 0.2 : 0.5));
    mix.note('lag', `of ${ms} ms (${lagging.map(({ name }) => name)} on ${node.name})`);
    for (const { uid } of lagging) stallReplica(stage.scheduler, node, uid, ms);
  } else {
    const peer = prng.pick(nodes.filter((other) => other !== node));
    mix.note('lag', `of ${ms} ms (${peer.name} to ${node.name})`);
    stage.network.block(peer.name, node.name);
    stage.scheduler.after(ms * 1000, () => stage.network.open(peer.name, node.name));
  }
  await stage.sleep(lagMs);
}

/** Resolves with a node whose replicas have released the record of `handoff`, although its target still lacks it. */
export async function lagBehindHandoff(mix: Mix, site: Installation, handoff: Handoff): Promise<SimNode> {
  const { prng, stage } = mix;
  const { uid } = site.cluster.logs.find(({ name }) => name === handoff.target)!;
  const node = prng.pick(site.nodes.filter((one) => replicaOf(one, uid)?.group.office !== 'leading'));
  while (!(await waitUntilInSync(mix, site, node))) await mix.sleepUpTo(100);
  mix.note('lag behind a handoff', `of ${HANDOFF_LAG_MS} ms (${handoff.target} on ${node.name})`);
  stallReplica(stage.scheduler, node, uid, HANDOFF_LAG_MS);
  // A stalled replica still stores one group of entries, which must not be the one with the record.
  await handoff.appendToTarget();
  await stage.sleep(REPLICATION_MS);
  await handoff.perform();
  await stage.sleep(REPLICATION_MS);
  return node;
}

/**
 * Delays the writes and syncs of one replica, until `ms` have passed or its node restarts. A small write is
 * synchronous, so the replica still stores one group of entries before it stops.
 */
export function stallReplica(
  scheduler: Scheduler,
  { disk, process }: SimNode,
  uid: string,
  ms: number,
): void {
  const untilUs = scheduler.nowUs + ms * 1000;
  const { schedule } = disk.options;
  const stalling: typeof schedule = (end, operation) => {
    const isStalled =
      ['write', 'sync'].includes(operation.call) && operation.path.startsWith(`${LOGS}/${uid}`);
    if (!isStalled || scheduler.nowUs >= untilUs || process?.alive !== true) schedule(end, operation);
    else process.later(untilUs - scheduler.nowUs, () => schedule(end, operation));
  };
  disk.options = { ...disk.options, schedule: stalling };
}
