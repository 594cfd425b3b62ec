// Decides which partitions have lost their replicas. It looks only at which nodes are down, so it opens no log and
// ignores elections.
import type { Directory } from '../../node/directory.ts';

type ClusterView = Pick<Directory, 'cluster' | 'find'>;

/**
 * Whether so many of the log's replicas have been down for five seconds that it can have no leader. Such a log serves
 * neither appends nor positions. Returns false for an unknown log.
 */
export function isUnreachable(directory: ClusterView, logName: string): boolean {
  const { cluster } = directory;
  if (cluster === null) return false;
  const place = directory.find(logName);
  return place !== null && cluster.hasLostMajority(place.log.uid);
}

/** Whether this node cannot even read the log. A local replica serves its committed records without a leader. */
export function isUnreadable(directory: ClusterView, logName: string): boolean {
  return isUnreachable(directory, logName) && directory.find(logName)!.here?.failure !== '';
}
