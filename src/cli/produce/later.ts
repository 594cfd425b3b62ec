// `sidelog produce --at` and `--after`: the server holds the records until they are due. The entire input is
// sent as one request, so it is scheduled atomically.
import type { Client } from '../../client/client.ts';
import { TIMER_MS_MAX } from '../../client/options.ts';
import { parseDuration, parseTime } from '../../text/units.ts';
import type { DueTime } from '../../wire/schedules/schedules.ts';
import type { ExitCode, OptionSpecs, OptionValues } from '../command.ts';
import { CliError, Exit } from '../command.ts';
import { parsedOption } from '../connection.ts';
import { counted, printResult } from '../output/output.ts';
import { formatDue } from '../schedules/describe.ts';
import type { OncePlan } from './once.ts';
import { batchOfInput, OF_STREAMS } from './once.ts';

export const DUE_OPTIONS: OptionSpecs = {
  at: { type: 'string', hint: 'TIME', help: 'append at this time, such as 2027-03-01T09:00Z' },
  after: { type: 'string', hint: 'TIME', help: 'append after this delay, such as 10m or 1h30m' },
};

export const REPLACE_OPTION: OptionSpecs = {
  replace: { type: 'boolean', help: 'replace the scheduled records that have the same --idempotency-key' },
};

export const DUE_DETAILS = `--at and --after schedule all of the input as one batch, and print
{"records":N,"firstId":N,"due":MS,"duplicate":false}. A time without a zone is UTC, and one in the
past means now. See: sidelog schedule list`;

const A_DELAY = 'a duration with its unit, such as 30s, 10m or 1h30m; for a time of day use --at';

/** Returns the due time, or undefined for an immediate append. Throws CliError. */
export function dueOption(values: OptionValues): DueTime | undefined {
  const option = Object.keys(DUE_OPTIONS).find((name) => values[name] !== undefined);
  if (values['replace'] === true && (option === undefined || values['idempotency-key'] === undefined)) {
    throw new CliError('--replace needs --idempotency-key, and --at or --after', Exit.usage);
  }
  if (option === undefined) return undefined;
  const other = ['after', 'expect', ...OF_STREAMS].find(
    (name) => name !== option && values[name] !== undefined,
  );
  if (other !== undefined) throw new CliError(`--${option} cannot be combined with --${other}`, Exit.usage);
  if (option === 'at') return { at: parsedOption(values, option, parseTime)! };
  return { afterMs: parsedOption(values, option, parseDelay)! };
}

/** Throws RangeError. */
function parseDelay(text: string): number {
  try {
    return parseDuration(text);
  } catch {
    throw new RangeError(A_DELAY);
  }
}

export async function produceLater(
  client: Client,
  plan: OncePlan,
  when: DueTime,
  idempotencyKey: Buffer | undefined,
  values: OptionValues,
): Promise<ExitCode> {
  const { log, fence } = plan;
  const advice = 'with --at or --after all of the input is one batch; split a long input';
  const batch = await batchOfInput(plan, client.server!.maxBatch, advice);
  const timeoutMs = Math.max(1, Math.min(plan.timeoutMs, TIMER_MS_MAX));
  const time = 'at' in when ? { at: new Date(when.at) } : when;
  const options = { ...time, idempotencyKey, replace: values['replace'] === true, fence, timeoutMs };
  const receipt = await client.schedules.addBatch(log, batch, options);
  const { firstId, count: records, due, duplicate, canceled, replaced } = receipt;
  const ids = records === 1 ? `id ${firstId}` : `ids ${firstId} to ${firstId + records - 1}`;
  const hasPassed = 'at' in when && when.at < due;
  const place = `due ${hasPassed ? 'immediately, since that time has passed' : formatDue(due)}: ${ids}`;
  let summary = `Scheduled ${counted(records, 'record')} for log "${log}", ${place}.`;
  if (replaced) summary += ' The earlier request with this key was canceled.';
  if (duplicate) summary = `Nothing was scheduled: log "${log}" has this request already, ${place}.`;
  if (canceled)
    summary = `Nothing was scheduled: this request was canceled (${ids}). Add --replace to schedule it again.`;
  const flags = { duplicate, ...(canceled && { canceled }), ...(replaced && { replaced }) };
  printResult(values, { records, firstId, due, ...flags }, summary);
  return Exit.ok;
}
