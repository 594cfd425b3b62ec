// Fetches the cluster status from a node whose view of the cluster is reliable.
import type { ClusterStatus } from '../../node/cluster/report.ts';
import { ignoreError } from '../../wire/errors.ts';
import { CliError } from '../command.ts';
import type { ServerOptions } from '../connection.ts';
import { fetchPage } from '../page.ts';

/**
 * A node that was removed, or that the others reject, sets `doubt` in its response. Such a response is
 * returned only if no later address gives one without `doubt`. Rejects with CliError.
 */
export async function fetchCluster(server: ServerOptions): Promise<ClusterStatus> {
  const first = await fetchPage<ClusterStatus>(server, '/cluster', 'nodes');
  if (!first.doubt || server.address.length === 1) return first;
  const others = { ...server, address: [...server.address].slice(1) };
  const later = await fetchCluster(others).catch(ignoreError(CliError, first));
  return later.doubt ? first : later;
}
