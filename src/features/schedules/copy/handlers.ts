// Handles the ops that copy a schedule log (operations.ts).
import { requireWritable } from '../../../replica/admission.ts';
import { SCHEDULE } from '../../../replica/modules/schedules/schedule.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import type { FieldsOf, ResponseOf } from '../../../wire/operation.ts';
import type { ScheduleService } from '../service.ts';
import { COPY_SCHEDULE_LOG, type CopyStep, type READ_SCHEDULE, Step } from './operations.ts';
import { readPage } from './read.ts';
import { describeCopy, finishCopy, storePage } from './store.ts';

/** Runs on the target's leader. Rejects with ProtocolError. */
export async function readSchedule(
  schedules: ScheduleService,
  target: LogReplica,
  { place, maxBytes }: FieldsOf<typeof READ_SCHEDULE>,
  deadlineMs: number,
): Promise<ResponseOf<typeof READ_SCHEDULE>> {
  await target.modules.confirmed(deadlineMs);
  const { series, entered } = target.state.modules.of(SCHEDULE);
  const log = series === '' ? null : await schedules.logs.find(target, series, false);
  if (log === null) return { entered, targetEnd: target.committedEnd, page: null };
  const { page } = await schedules.ask(COPY_SCHEDULE_LOG, {
    log,
    step: { kind: Step.READ, place, maxBytes },
  });
  // A deposed leader may lack records that the page counts as delivered.
  await target.modules.confirmed(deadlineMs);
  return { entered, targetEnd: target.committedEnd, page };
}

/** Runs on the schedule log's leader. Rejects with ProtocolError. */
export async function runStep(
  replica: LogReplica,
  step: CopyStep,
  deadlineMs: number,
): Promise<ResponseOf<typeof COPY_SCHEDULE_LOG>> {
  requireWritable(replica);
  if (step.kind === Step.STORE) storePage(replica, step.place, step.page);
  if (step.kind === Step.FINISH) await finishCopy(replica, step.place, step.extent);
  const description = describeCopy(replica);
  await replica.modules.confirmed(deadlineMs);
  return {
    ...description,
    page: step.kind === Step.READ ? await readPage(replica, step.place, step.maxBytes) : null,
  };
}
