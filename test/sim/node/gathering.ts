// Gives a single node of a simulation the real rule for gathering writers, and counts the waits.
import { Gathering } from '../../../src/tls/gathering.ts';

const POLL_US = 50;
const bySimulation = new WeakMap();

export function startGathering(scheduler, process, turn, clock) {
  const ports = { monotonicMs: () => clock.monotonicMs(), poll: (task) => process.later(POLL_US, task) };
  const gathering = new Gathering(turn, ports);
  bySimulation.set(scheduler, [...(bySimulation.get(scheduler) ?? []), gathering]);
  return gathering;
}

export function countGatherings(scheduler) {
  return (bySimulation.get(scheduler) ?? []).reduce((sum, { waitCount }) => sum + waitCount, 0);
}
