// The pool's rows in the table of `sidelog status`.
import type { PoolStatus } from '../../features/pool/status.ts';
import { counted } from '../output.ts';

/** Returns no rows if the status has no pool. Older servers omit the field. */
export function poolRows(pool: PoolStatus | null | undefined): string[][] {
  if (!pool) return [];
  const { held, waiting, parked, adopted, adoptedUnsent } = pool;
  const counts = `${counted(held, 'instance')} held, ${waiting} waiting, ${parked} parked`;
  const rows = [['pool', parked === 0 ? counts : `${counts}: see "sidelog bucket drain --help"`]];
  return adopted === ''
    ? rows
    : [...rows, ['', `adopted ${adopted}: ${counted(adoptedUnsent, 'record')} unsent`]];
}
