// Explains to an operator that a forward's target has no cursor for the records that were sent earlier.
import type { Gap } from '../../../replica/modules/forwards/gaps.ts';

export function explainGap(
  name: string,
  { before, wasMirror }: Gap,
  logStart: number,
): [reason: string, remedy: string] {
  const problem = 'the upstream has no cursor of this forward';
  const reason = wasMirror
    ? `${problem}, because it is a promoted mirror: it may lack the last records before offset ${before}`
    : `${problem}, so it lacks what was sent before offset ${before}: ` +
      `it is another target, or its log is new or was restored`;
  const resend = wasMirror
    ? 'Append only the missing records there, because moving the forward back would duplicate the others'
    : `To send the offsets ${logStart} to ${before - 1} and all later ones again, ` +
      `run "sidelog forward move ${name} ${logStart}"`;
  const deleted = 'This log has deleted those records: only the former upstream or a backup has them';
  return [
    reason,
    `${logStart < before ? resend : deleted}. "sidelog forward dismiss ${name}" removes this note`,
  ];
}
