// Tells an operator how much disk space the replicas need that `upgrade finalize` will add.
import { copiesByDefault } from '../../catalog/placement.ts';
import type { ClusterStatus } from '../../node/cluster/report.ts';
import { formatSize } from '../../text/units.ts';
import { counted } from '../output/output.ts';

/** Returns null if the newest active version adds no replicas. */
export function describeGrowth({ activeVersion, newestVersion, nodes, logs }: ClusterStatus): string | null {
  const servers = nodes.filter(({ role, state }) => role === 'server' && state !== 'left');
  const before = copiesByDefault(activeVersion, servers.length);
  const after = copiesByDefault(newestVersion, servers.length);
  const growing = logs.filter(({ hasDefaultReplication, isDeleted }) => hasDefaultReplication && !isDeleted);
  if (after === before || growing.length === 0) return null;
  const bytes = (after - before) * growing.reduce((sum, { figures }) => sum + (figures?.bytes ?? 0), 0);
  const free = servers.flatMap(({ freeBytes }) => freeBytes ?? []);
  return [
    `${counted(growing.length, 'log')} will get ${after} replicas instead of ${before}.`,
    `That needs ${formatSize(bytes)} more disk space, about ${formatSize(bytes / servers.length)} on each server.`,
    ...(free.length === 0 ? [] : [`The fullest disk has ${formatSize(Math.min(...free))} free.`]),
    `To keep a log as it is, first run: sidelog log alter LOG --replication ${before}`,
  ].join(' ');
}
