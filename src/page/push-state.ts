// Finds the pushes of a queue in a snapshot. The server uses this file too.
import type { PushView, Snapshot } from './sight.ts';

type Queue = Pick<PushView, 'log' | 'group'>;

export function pushesOf({ status }: Snapshot, { log, group }: Queue): PushView[] {
  return status.pushes.filter((push) => push.log === log && push.group === group);
}

const isStopped = ({ state }: PushView): boolean => state !== 'starting' && state !== 'active';

export function stoppedPushOf(snapshot: Snapshot, queue: Queue): PushView | undefined {
  return pushesOf(snapshot, queue).find(isStopped);
}
