// `sidelog schedule …`: list the pending records of a log, and cancel or run some.
import type { Client, ScheduledRecord, ScheduleOutcome, SchedulePage } from '../../client/client.ts';
import { jsonContentOf } from '../../http/record-json.ts';
import { describeStatus } from '../../wire/schedules/described-schedules.ts';
import { SCHEDULED_AT_ONCE_MAX, SCHEDULED_LISTED_DEFAULT } from '../../wire/schedules/schedules.ts';
import type { Command, CommandInput, ExitCode, OptionValues } from '../command.ts';
import { CliError, Exit } from '../command.ts';
import { numberOption, withClient } from '../connection.ts';
import { COMMON_OPTIONS, YES_OPTION } from '../groups/arguments.ts';
import { changeByIds, showByIds } from '../groups/job-ids/commands.ts';
import { type IdOperands, idOperandsOf, isJobId } from '../groups/job-ids/operands.ts';
import { confirm } from '../log/log.ts';
import { counted, printResult, printRows, wantsJson } from '../output/output.ts';
import { idempotencyKeyOption } from '../produce/once.ts';
import { printJson, writeStderr } from '../output/stdout.ts';
import { describeBlocked, SCHEDULED_COLUMNS } from './describe.ts';

/** Upper bound of --limit, because table rows are held in memory until they are printed. */
const LIMIT_MAX = 100_000;
/** Bytes of a key or value that are kept for a table. */
const SHOWN_SIZE = 256;

const DONE = { cancel: 'is canceled', run: 'is appended now' } as const;

const WHY_NOT: Readonly<Record<Exclude<ScheduleOutcome, 'ok'>, string>> = {
  'not-pending': 'is not pending: it was appended or is being appended, was canceled, or never existed',
  'not-yours': 'was scheduled by another identity, so you need the permission jobs or admin',
};

const OF_JOB_IDS = 'With the job id that enqueueing a task returned, this is the same as the job command.';

const OF_IDS = `You need jobs or admin on the log, unless you scheduled the record yourself. A record that cannot be
changed is named on stderr, the others are changed, and the exit code is 1.
${OF_JOB_IDS}`;

export const scheduleCommands: readonly Command[] = [
  {
    name: 'schedule list',
    operands: 'LOG',
    arity: [1, 1],
    summary: 'list the scheduled records of a log, in order of due time',
    options: {
      limit: {
        type: 'string',
        hint: 'N',
        help: `maximum records to list (default ${SCHEDULED_LISTED_DEFAULT})`,
      },
      ...COMMON_OPTIONS,
    },
    details: `Records are scheduled by produce:
  sidelog produce jobs '{"remind":42}' --after 10m`,
    run: list,
  },
  {
    name: 'schedule show',
    operands: 'LOG ID | JOB_ID',
    arity: [1, 2],
    summary: 'show whether a scheduled record is pending, was appended, or was canceled',
    options: COMMON_OPTIONS,
    details: `The server remembers a finished id for at least a day. An unknown id gives the exit code 1.
${OF_JOB_IDS}`,
    run: show,
  },
  {
    name: 'schedule cancel',
    operands: 'LOG [ID…] | JOB_ID…',
    arity: [1, Number.POSITIVE_INFINITY],
    summary: 'cancel scheduled records, so that they are never appended',
    options: {
      all: { type: 'boolean', help: 'all pending records, instead of IDs' },
      'idempotency-key': { type: 'string', hint: 'KEY', help: 'the records with this key, instead of IDs' },
      ...YES_OPTION,
      ...COMMON_OPTIONS,
    },
    details: OF_IDS,
    run: cancel,
  },
  {
    name: 'schedule run',
    operands: 'LOG ID… | JOB_ID…',
    arity: [1, Number.POSITIVE_INFINITY],
    summary: 'append scheduled records now, ahead of their due time',
    options: COMMON_OPTIONS,
    details: OF_IDS,
    run: (input) => change(input, 'run'),
  },
];

