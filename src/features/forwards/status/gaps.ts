// Explains to an operator which earlier records a forward's target lacks, and how to resend them.
import type { Gap } from '../../../replica/modules/forwards/gaps.ts';
import { FORWARD_POSITION_PREFIX } from '../../../replica/modules/forwards/forwards.ts';
import { SKIPPED_RANGES } from '../../../replica/modules/skipped-ranges.ts';
import { missingRanges } from '../../../replica/records/missing.ts';
import type { LogReplica } from '../../../replica/replica.ts';

/** Returns '' unless the forward has skipped the records of a missing segment file. */
export function explainSkipped(name: string, replica: LogReplica): string {
  const skipped = replica.state.modules.of(SKIPPED_RANGES).get(FORWARD_POSITION_PREFIX + name);
  if (skipped === undefined) return '';
  const { firstOffset, endOffset } = skipped;
  const isMissing = missingRanges(replica).some((range) => range.endOffset > firstOffset);
  return (
    `the forward skipped offsets ${firstOffset} to ${endOffset - 1}, because a segment file was missing. ` +
    `To send them and resend all later records, ${isMissing ? 'put the file back, restart, and ' : ''}` +
    `run "sidelog forward move ${name} ${firstOffset}". To accept their loss, run "sidelog forward dismiss ${name}"`
  );
}

export function explainGap(
  name: string,
  { before, wasMirror }: Gap,
  logStart: number,
): [reason: string, remedy: string] {
  const problem = 'the upstream has no cursor of this forward';
  const reason = wasMirror
    ? `${problem}, because it is a promoted mirror: it may lack the last records before offset ${before}, ` +
      'and may get the first later ones twice'
    : `${problem}, so it lacks what was sent before offset ${before}: ` +
      `it is another target, or its log is new or was restored`;
  const resend = wasMirror
    ? 'Append only the missing records there, because moving the forward back would duplicate the others'
    : `To send the offsets ${logStart} to ${before - 1} and all later ones again, ` +
      `run "sidelog forward move ${name} ${logStart}"`;
  const deleted = wasMirror
    ? "If it lacks any, copy them from the mirror's former source, because this log has deleted them"
    : 'This log has deleted those records: only the former upstream or a backup has them';
  return [
    reason,
    `${logStart < before ? resend : deleted}. "sidelog forward dismiss ${name}" removes this note`,
  ];
}
