// Where the replicas of a log go, and how many there are: on living servers with room, in as many zones as possible, on
// those that hold the fewest replicas.
import type { LogSettings } from '../replica/settings.ts';
import { Durability } from '../wire/ops.ts';
import type { Catalog } from './catalog.ts';
import type { Command, MemberWish } from './commands.ts';
import { FIVE_REPLICAS_VERSION, takesReplicas } from './types.ts';
import type { CatalogNode, Id, NodeFacts } from './types.ts';

/** What the catalog's leader knows of a node now. */
export interface NodeHealth {
  readonly isAlive: boolean;
  /** Room on its disk, in bytes. */
  readonly freeBytes: number;
  /** Its disk has failed or is stalled, so it gets replicas only when there is no other server. */
  readonly isDiskStuck?: boolean;
}

/** Nodes that are not in it are taken for dead. */
export type Health = ReadonlyMap<Id, NodeHealth>;

/** A server with less room gets replicas only when there is no other. */
const FREE_BYTES_MIN = 1024 * 1024 * 1024;

const COPIES_DEFAULT = 3;
/** From this many servers on, the default is this many replicas, so that a log survives the loss of any two. */
const COPIES_DEFAULT_MANY = 5;

/** The default number of replicas at an active version. It can exceed the number of servers. */
export function copiesByDefault(activeVersion: number, servers: number): number {
  const hasMany = activeVersion >= FIVE_REPLICAS_VERSION && servers >= COPIES_DEFAULT_MANY;
  return hasMany ? COPIES_DEFAULT_MANY : COPIES_DEFAULT;
}

/** How many replicas were asked for. It can exceed the number of servers. */
export function copiesAsked(catalog: Catalog, { durability, replication }: LogSettings): number {
  // Without fsync a power cut may take acked entries from a voter, so such a log has one copy by choice.
  if (durability !== Durability.FSYNC) return 1;
  return replication === 0 ? copiesByDefault(catalog.activeVersion, serversOf(catalog).length) : replication;
}

/** The largest odd number up to `copies`: with an even number of voters, one more could fail and no more be missed. */
export function votersOfCopies(copies: number): number {
  return copies % 2 === 1 ? copies : Math.max(1, copies - 1);
}

/** The number that LOG shows as `replication`: of a log with the default the one that holds now. */
export function replicationShown(catalog: Catalog, settings: LogSettings): number {
  if (settings.replication !== 0) return settings.replication;
  return votersOfCopies(Math.min(copiesAsked(catalog, settings), serversOf(catalog).length));
}

export function serversOf(catalog: Catalog): CatalogNode[] {
  return [...catalog.nodes.values()].filter(takesReplicas);
}

/** How many replicas each node is to hold, `$cluster` left out. */
export function countReplicas(catalog: Catalog): Map<Id, number> {
  const counts = new Map<Id, number>();
  for (const nodeId of catalog.nodes.keys()) counts.set(nodeId, 0);
  for (const [nodeId, count] of catalog.replicaCounts) counts.set(nodeId, count);
  return counts;
}

/** Notes in `loads` what a log with other members changes. */
export function noteMove(loads: Map<Id, number>, before: readonly MemberWish[], after: readonly MemberWish[]): void {
  for (const { nodeId } of before) loads.set(nodeId, (loads.get(nodeId) ?? 0) - 1);
  for (const { nodeId } of after) loads.set(nodeId, (loads.get(nodeId) ?? 0) + 1);
}

/** Another replica with peers would take file descriptors that its logs need. */
export function isFull({ nodeId, replicasMax = Infinity }: CatalogNode, loads: ReadonlyMap<Id, number>): boolean {
  return (loads.get(nodeId) ?? 0) >= replicasMax;
}

/**
 * Up to `count` living servers, the best first, for a log that has replicas on the nodes `taken`. `loads` is what
 * `countReplicas` says. Full ones are left out.
 */