function list({ values, operands }: CommandInput): Promise<ExitCode> {
  const log = operands[0]!;
  const limit = numberOption(values, 'limit', 1, LIMIT_MAX) ?? SCHEDULED_LISTED_DEFAULT;
  return withClient(values, async (client) => {
    const rows: ScheduledRecord[] = [];
    let listed = 0;
    const last = await eachPending(client, log, limit, (record) => {
      listed++;
      if (wantsJson(values)) printJson(jsonOf(record));
      else rows.push({ ...record, key: startOf(record.key), value: startOf(record.value), headers: [] });
    });
    const onTheirWay = last.blocked !== null && last.next === null ? last.pending - listed : 0;
    if (!wantsJson(values) && (listed > 0 || onTheirWay <= 0))
      printRows(values, rows, SCHEDULED_COLUMNS, `Log "${log}" has no scheduled records.`);
    if (last.next !== null) {
      writeStderr(`sidelog: ${counted(last.pending, 'record')} are pending; raise --limit to see more\n`);
    }
    if (last.blocked !== null) writeStderr(`sidelog: ${describeBlocked(log, last)}`);
    if (onTheirWay > 0) tellOnTheirWay(log, onTheirWay);
    return Exit.ok;
  });
}

/**
 * Warns about scheduled records that are already being appended, but are stuck because the log refuses
 * appends. They count as pending, but are not listed.
 */
function tellOnTheirWay(log: string, count: number): void {
  const effect =
    'such records are not listed, cannot be canceled, and are appended as soon as the log accepts them';
  writeStderr(`sidelog: on the way into ${log} already: ${counted(count, 'record')}; ${effect}\n`);
}

/** Resolves with the last page. */
async function eachPending(
  client: Client,
  log: string,
  limit: number,
  visit: (record: ScheduledRecord) => void,
): Promise<SchedulePage> {
  let after: SchedulePage['next'] | undefined;
  for (let left = limit; ;) {
    const query = { limit: Math.min(left, SCHEDULED_AT_ONCE_MAX), after: after ?? undefined };
    const page = await client.schedules.list(log, query);
    page.records.forEach(visit);
    left -= page.records.length;
    after = page.next;
    if (after === null || left === 0) return page;
  }
}

function jsonOf(record: ScheduledRecord): object {
  const { id, due, scheduledBy, damaged } = record;
  return { id, due, scheduledBy, ...jsonContentOf(record), ...(damaged && { damaged }) };
}

function startOf(bytes: Buffer | null): Buffer | null {
  return bytes && Buffer.from(bytes.subarray(0, SHOWN_SIZE));
}

function show(input: CommandInput): Promise<ExitCode> {
  const { values, operands } = input;
  const jobIds = jobIdsOf(input);
  if (jobIds !== null) return showByIds(values, jobIds);
  if (operands.length < 2) throw new CliError('give LOG and the ID of a record, or a job id', Exit.usage);
  const [log, id] = [operands[0]!, idOf(operands[1]!)];
  return withClient(values, async (client) => {
    const status = await client.schedules.status(log, id);
    printResult(values, { log, id, ...status }, `Record ${id} ${describeStatus(status)}.`);
    return status.state === 'unknown' ? Exit.failed : Exit.ok;
  });
}

function cancel(input: CommandInput): Promise<ExitCode> {
  const { values, operands } = input;
  const key = idempotencyKeyOption(values);
  if (key === undefined) return values['all'] === true ? cancelAll(input) : change(input, 'cancel');
  if (values['all'] === true || operands.length > 1) {
    throw new CliError('give only one of IDs, --all and --idempotency-key', Exit.usage);
  }
  const log = operands[0]!;
  return withClient(values, async (client) => {
    const outcome = await client.schedules.cancelByKey(log, key);
    if (outcome !== 'ok') throw new CliError(`the record with this key ${WHY_NOT[outcome]}`);
    printResult(values, { log, idempotencyKey: `${key}`, action: 'cancel' }, 'The record is canceled.');
    return Exit.ok;
  });
}

