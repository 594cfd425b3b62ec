// Restores the node's time state at startup. After downtime, a node distrusts its wall clock for ten minutes,
// which is longer than many containers run. The store's clock is used to confirm the wall clock instead.
import { Ages, readTime, TimeFile, type TimeKept } from '../../../node/time/ages.ts';
import { CLOCK_SET_MS, CLOCKS_AGREE_MS } from '../../../node/time/clock.ts';
import { DateSteps } from '../../../node/time/steps.ts';
import type { Ledger } from '../ledger.ts';
import type { BucketPorts } from '../ports.ts';

/**
 * Stores the time state from a base, or the directory's own state if `ofBase` is null. The downtime counts as
 * elapsed time if the wall clock agrees with the store's clock.
 */
export async function settleTime(ports: BucketPorts, ofBase: TimeKept | null, ledger: Ledger): Promise<void> {
  const { disk, logEvent, store } = ports;
  const kept = ofBase === null ? await readTime(disk, logEvent) : underPresentUids(ofBase, ledger);
  if (kept === null) return;
  const nowMs = Math.floor(ports.clock.wallMs());
  const isConfirmed = Math.abs(nowMs - (store.dateMs() ?? Infinity)) <= CLOCKS_AGREE_MS;
  const downMs = nowMs - kept.clock.nowMs;
  // If the wall clock was set back, `downMs` includes that jump, so it is not counted as elapsed time.
  const counts =
    isConfirmed && downMs > 0 && kept.clock.nowMs >= CLOCK_SET_MS && kept.clock.putBackMs < CLOCKS_AGREE_MS;
  await new TimeFile(disk, () => (counts ? afterDowntime(kept, downMs) : kept), logEvent).close();
}

function afterDowntime({ clock, ages: stored }: TimeKept, downMs: number): TimeKept {
  const ages = new Ages(stored);
  // A step of the wall clock while the node ran is not downtime.
  const steppedMs = Math.min(downMs, clock.pendingStepsMs ?? 0);
  const steps = new DateSteps(clock.dateSteps ?? []);
  steps.add(clock.nowMs + downMs, steppedMs);
  // A clock that was behind has not counted an earlier downtime, so `downMs` includes time before its marks.
  if (clock.silentLeftMs > 0) ages.shift(clock.vagueSinceMs, downMs - steppedMs);
  const moved = { nowMs: clock.nowMs + downMs, passedMs: clock.passedMs + downMs - steppedMs };
  const settled = { doubt: [], silentLeftMs: 0, idleMs: undefined, followedGapMs: 0, pendingStepsMs: 0 };
  return { clock: { ...clock, ...moved, ...settled, dateSteps: steps.store() }, ages: ages.store() };
}

function underPresentUids({ clock, ages }: TimeKept, ledger: Ledger): TimeKept {
  const renamed = <Value>(byUid: Readonly<Record<string, Value>> = {}): Record<string, Value> => {
    const entries = [...ledger.withTrash()].map(
      ([uid, { formerUids }]) => [uid, byUid[formerUids[0] ?? uid]] as const,
    );
    return Object.fromEntries(entries.filter((entry): entry is [string, Value] => entry[1] !== undefined));
  };
  const { logs, used, expiries, deleted } = ages;
  return {
    clock,
    ages: {
      logs: renamed(logs),
      used: renamed(used),
      expiries: renamed(expiries),
      deleted: renamed(deleted),
    },
  };
}
