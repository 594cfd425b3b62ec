// What a tick of the node does for one log, and whether that log needs frequent ticks.
import type { LogSlot } from './opener.ts';

export function needsTicks({ replica, upkeep, changing, waitingTasks }: LogSlot): boolean {
  if (changing !== null || waitingTasks > 0) return true;
  if (replica === null) return false;
  const { isAlone, asleep } = replica.group.core;
  return !(isAlone || asleep) || replica.isWriting || replica.log.awaitsInterval || upkeep?.idle === false;
}

export function tickSlot(slot: LogSlot, nowMs: number): void {
  slot.expireTasks(nowMs);
  // A log that is being closed is ticked, too, because requests in flight still have their deadlines.
  const { upkeep } = slot;
  if (upkeep === null) return;
  const { replica } = upkeep;
  replica.pending.expire(nowMs, replica);
  replica.modules.tick(nowMs);
  replica.log.tick(nowMs);
  // Every node acts on the catalog, so its followers always wait for commits.
  replica.group.tick(nowMs, replica.readers.count > 0 || replica.state.machine !== null);
  upkeep.tick(nowMs);
  slot.resting = replica.group.core.asleep ? replica.group.core : null;
}