export function pickServers(catalog: Catalog, health: Health, loads: ReadonlyMap<Id, number>, count: number, taken: readonly Id[]): Id[] {
  return bestServers(catalog, health, loads, count, taken).filter((nodeId) => !isFull(catalog.nodes.get(nodeId)!, loads));
}

/** The same with full ones, which come last. */
function bestServers(
  catalog: Catalog, health: Health, loads: ReadonlyMap<Id, number>, count: number, taken: readonly Id[], order = loads,
): Id[] {
  const zones = new Set(taken.map((nodeId) => catalog.nodes.get(nodeId)?.zone ?? ''));
  const candidates = serversOf(catalog).filter(({ nodeId }) => health.get(nodeId)?.isAlive === true && !taken.includes(nodeId));
  const picked: Id[] = [];
  while (picked.length < count && candidates.length > 0) {
    candidates.sort((a, b) => compare(rank(a), rank(b)));
    const best = candidates.shift()!;
    picked.push(best.nodeId);
    zones.add(best.zone);
  }
  return picked;

  /** The lowest is the best. */
  function rank(node: CatalogNode): readonly number[] {
    const { nodeId, zone } = node;
    const { freeBytes, isDiskStuck } = health.get(nodeId)!;
    return [
      isFull(node, loads) ? 1 : 0,
      isDiskStuck ? 1 : 0,
      freeBytes < FREE_BYTES_MIN ? 1 : 0,
      zone !== '' && zones.has(zone) ? 1 : 0,
      order.get(nodeId) ?? 0,
      -freeBytes,
    ];
  }
}

function compare(a: readonly number[], b: readonly number[]): number {
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return a[i]! - b[i]!;
  return 0;
}

/**
 * Orders the servers for a topic's partition, so that consecutive partitions begin with consecutive servers. The loads
 * cannot do that, because all partitions are placed before the first one is counted.
 */
function turnsOf(catalog: Catalog, health: Health, { series, partition }: LogSettings): Map<Id, number> | undefined {
  if (series === undefined || partition === undefined) return undefined;
  const ids = serversOf(catalog).flatMap(({ nodeId }) => (health.get(nodeId)?.isAlive ? nodeId : [])).sort();
  const first = (Number.parseInt(series.slice(0, 4), 16) + partition) % ids.length;
  return new Map(ids.map((nodeId, i) => [nodeId, (i - first + ids.length) % ids.length]));
}

/** The members of a new log; empty when no server is alive. Voters found it together, a learner is caught up afterwards. */
export function placeLog(catalog: Catalog, health: Health, settings: LogSettings): MemberWish[] {
  const copies = copiesAsked(catalog, settings);
  // With a full server the log is refused. Without it, it would have fewer copies than its maker expects.
  const picked = bestServers(catalog, health, countReplicas(catalog), copies, [], turnsOf(catalog, health, settings));
  // Dead servers vote too, as long as the living ones are a majority. Two living voters and a dead one keep each record
  // twice, and four and a dead one keep it three times. With the living alone, there would be one copy fewer.
  const dead = serversOf(catalog).map(({ nodeId }) => nodeId).filter((id) => !picked.includes(id));
  const votersMax = votersOfCopies(Math.min(copies, picked.length + dead.length, 2 * picked.length - 1));
  if (picked.length > 0) picked.push(...dead.slice(0, Math.max(0, votersMax - picked.length)));
  const voters = votersOfCopies(picked.length);
  return picked.map((nodeId, i) => ({ nodeId, votes: i < voters, replicaId: 0 }));
}

/**
 * The command that lets a newcomer in. It takes the place of a dead node of its name, because that is how a server comes
 * back whose disk was emptied; a living one keeps its name, and the command is refused.
 */
export function joinCommand(catalog: Catalog, health: Health, node: NodeFacts): Command {
  const holder = catalog.nodeNamed(node.name);
  const isFree = holder !== null && holder.nodeId !== node.nodeId && health.get(holder.nodeId)?.isAlive !== true;
  return { kind: 'addNode', node, replaces: isFree ? holder.nodeId : null };
}
