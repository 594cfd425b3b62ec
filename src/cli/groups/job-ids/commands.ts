// Shows or changes the jobs that `sidelog job` was given by id.
import { type Client, ErrorCode, type ScheduledRecord, SidelogError } from '../../../client/client.ts';
import { nullIf } from '../../../wire/errors.ts';
import type { JOB_ACTIONS } from '../../../wire/groups/described-groups.ts';
import { decodeJobId, encodeJobId, JobIdError } from '../../../wire/groups/job-id.ts';
import { CliError, Exit, type ExitCode, type OptionValues } from '../../command.ts';
import { withClient } from '../../connection.ts';
import { formatTable } from '../../output/terminal.ts';
import { printResult, wantsJson } from '../../output/output.ts';
import { writeStderr, writeStdout } from '../../output/stdout.ts';
import { describeJob, taskAndKeyFacts } from '../describe.ts';
import { readDetails, taskAndKeyOf } from '../job-details.ts';
import { jobJson } from '../job-json.ts';
import { JobById, type Unappended } from './job-by-id.ts';
import type { IdOperands } from './operands.ts';

export function showByIds(values: OptionValues, given: IdOperands, maxWaitMs = 0): Promise<ExitCode> {
  return forEachJob(values, given, async (job, client) => {
    const { log, group } = job;
    const status = await job.status(maxWaitMs);
    if ('scheduleId' in status) {
      await showUnappended(values, client, job, status);
      return maxWaitMs === 0;
    }
    const id = encodeJobId({ kind: 'appended', logUid: decodeJobId(job.id).logUid, offset: status.offset });
    // `resultJson` is not enumerable, so a copy would lose it.
    Object.assign(status, await readDetails(client, log, group, status));
    if (wantsJson(values)) void writeStdout(`${jobJson(Object.assign(status, { id, log, group }))}\n`);
    else void writeStdout(describeJob(log, group, status));
    return maxWaitMs === 0 || status.outcome === 'done';
  });
}

export function changeByIds(
  values: OptionValues,
  given: IdOperands,
  { verb, done }: { verb: keyof typeof JOB_ACTIONS; done: string },
): Promise<ExitCode> {
  return forEachJob(values, given, async (job) => {
    const { id, log, group } = job;
    const offset = await job.change(verb);
    printResult(values, { id, log, group, offset, action: verb }, `Job ${id} ${done}.`);
    return true;
  });
}

/** `use` resolves with whether it succeeded. An error that concerns one job does not stop the others. */
function forEachJob(
  values: OptionValues,
  given: IdOperands,
  use: (job: JobById, client: Client) => Promise<boolean>,
): Promise<ExitCode> {
  return withClient(values, async (client) => {
    let code: ExitCode = Exit.ok;
    for (const id of given.ids) {
      try {
        if (!(await use(await JobById.find(client, id, given), client))) code = Exit.failed;
      } catch (error) {
        if (error instanceof JobIdError || error instanceof CliError)
          writeStderr(`sidelog: ${error.message}\n`);
        else if (error instanceof SidelogError && error.code === ErrorCode.WRONG_STATE)
          writeStderr(`sidelog: ${error.code}: ${id}: ${error.message}\n`);
        else throw error;
        code = Exit.failed;
      }
    }
    return code;
  });
}

async function showUnappended(
  values: OptionValues,
  client: Client,
  { id, log, group }: JobById,
  { state, scheduleId }: Unappended,
): Promise<void> {
  const isPending = state === 'pending';
  const record = isPending ? await recordOf(client, log, scheduleId) : null;
  const due = record?.due ?? null;
  const details = record === null ? {} : taskAndKeyOf(record);
  const status = isPending
    ? { state: 'scheduled', outcome: null }
    : { state: 'finished', outcome: 'canceled' };
  if (wantsJson(values))
    return printResult(values, { id, log, group, offset: null, scheduleId, due, ...status, ...details });
  const rows = [
    ['job', `scheduled record ${scheduleId} of log ${log}`],
    ...taskAndKeyFacts(details),
    ['state', status.state],
    ...(due === null ? [] : [['due', new Date(due).toISOString()]]),
    isPending ? ['run now with', `sidelog job run ${id}`] : ['outcome', 'canceled'],
  ];
  void writeStdout(formatTable(rows));
}

/** Returns null if the record is in transit, or if the caller may not read it. */
async function recordOf(client: Client, log: string, scheduleId: number): Promise<ScheduledRecord | null> {
  return client.schedules.get(log, scheduleId).catch(nullIf(ErrorCode.FORBIDDEN));
}
