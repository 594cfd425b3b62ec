// Places each schedule log on the same nodes as its target log, with the same number of replicas, so that the
// two fail together and are backed up together. When the target moves, the schedule log follows.
import { NO_CHANGE } from '../replica/settings.ts';
import { isScheduleLog, targetOf } from '../wire/schedules/schedule-log.ts';
import type { Catalog } from './catalog.ts';
import type { Command, MemberWish } from './commands.ts';
import { KEEP_MS_UNKNOWN } from './log-rules.ts';
import { isChanging, memberOn } from './members.ts';
import type { Health } from './placement.ts';
import type { CatalogLog } from './types.ts';
import { takesReplicas } from './types.ts';
import { hasMajority, isAlive } from './wishes.ts';

function liveTargetOf(catalog: Catalog, name: string): CatalogLog | null {
  const target = isScheduleLog(name) ? catalog.named(targetOf(name)) : null;
  return target?.phase === 'live' ? target : null;
}

/**
 * Returns the members for a new schedule log. Returns null for any other log, and while the target is being
 * moved.
 */
export function placeBesideTarget(catalog: Catalog, name: string): MemberWish[] | null {
  const target = liveTargetOf(catalog, name);
  if (target === null || isChanging(target)) return null;
  if (!target.members.every(({ nodeId }) => takesReplicas(catalog.nodes.get(nodeId)))) return null;
  return target.members.map(({ nodeId, votes }) => ({ nodeId, votes, replicaId: 0 }));
}

/**
 * Returns the next command that aligns a schedule log with its target. Called for a live log that the regular
 * placement rules leave unchanged. Returns null if the log is not a schedule log or is already in place.
 */
export function followTarget(catalog: Catalog, health: Health, log: CatalogLog): Command | null {
  const { uid, name, generation, members, settings } = log;
  if (!isScheduleLog(name)) return null;
  const target = liveTargetOf(catalog, name);
  if (!hasMajority(health, log)) {
    return target === null && wasAbandoned(catalog, targetOf(name))
      ? { kind: 'deleteLog', uid, force: true, keepMs: KEEP_MS_UNKNOWN }
      : null;
  }
  if (target === null || isChanging(target) || isChanging(log)) return null;
  const { replication } = target.settings;
  if (replication !== 0 && replication !== settings.replication) {
    return { kind: 'alterLog', uid, change: { ...NO_CHANGE, replication } };
  }
  const stray = members.find(({ nodeId }) => memberOn(target, nodeId) === null);
  const place = target.members.find(({ nodeId }) => {
    return (
      memberOn(log, nodeId) === null && isAlive(health, nodeId) && takesReplicas(catalog.nodes.get(nodeId))
    );
  });
  if (stray === undefined || place === undefined) return null;
  const moved = { nodeId: place.nodeId, votes: stray.votes, replicaId: 0 };
  return {
    kind: 'setMembers',
    uid,
    generation,
    members: [...members.filter((one) => one !== stray), moved],
    force: false,
  };
}

/**
 * Whether the target was deleted by force. Users cannot address a schedule log by name, so it is abandoned
 * together with its target.
 */
function wasAbandoned(catalog: Catalog, target: string): boolean {
  return [...catalog.logs.values()].some(
    ({ name, deletion }) =>
      name === target &&
      deletion?.sealedBy.length === 0 &&
      !(deletion.isRecovered && deletion.restoredAs !== null),
  );
}
