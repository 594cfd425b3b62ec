// `sidelog produce --idempotency-key`: the entire input is one append, which is safe to retry. A key
// identifies one request, so nothing is sent until the input ends.
import type { Client, RecordInput } from '../../client/client.ts';
import { checkIdempotencyKey } from '../../client/idempotency.ts';
import type { AppendOptions } from '../../client/types.ts';
import { formatSize } from '../../text/units.ts';
import { BatchBuilder } from '../../wire/batch.ts';
import { TIMEOUT_MS_MAX } from '../../wire/limits.ts';
import type { ExitCode, OptionValues } from '../command.ts';
import { CliError, Exit } from '../command.ts';
import { counted, printResult } from '../output/output.ts';

export interface OncePlan {
  readonly log: string;
  readonly expect: number | undefined;
  readonly fence: number | undefined;
  readonly timeoutMs: number;
  /** Undefined if the records come from stdin. */
  readonly value: string | undefined;
  readonly split: (input: NodeJS.ReadStream) => AsyncIterable<Buffer[]>;
  /** Returns null for an empty line. */
  readonly parse: (line: Buffer, number: number) => RecordInput | null;
}

const OPTION = 'idempotency-key';
export const OF_STREAMS = ['producer', 'resume', 'batch', 'compression'];

/** Returns the idempotency key, or undefined if none is given. Throws CliError. */
export function idempotencyKeyOption(values: OptionValues): Buffer | undefined {
  if (values[OPTION] === undefined) return undefined;
  const other = OF_STREAMS.find((name) => values[name] !== undefined);
  if (other !== undefined) throw new CliError(`--${OPTION} cannot be combined with --${other}`, Exit.usage);
  try {
    return checkIdempotencyKey(`--${OPTION}`, values[OPTION]);
  } catch (error) {
    throw new CliError((error as Error).message, Exit.usage, { cause: error });
  }
}

export const ONCE_ADVICE = `with --${OPTION} all of the input is one batch; for a long input see --resume`;

/** Appends all of the input as one batch, with the conditions from `optionsFor`, and prints the result. */
export async function produceOnce(
  client: Client,
  plan: OncePlan,
  values: OptionValues,
  advice: string,
  optionsFor: (batch: Buffer) => AppendOptions,
): Promise<ExitCode> {
  const startedMs = performance.now();
  const { log, fence, expect: expectedOffset } = plan;
  const batch = await batchOfInput(plan, client.server!.maxBatch, advice);
  const timeoutMs = Math.min(plan.timeoutMs, TIMEOUT_MS_MAX);
  const options = { ...optionsFor(batch), expectedOffset, fence, timeoutMs };
  const receipt = await client.produceBatch(log, batch, options);
  const { baseOffset: firstOffset, nextOffset } = receipt;
  const duplicate = options.idempotencyKey === undefined ? undefined : receipt.duplicate;
  const [records, lastOffset] = [nextOffset - firstOffset, nextOffset - 1];
  const seconds = Number(((performance.now() - startedMs) / 1000).toFixed(3));
  const place = records === 1 ? `offset ${firstOffset}` : `offsets ${firstOffset} to ${lastOffset}`;
  const summary = duplicate
    ? `Nothing was appended: log "${log}" has this request already, at ${place}.`
    : `Appended ${counted(records, 'record')} to log "${log}", at ${place}.`;
  printResult(values, { records, firstOffset, lastOffset, seconds, duplicate }, summary);
  return Exit.ok;
}

/**
 * Builds one batch from the entire input. `advice` is added to the error if the input does not fit. Rejects
 * with CliError.
 */
export async function batchOfInput(
  { value, split, parse }: OncePlan,
  sizeMax: number,
  advice: string,
): Promise<Buffer> {
  const builder = new BatchBuilder();
  let number = 1;
  try {
    for await (const lines of value === undefined ? split(process.stdin) : [[Buffer.from(value)]]) {
      for (const line of lines) {
        const record = parse(line, number);
        if (record !== null) builder.add(record);
        if (builder.size > sizeMax) throw new RangeError(`a batch has at most ${formatSize(sizeMax)}`);
        number++;
      }
    }
  } catch (error) {
    const { message, syscall } = error as NodeJS.ErrnoException;
    if (syscall === 'read')
      throw new CliError(`cannot read stdin: ${message}`, Exit.failed, { cause: error });
    if (!(error instanceof RangeError || error instanceof TypeError)) throw error;
    throw new CliError(`line ${number}: ${message}, and nothing was stored: ${advice}`);
  }
  if (builder.count === 0) throw new CliError('the input has no records, so nothing was stored');
  return builder.finish();
}
