// Logs warnings on a log's leader about orphaned positions, which are positions whose forward is not in the
// leader's settings.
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

/** A new forward on a log with an orphaned position is usually the old forward, renamed. */
export function warnOfRename(replica: LogReplica, forward: string, orphans: readonly ForwardRow[]): void {
  const { name: log, logStart, context } = replica;
  for (const { name, position } of orphans) {
    context.logEvent('warn', 'new forward starts over, beside the position of a former one', {
      forward,
      log,
      leftOver: name,
      records: Math.max(0, position - logStart),
      effect: `if it is ${name} under a new name, the records that ${name} has sent arrive twice`,
      remedy: `go back to the old name, or pass them with "sidelog forward move ${forward} ${position}"`,
    });
  }
}
