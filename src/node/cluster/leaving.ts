// How a node leaves its cluster for good (`--leave-on-term`): it says so in the catalog, and goes on working until its replicas
// and votes are elsewhere. The catalog's leader removes it once it has stopped (catalog/plan.ts).
//
// Invariant: no log has fewer copies because of it than its setting, or the default of the smaller cluster. Where
// that cannot be, the node stays a member, as after any other stop.
import { isNeededBy, memberOn, otherLeaver } from '../../catalog/members.ts';
import { copiesByDefault, countReplicas, isFull, serversOf } from '../../catalog/placement.ts';
import type { CatalogLog, NodeFacts } from '../../catalog/types.ts';
import { OWN_VOTERS } from '../../catalog/wishes.ts';
import { ProtocolError } from '../../wire/errors.ts';
import type { ClusterParts } from './own-catalog.ts';
import type { Readiness } from './readiness.ts';

/** A new replica may lie on a node that has died meanwhile. */
const LEAVE_MS = 3_600_000;
const ASK_MS = 10_000;

/** Resolves with '' when the node has left, else with why it cannot. */
export async function leave(parts: ClusterParts, readiness: Readiness, node: NodeFacts): Promise<string> {
  const { own, context: { clock } } = parts;
  const deadlineMs = clock.monotonicMs() + LEAVE_MS;
  const isLeaving = (): boolean => own.catalog.nodes.get(node.nodeId)?.standing === 'leaving';
  const say = (wish: boolean): Promise<unknown> => own.ask({ ask: 'command', command: { kind: 'setNode', node, isLeaving: wish } }, clock.monotonicMs() + ASK_MS);
  const held = (): CatalogLog[] => [...own.catalog.logs.values()].filter((log) => isNeededBy(log, node.nodeId));
  let hindrance = '';
  const isHindered = (): boolean => (hindrance = hindranceOf(parts, readiness, held())) !== '';
  try {
    for (;;) {
      await own.until((catalog) => isHindered() || (isLeaving() ? held().length === 0 : otherLeaver(catalog, node) === undefined), deadlineMs);
      if (hindrance !== '' || isLeaving()) break;
      await say(true);
    }
    if (hindrance !== '' && isLeaving()) await say(false);
    return hindrance;
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return hindrance || error.message;
  }
}

/** Why these logs cannot move away from this node; '' = they can. */
function hindranceOf({ own: { catalog }, context: { raft: { nodeId } } }: ClusterParts, readiness: Readiness, held: readonly CatalogLog[]): string {
  const stopped = [catalog.own, ...held].find((log) => !readiness.hasMajority(log));
  if (stopped !== undefined) return `${stopped.name} has no majority`;
  const loads = countReplicas(catalog);
  const others = serversOf(catalog).filter((other) => other.nodeId !== nodeId && readiness.isThere(other.nodeId));
  const copiesAfter = copiesByDefault(catalog.activeVersion, serversOf(catalog).filter((other) => other.nodeId !== nodeId).length);
  const stuck = held.find((log) => {
    if (log === catalog.own) return others.length < Math.min(OWN_VOTERS, log.members.filter(({ votes }) => votes).length);
    const remaining = others.filter((other) => memberOn(log, other.nodeId) !== null).length;
    if (log.settings.replication === 0 && remaining >= copiesAfter) return false;
    return memberOn(log, nodeId) !== null && others.every((other) => memberOn(log, other.nodeId) !== null || isFull(other, loads));
  });
  return stuck === undefined ? '' : `no other server can take its place in ${stuck.name}`;
}
