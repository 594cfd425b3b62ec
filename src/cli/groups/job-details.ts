// Reads what `job show` adds to a job's status: the task and key from its record, its stored steps and its output.
// The reads use the caller's permissions. If one fails, the command still shows the status.
import { type Client, ErrorCode, type JobStatus, type LogRecord, SidelogError } from '../../client/client.ts';
import { nullIf } from '../../wire/errors.ts';
import {
  checkpointKeyOf,
  headerText,
  journalLogOf,
  outputKeyOf,
  outputTypeOf,
  TASK_GROUP,
} from '../../wire/groups/task-format.ts';
import {
  CHECKPOINTS_PER_PAGE,
  listSteps,
  OUTPUT_PER_PAGE,
  type OutputList,
  OutputTail,
  type StepList,
} from '../../wire/groups/task-steps.ts';

/** The number of bytes that are shown of a key or a task's name. */
const SHOWN_SIZE_MAX = 1_024;
const OUTPUT_PAGES_MAX = 100;

/** A field is absent if it is unknown or does not apply. */
export interface JobDetails extends Partial<StepList>, Partial<OutputList> {
  readonly task?: string;
  readonly key?: string;
  /** Replaces `key` if the key is not UTF-8. */
  readonly keyBase64?: string;
  readonly keyTruncated?: true;
  /** Why the record, the steps or the output could not be read. */
  readonly detailsError?: string;
}

type JobRecord = Pick<LogRecord, 'key' | 'headers' | 'appendTime'>;

export async function readDetails(
  client: Client,
  log: string,
  group: string,
  job: JobStatus,
): Promise<JobDetails> {
  let details: JobDetails = {};
  try {
    const record = await recordOf(client, log, group, job);
    if (record !== null) details = taskAndKeyOf(record);
    if (group !== TASK_GROUP) return details;
    if (record !== null)
      details = {
        ...details,
        ...(await stepsOf(client, log, checkpointKeyOf(job.offset, record.appendTime))),
      };
    return { ...details, ...(await outputOf(client, log, job.offset).catch(nullIf('LOG_NOT_FOUND'))) };
  } catch (error) {
    if (!(error instanceof SidelogError)) throw error;
    return { ...details, detailsError: `${error.code}: ${error.message}` };
  }
}

export function taskAndKeyOf({ key, headers }: Omit<JobRecord, 'appendTime'>): JobDetails {
  const task = headers.find(([name]) => name === 'task')?.[1];
  return {
    ...(task !== undefined && { task: task.toString('utf8', 0, SHOWN_SIZE_MAX) }),
    ...(key !== null && keyFieldsOf(key)),
  };
}

function keyFieldsOf(key: Buffer): JobDetails {
  const shown = key.subarray(0, SHOWN_SIZE_MAX);
  const isText = Buffer.from(key.toString()).equals(key);
  return {
    ...(isText ? { key: shown.toString() } : { keyBase64: shown.toString('base64') }),
    ...(shown.length < key.length && { keyTruncated: true }),
  };
}

/** Returns null if the job's record has been deleted, and the job has no dead letter. */
async function recordOf(
  client: Client,
  log: string,
  group: string,
  job: JobStatus,
): Promise<JobRecord | null> {
  const record = await recordAt(client, log, job.offset);
  if (record !== null || job.letterOffset === null) return record;
  const letter = await recordAt(client, (await client.groups.describe(log, group)).deadLog, job.letterOffset);
  if (letter === null) return null;
  return { ...letter, appendTime: Number(headerText(letter.headers, 'dead-append-time')) };
}

async function recordAt(client: Client, log: string, offset: number): Promise<LogRecord | null> {
  const options = { from: { offset }, maxBytes: 1, linearizable: true };
  const page = await client.fetch(log, options).catch(nullIf('OFFSET_OUT_OF_RANGE'));
  return page?.records.find((record) => record.offset === offset) ?? null;
}

/** Returns null if the job has emitted nothing. */
async function outputOf(client: Client, queue: string, offset: number): Promise<OutputList | null> {
  const key = outputKeyOf((await client.logs.describe(queue)).logUid, offset);
  const list = await new OutputTail().read(async (from) => {
    const options = { from, maxRecords: OUTPUT_PER_PAGE, linearizable: true };
    const page = await client.fetchKey(journalLogOf(queue), key, options);
    const records = page.records.map(({ headers, value, appendTime }) => ({
      type: outputTypeOf(headers),
      text: String(value),
      appendTime,
    }));
    return { ...page, records };
  }, OUTPUT_PAGES_MAX);
  return list.outputCount > 0 || list.outputTruncated ? list : null;
}

/** Returns null if the queue has no journal log. */
async function stepsOf(client: Client, queue: string, key: string): Promise<StepList | null> {
  try {
    return await listSteps(async (from) => {
      const options = { from, maxRecords: CHECKPOINTS_PER_PAGE, linearizable: true };
      const { records, nextOffset, committedEnd } = await client.fetchKey(journalLogOf(queue), key, options);
      return {
        records: records.map(({ value, appendTime }) => ({ text: String(value), appendTime })),
        next: nextOffset < committedEnd ? nextOffset : null,
      };
    });
  } catch (error) {
    if (error instanceof SidelogError && error.code === ErrorCode.LOG_NOT_FOUND) return null;
    throw error;
  }
}
