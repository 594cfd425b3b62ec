// `sidelog cron …`: set, list, run and delete the crons of a log.
import type { Cron, CronOptions } from '../../client/client.ts';
import { jsonContentOf } from '../../http/record-json.ts';
import { parseDuration } from '../../text/units.ts';
import { EVERY_MS_MAX, EVERY_MS_MIN } from '../../wire/schedules/cron.ts';
import { CliError, type Command, type CommandInput, Exit, type ExitCode } from '../command.ts';
import { parsedOption, withClient } from '../connection.ts';
import { COMMON_OPTIONS } from '../groups/arguments.ts';
import { printResult, printRows, wantsJson } from '../output/output.ts';
import { formatDue } from '../schedules/describe.ts';
import { printJson, writeStderr } from '../output/stdout.ts';
import { CRON_COLUMNS, describeBlocked, formatSchedule, RECORD_COLUMNS } from './describe.ts';

const OF_ONE_CRON = { operands: 'LOG NAME', arity: [2, 2], options: COMMON_OPTIONS } as const;

const LIST_OPTIONS: Command['options'] = {
  records: { type: 'boolean', help: "also show each cron's record; needs read" },
  ...COMMON_OPTIONS,
};

const SET_DETAILS = `EXPRESSION has five fields: minute, hour, day of month, month and day of week. Quote it,
and omit it with --every. VALUE is the value of each record, and is empty by default.
  sidelog cron set jobs report '0 9 * * 1-5' '{"do":"report"}' --zone Europe/Berlin
  sidelog cron set jobs poll '{"do":"poll"}' --every 10m --skip-while workers
Setting the same schedule again keeps the next run. The command needs admin and produce.`;

export const cronCommands: readonly Command[] = [
  {
    name: 'cron set',
    operands: 'LOG NAME [EXPRESSION] [VALUE]',
    arity: [2, Number.POSITIVE_INFINITY],
    summary: 'append a record to a log on a recurring schedule',
    options: {
      every: { type: 'string', hint: 'DURATION', help: 'use an interval instead of an expression' },
      zone: { type: 'string', hint: 'ZONE', help: 'time zone of the expression (default UTC)' },
      'skip-while': {
        type: 'string',
        hint: 'GROUP',
        help: 'skip a run while this group has not finished the previous one',
      },
      key: { type: 'string', hint: 'KEY', help: 'key of each record' },
      ...COMMON_OPTIONS,
    },
    details: SET_DETAILS,
    run: set,
  },
  {
    name: 'cron list',
    operands: 'LOG',
    arity: [1, 1],
    summary: 'list the crons of a log, with their last and next runs',
    options: LIST_OPTIONS,
    run: list,
  },
  { name: 'cron show', ...OF_ONE_CRON, summary: 'show one cron', options: LIST_OPTIONS, run: list },
  { name: 'cron run', ...OF_ONE_CRON, summary: "append a cron's record now, and keep its schedule", run },
  { name: 'cron delete', ...OF_ONE_CRON, summary: 'delete a cron', run: remove },
];

function set({ values, operands }: CommandInput): Promise<ExitCode> {
  const [log, name, ...rest] = operands as [string, string, ...string[]];
  const schedule = values['every'] === undefined ? parseSchedule(rest.shift() ?? '') : {};
  const { expression } = schedule;
  const everyMs = parsedOption({ every: schedule.every, ...values }, 'every', parseInterval);
  if (everyMs === undefined && !expression) {
    throw new CliError("give an expression such as '0 9 * * *', or --every", Exit.usage);
  }
  if (rest.length > 1) {
    const advice =
      everyMs === undefined
        ? 'put the expression in quotes'
        : '--every cannot be combined with an expression';
    throw new CliError(`too many arguments: ${advice}`, Exit.usage);
  }
  const text = (option: string): string | undefined => values[option] as string | undefined;
  const zone = text('zone') ?? schedule.zone;
  if (zone !== (schedule.zone ?? zone)) {
    throw new CliError(`--zone must match the expression's zone ${schedule.zone}, not ${zone}`, Exit.usage);
  }
  const options: CronOptions = { expression, everyMs, zone, skipWhile: text('skip-while') };
  return withClient(values, async (client) => {
    const cron = await client.cron.set(log, name, { value: rest[0] ?? '', key: text('key') }, options);
    const state = cron.result === 'unchanged' ? 'is unchanged' : `was ${cron.result}`;
    const next = `The next run is at ${formatDue(cron.nextDue)}.`;
    printResult(values, { log, ...cron }, `Cron "${name}" ${state}: ${formatSchedule(cron)}.`, next);
    return Exit.ok;
  });
}

/** Also accepts the forms that `cron list` displays: `every 10m` and `0 9 * * * (Europe/Berlin)`. */
function parseSchedule(text: string): { expression?: string; zone?: string; every?: string } {
  const displayed = /^every (?<every>\d.*)$|^(?<expression>.+) \((?<zone>[^()]+)\)$/;
  return displayed.exec(text)?.groups ?? { expression: text };
}

function parseInterval(text: string): number {
  const ms = parseDuration(text);
  if (ms >= EVERY_MS_MIN && ms <= EVERY_MS_MAX) return ms;
  throw new RangeError('an interval from 1s to 366d');
}

function list({ values, operands }: CommandInput): Promise<ExitCode> {
  const [log, only] = operands as [string, string?];
  const records = values['records'] === true;
  return withClient(values, async (client) => {
    const all = await client.cron.list(log, { records });
    const crons = all.filter(({ name }) => only === undefined || name === only);
    if (only !== undefined && crons.length === 0) throw notFound(log, only);
    const columns = { ...CRON_COLUMNS, ...(records && RECORD_COLUMNS) };
    if (wantsJson(values)) for (const cron of crons) printJson(jsonOf(cron));
    else printRows(values, crons, columns, `Log "${log}" has no crons.`);
    for (const { name, blocked } of crons) {
      if (blocked !== null) writeStderr(`sidelog: ${describeBlocked(log, name, blocked)}`);
    }
    return Exit.ok;
  });
}

function notFound(log: string, name: string): CliError {
  return new CliError(`CRON_NOT_FOUND: log "${log}" has no cron "${name}"; see "sidelog cron list ${log}"`);
}

function jsonOf({ record, ...status }: Cron): object {
  return record === null ? status : { ...status, record: jsonContentOf(record) };
}

function run({ values, operands }: CommandInput): Promise<ExitCode> {
  const [log, name] = operands as [string, string];
  return withClient(values, async (client) => {
    const { offset } = await client.cron.run(log, name);
    printResult(values, { log, name, offset }, `Appended the record of cron "${name}" at offset ${offset}.`);
    return Exit.ok;
  });
}

function remove({ values, operands }: CommandInput): Promise<ExitCode> {
  const [log, name] = operands as [string, string];
  return withClient(values, async (client) => {
    if (!(await client.cron.delete(log, name))) throw notFound(log, name);
    printResult(values, { log, name, deleted: true }, `Deleted cron "${name}".`);
    return Exit.ok;
  });
}
