// Logs and counts each damaged range once. Any read can find damage, including those of replication and of background
// work, so the log's upkeep reports whatever the reader has not.
import { type DamageRange, describeDamage } from '../../segment/damage.ts';
import type { ReplicaContext } from '../context.ts';

const reported = new WeakSet<DamageRange>();

export function reportDamage(
  { counters, logEvent }: Pick<ReplicaContext, 'counters' | 'logEvent'>,
  log: string,
  ranges: readonly DamageRange[],
): void {
  for (const range of ranges) {
    if (reported.has(range)) continue;
    reported.add(range);
    counters.damageFound++;
    logEvent('error', 'damage found', { log, damage: describeDamage(range) });
  }
}
