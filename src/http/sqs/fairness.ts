// sidelog's own queue attributes, which set the fairness and the limit per key of the queue's group. Amazon has no
// such attributes, so `All` omits them, and a client must request them by name.
import type { GroupChanges } from '../../wire/groups/group-settings.ts';
import type { Call } from '../call.ts';
import { describeGroup } from '../groups/calls.ts';
import { GROUP } from './names.ts';
import type { Queue } from './queue.ts';

export const FAIR = 'SidelogFair';
export const MAX_IN_FLIGHT_PER_GROUP = 'SidelogMaxInFlightPerGroup';

export async function fairnessAttributes(
  { logs }: Call,
  { ref }: Queue,
): Promise<Record<string, boolean | number>> {
  const { fair = false, maxHeldPerKey = 0 } = await describeGroup(logs, ref, GROUP);
  return { [FAIR]: fair, [MAX_IN_FLIGHT_PER_GROUP]: maxHeldPerKey };
}

/** Resolves with the name of an attribute that `wanted` sets to another value than the queue has, or with null. */
export async function differingFairness(
  call: Call,
  queue: Queue,
  wanted: GroupChanges,
): Promise<string | null> {
  const values = { [FAIR]: wanted.fair, [MAX_IN_FLIGHT_PER_GROUP]: wanted.maxHeldPerKey };
  const given = Object.entries(values).filter(([, value]) => value !== undefined);
  if (given.length === 0) return null;
  const present = await fairnessAttributes(call, queue);
  return given.find(([name, value]) => present[name] !== value)?.[0] ?? null;
}
