// Handles orphaned positions on a log's leader, which are positions whose forward is not in the leader's settings.
import type { ForwardRow } from '../../../replica/modules/forwards/forwards.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { remedyForOrphan } from './status.ts';

export class OrphanWarnings {
  /** By replica: the series of the positions that were reported in this term. */
  readonly #reported = new WeakMap<LogReplica, { readonly term: number; readonly series: Set<string> }>();

  /** Warns about each position once per term. */
  report(replica: LogReplica, orphans: readonly ForwardRow[]): void {
    if (orphans.length === 0) return;
    const { name: log, group, context, committedEnd } = replica;
    if (this.#reported.get(replica)?.term !== group.term) {
      this.#reported.set(replica, { term: group.term, series: new Set() });
    }
    const reported = this.#reported.get(replica)!.series;
    for (const { name, series, position } of orphans.filter((row) => !reported.has(row.series))) {
      reported.add(series);
      context.logEvent('warn', "forward is not in the settings of its log's leader", {
        forward: name,
        log,
        records: Math.max(0, committedEnd - position),
        effect: 'nothing is sent, and its position keeps the records',
        remedy: remedyForOrphan({ name, log }, !group.core.isSoleVoter),
      });
    }
  }
}

/**
 * Returns why a new forward must wait, or null. A new forward beside an orphaned position is usually the old forward
 * under a new name, and its target could not recognize the records that it already has.
 */
export function holdForRename(
  row: ForwardRow,
  orphans: readonly ForwardRow[],
  logStart: number,
): string | null {
  const former = orphans.find(
    ({ sent, position }) => sent > 0 && position > Math.max(row.position, logStart),
  );
  if (row.revision > 0 || former === undefined) return null;
  const { name, position } = former;
  return (
    `the former forward ${name} has sent the records before offset ${position}. If ${row.name} is its new name, run ` +
    `"sidelog forward move ${row.name} ${position}"; to send them again, run "sidelog forward forget ${name}"`
  );
}
