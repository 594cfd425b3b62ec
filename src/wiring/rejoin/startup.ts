// The two steps of a startup with `--join` that concern a node which already has a cluster of its own.
import { randomBytes } from 'node:crypto';
import { setImmediate as yieldTurn } from 'node:timers/promises';
import type { Disk } from '../../index/disk.ts';
import type { NodeIdentity } from '../../node/identity.ts';
import {
  type ConfiguredLogs,
  discardCluster,
  isUnusedCluster,
  resumeDiscard,
} from '../../node/unused-cluster.ts';
import type { Peers } from '../../peers/peers.ts';
import type { Settings } from '../../start/config.ts';
import { defaultDeadLetterLog } from '../../wire/dead-letter.ts';
import { defaultDeadLog } from '../../wire/groups/log-names.ts';
import { JoinWatch, type WatchParts } from './watch.ts';

/** Returns the identity to start with. The files decide, because a client may have written just before the shutdown. */
export async function discardIfUnused(
  settings: Settings,
  disk: Disk,
  identity: NodeIdentity,
  yields: boolean,
): Promise<NodeIdentity> {
  const options = { disk, yieldTurn: () => yieldTurn(), newId: () => randomBytes(16).toString('hex') };
  if (identity.isDiscarding === true) return resumeDiscard(identity, options);
  const isUnused = yields && (await isUnusedCluster(identity, configuredLogs(settings), options));
  return isUnused ? discardCluster(identity, options) : identity;
}

/** Call this before the port opens. */
export function watchJoin(parts: WatchParts, peers: Peers | null): JoinWatch | null {
  const { settings } = parts;
  return peers === null || settings.join.length === 0
    ? null
    : new JoinWatch(parts, peers, configuredLogs(settings));
}

function configuredLogs({ forward, push }: Settings): ConfiguredLogs {
  const logs = new Map([['default', 0]]);
  for (const { name, values } of forward) {
    logs.set(values.log?.text ?? name, 0).set(values.deadLetterLog?.text ?? defaultDeadLetterLog(name), 0);
  }
  for (const { name } of push) {
    const [log, group] = name.split('/') as [string, string];
    logs.set(log, (logs.get(log) ?? 0) + 1).set(defaultDeadLog(log, group), 0);
  }
  return logs;
}
