// The report of a pool instance. Outside a pool, its metrics have no samples.
import type { PoolStatus } from '../../features/pool/status.ts';
import { counted } from '../../page/format.ts';
import { ifEnabled, metricsOf } from '../metrics/table.ts';
import type { Report, Warning } from '../report.ts';
import type { SidecarFacts } from '../status.ts';

const STATES = ['held', 'waiting', 'parked'] as const;

export interface PoolFields {
  /** Null without `--bucket-pool`. */
  readonly pool: PoolStatus | null;
}

const METRICS = metricsOf((facts: SidecarFacts) => facts)
  .per(['state'], ({ pool }) => STATES.map((state) => ({ state, count: pool?.[state] ?? null })))
  .gauge(
    'sidelog_pool_instances',
    'Instances of the pool, by state: held, waiting for an adopter, or parked.',
    ({ count }) => count,
  )
  .per([], ({ pool }) => ifEnabled(pool))
  .gauge(
    'sidelog_pool_adopted_unsent_records',
    'Records of an adopted instance that this one has yet to deliver.',
    ({ adoptedUnsent }) => adoptedUnsent,
  );

const PARKED: Warning = {
  phrases: ['parked'],
  explanation: 'The pool could not deliver the records of an instance. See `sidelog bucket drain --help`.',
};

export const POOL_REPORT: Report<PoolFields> = {
  metrics: METRICS,
  warnings: [PARKED],
  fields: ({ pool }) => ({ pool }),
  summary({ pool }) {
    if (!pool) return [];
    const { held, waiting, parked, adopted, adoptedUnsent } = pool;
    const counts = `${counted(held, 'instance')} held, ${waiting} waiting, ${parked} parked`;
    const rows = [['pool', parked === 0 ? counts : `${counts}: see "sidelog bucket drain --help"`]];
    return adopted === ''
      ? rows
      : [...rows, ['', `adopted ${adopted}: ${counted(adoptedUnsent, 'record')} unsent`]];
  },
};
