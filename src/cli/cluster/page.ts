// Gets the status of a cluster from a node that can speak for it.
import type { ClusterStatus } from '../../node/cluster/report.ts';
import { CliError } from '../command.ts';
import type { ServerOptions } from '../connection.ts';
import { fetchPage } from '../page.ts';

/**
 * A node that was removed, or is refused by the others, answers with its `doubt`. That answer counts only
 * when no later address gives a better one. Rejects with CliError.
 */
export async function fetchCluster(server: ServerOptions): Promise<ClusterStatus> {
  const first = await fetchPage<ClusterStatus>(server, '/cluster', 'nodes');
  if (!first.doubt || server.address.length === 1) return first;
  try {
    const later = await fetchCluster({ ...server, address: [...server.address].slice(1) });
    return later.doubt ? first : later;
  } catch (error) {
    if (error instanceof CliError) return first;
    throw error;
  }
}
