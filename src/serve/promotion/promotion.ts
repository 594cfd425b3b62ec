// The steps with which a promotion creates the readers that the mirror has described (replica/modules/described-readers.ts).
import { requireWritable } from '../../replica/admission.ts';
import { keyWindowOf, stageKeyWindow } from '../../replica/idempotency.ts';
import { windowAfterPromotion } from '../../replica/modules/described-rules.ts';
import { DESCRIBED_READERS, summaryOf } from '../../replica/modules/described-readers.ts';
import { SCHEDULE } from '../../replica/modules/schedules/schedule.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { PromotionReport } from '../../wire/operations/mirror-readers.ts';
import type { RoleResponse } from '../../wire/operations/mirrors.ts';
import { LIST_SCHEDULED, STATISTICS_ONLY } from '../../wire/operations/schedules.ts';
import type { NodeService } from '../service.ts';
import { createGroupsAndCrons } from './create.ts';
import { createPositions } from './positions.ts';
import { joinReports, NO_REPORT, reportOf, warningsAboutReaders } from './report.ts';

export interface Promoted {
  readonly warnings: readonly string[];
  readonly report: PromotionReport;
}

/** Call it in the turn that stages the new role, and before that. Returns the warnings. */
export function beginPromotion(replica: LogReplica): string[] {
  const { name: log, overlay, descriptor, state } = replica;
  // A description that was being stored has rows, but no summary yet.
  if (overlay.modules.has(DESCRIBED_READERS)) {
    const windowMs = windowAfterPromotion(replica);
    if (overlay.isMirror && windowMs !== keyWindowOf(replica)) stageKeyWindow(replica, windowMs);
    createPositions(replica);
  }
  const isHead = descriptor.settings.partitionCount !== undefined;
  if (overlay.isMirror && !isHead && summaryOf(overlay.modules) === undefined) {
    const lacking =
      state.positions.size > 0
        ? 'groups, crons and scheduled records, and perhaps positions'
        : 'positions, groups, crons and scheduled records';
    return [`${log} has no description of its source's readers, so it lacks the source's ${lacking}`];
  }
  return [];
}

/** Call it once the new role is committed. Rejects with ProtocolError. */
export async function finishPromotion(service: NodeService, replica: LogReplica): Promise<Promoted> {
  if (!replica.state.modules.has(DESCRIBED_READERS)) return { warnings: [], report: NO_REPORT };
  replica.pin();
  try {
    const refusals = await createGroupsAndCrons(service, replica);
    const scheduled = await countScheduled(service, replica);
    requireWritable(replica);
    return {
      warnings: [...refusals, ...warningsAboutReaders(replica)],
      report: { ...reportOf(replica), scheduled },
    };
  } finally {
    replica.unpin();
  }
}

/** The request also ends the copy of the schedule log, which then delivers its records. */
async function countScheduled(
  service: NodeService,
  { name: log, uid: logUid, state }: LogReplica,
): Promise<number> {
  if (!state.modules.has(SCHEDULE)) return 0;
  const request = { log, logUid, ...STATISTICS_ONLY };
  return (await service.asServer((logs) => logs.invoke(LIST_SCHEDULED, request))).pending;
}

export function joinPartitions(responses: readonly RoleResponse[]): Promoted {
  const reports = responses.map(({ report }) => report ?? NO_REPORT);
  return { warnings: responses.flatMap(({ warnings }) => warnings), report: joinReports(reports) };
}