function change(input: CommandInput, action: keyof typeof DONE): Promise<ExitCode> {
  const { values, operands } = input;
  const jobIds = jobIdsOf(input);
  if (jobIds !== null) return changeByIds(values, jobIds, { verb: action, done: DONE[action] });
  const [log, ...written] = operands as [string, ...string[]];
  if (written.length === 0)
    throw new CliError(`give the ID of a record${action === 'cancel' ? ', or --all' : ''}`, Exit.usage);
  const ids = written.map(idOf);
  return withClient(values, async (client) => {
    let code: ExitCode = Exit.ok;
    for (let from = 0; from < ids.length; from += SCHEDULED_AT_ONCE_MAX) {
      const part = ids.slice(from, from + SCHEDULED_AT_ONCE_MAX);
      for (const [i, outcome] of (await client.schedules[action](log, part)).entries()) {
        tell(values, { log, id: part[i]!, action }, outcome);
        if (outcome !== 'ok') code = Exit.failed;
      }
    }
    return code;
  });
}

function tell(
  values: OptionValues,
  result: { log: string; id: number; action: keyof typeof DONE },
  outcome: ScheduleOutcome,
): void {
  if (outcome === 'ok') printResult(values, result, `Record ${result.id} ${DONE[result.action]}.`);
  else writeStderr(`sidelog: record ${result.id} ${WHY_NOT[outcome]}\n`);
}

/** After a prompt, cancels only the records that it has counted. Resolves with the number of canceled records. */
async function cancelConfirmed(
  client: Client,
  values: OptionValues,
  log: string,
  pending: number,
): Promise<number> {
  const lossOf = (count: number): string =>
    `log "${log}" has ${counted(count, 'scheduled record')}, which will never be appended`;
  if (values.yes === true || !process.stdin.isTTY) {
    await confirm(values, lossOf(pending));
    return client.schedules.cancelAll(log);
  }
  const pages: number[][] = [];
  for (let page = await client.schedules.list(log, { limit: SCHEDULED_AT_ONCE_MAX }); ;) {
    if (page.records.length > 0) pages.push(page.records.map(({ id }) => id));
    if (page.next === null) break;
    page = await client.schedules.list(log, { limit: SCHEDULED_AT_ONCE_MAX, after: page.next });
  }
  await confirm(values, lossOf(pages.flat().length));
  let canceled = 0;
  for (const ids of pages)
    canceled += (await client.schedules.cancel(log, ids)).filter((one) => one === 'ok').length;
  return canceled;
}

function cancelAll({ values, operands }: CommandInput): Promise<ExitCode> {
  const [log, id] = operands as [string, string?];
  if (id !== undefined) throw new CliError('--all cannot be combined with an ID', Exit.usage);
  return withClient(values, async (client) => {
    const { pending } = await client.schedules.describe(log);
    const canceled = pending > 0 ? await cancelConfirmed(client, values, log, pending) : 0;
    printResult(values, { log, canceled }, `Canceled ${counted(canceled, 'record')}.`);
    const left = await client.schedules.describe(log);
    if (left.blocked === null || left.pending === 0) return Exit.ok;
    tellOnTheirWay(log, left.pending);
    return Exit.failed;
  });
}

/** Returns null unless the operands are `[LOG] JOB_ID…`. Throws CliError (usage). */
function jobIdsOf(input: CommandInput): IdOperands | null {
  const { operands } = input;
  if (!isJobId(operands.at(-1)!)) return null;
  if (operands.slice(1).every(isJobId)) return idOperandsOf(input);
  throw new CliError('give either job ids or the ids of scheduled records, not both', Exit.usage);
}

/** Throws CliError (usage). */
function idOf(text: string): number {
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  throw new CliError(`ID: "${text}" is not accepted; expected an id as schedule list shows it`, Exit.usage);
}
