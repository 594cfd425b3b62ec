// The metrics of a pool instance. A node outside a pool declares the metrics but reports no samples.
import type { PoolStatus } from '../../features/pool/status.ts';
import type { MetricsText } from '../metrics/text.ts';

const STATES = ['held', 'waiting', 'parked'] as const;

export function addPool(text: MetricsText, status: PoolStatus | null): void {
  const instances = 'sidelog_pool_instances';
  text.metric(
    instances,
    'gauge',
    'Instances of the pool, by state: held, waiting for an adopter, or parked.',
  );
  if (status !== null) for (const state of STATES) text.sample(instances, status[state], { state });
  const unsent = 'sidelog_pool_adopted_unsent_records';
  text.metric(unsent, 'gauge', 'Records of an adopted instance that this one has yet to deliver.');
  if (status !== null) text.sample(unsent, status.adoptedUnsent);
}
