// Finds the pushes of a queue in a snapshot. The server uses this file too.
import type { PushStatus } from '../features/push/status.ts';
import type { Snapshot } from './sight.ts';

type Queue = Pick<PushStatus, 'log' | 'group'>;

export function pushesOf({ status }: Snapshot, { log, group }: Queue): PushStatus[] {
  return status.pushes.filter((push) => push.log === log && push.group === group);
}

const isStopped = ({ state }: PushStatus): boolean => state !== 'starting' && state !== 'active';

export function stoppedPushOf(snapshot: Snapshot, queue: Queue): PushStatus | undefined {
  return pushesOf(snapshot, queue).find(isStopped);
}
