// The ages of the times that a mirror stores. They last as long as its log is open, across changes of leader.
import { StampAges } from '../../node/time/steady-ages.ts';
import { MIRROR, NO_PROGRESS } from '../../replica/modules/mirror.ts';
import { MIRROR_HISTORY } from '../../replica/modules/mirror-history.ts';
import { currentOf } from '../../replica/modules/whole-state.ts';
import type { LogReplica } from '../../replica/replica.ts';

const AGES = new WeakMap<LogReplica, StampAges>();

export function agesOf(replica: LogReplica): StampAges {
  const ages = AGES.get(replica) ?? new StampAges(replica.context.clock);
  AGES.set(replica, ages);
  return ages;
}

/** The first call for a stored time fixes its age, so a node calls this before any request does. */
export function storedAges(
  replica: LogReplica,
): Record<'currentMs' | 'lostMs' | 'replacedMs', number | null> {
  const [ages, { modules }] = [agesOf(replica), replica.state];
  const { currentMs, lostMs } = currentOf(modules, MIRROR) ?? NO_PROGRESS;
  const replacedMs = currentOf(modules, MIRROR_HISTORY)?.replacement?.atMs ?? 0;
  return { currentMs: ages.ageMs(currentMs), lostMs: ages.ageMs(lostMs), replacedMs: ages.ageMs(replacedMs) };
}
