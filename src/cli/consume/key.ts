// `sidelog consume --key`: prints the records of one key, by using the log's key index or a scan.
import { type Client, ErrorCode, type LogRecord, SidelogError } from '../../client/client.ts';
import { CliError, Exit, type ExitCode, type OptionValues } from '../command.ts';
import type { AskedPlan } from './consume.ts';
import { formatLines } from './lines.ts';
import { scanPages } from './scan.ts';
import { isStdoutGone, whenStdoutGone, writeStdout } from '../output/stdout.ts';

const PAGE_RECORDS = 1_000;

/** Throws CliError if the other options do not suit a read by key. */
export function checkKeyOptions(values: OptionValues, { from, follow }: AskedPlan): void {
  const other = ['since', 'until', 'position'].find((name) => values[name] !== undefined);
  if (other !== undefined) throw new CliError(`--key cannot be combined with --${other}`, Exit.usage);
  if (follow && values['scan'] === true) {
    throw new CliError('--scan cannot be combined with --follow, which needs a key index', Exit.usage);
  }
  if (follow && from === 'next') return;
  if (from === 'earliest' || (typeof from === 'object' && 'offset' in from)) return;
  throw new CliError(
    'with --key, --from must be an offset, earliest or table, or next with --follow',
    Exit.usage,
  );
}

/** Where a read continues. Without `from` the whole history is wanted, so a trimmed plain log causes an error. */
interface Cursor {
  from: number | 'earliest' | undefined;
  logUid?: string;
}

export async function consumeKey(client: Client, plan: AskedPlan, values: OptionValues): Promise<ExitCode> {
  const key = values['key'] as string;
  const cursor: Cursor = { from: startOf(plan, values) };
  if (plan.from === 'next') {
    await follow(client.followKey(plan.log, key, { from: 'next' }), plan, plan.count);
    return Exit.ok;
  }
  const pages =
    values['scan'] === true
      ? scanPages(client, plan.log, key, plan.from)
      : pagesOf(client, plan, key, cursor);
  const left = await printPages(pages, plan);
  if (plan.follow) await follow(client.followKey(plan.log, key, cursor), plan, left);
  return Exit.ok;
}

/** Searches every partition, because the producer chooses the partition of a key, and a topic can grow. */
export async function scanTopic(
  client: Client,
  partitions: readonly AskedPlan[],
  key: string,
  count: number,
): Promise<ExitCode> {
  let left = count;
  for (const plan of partitions) {
    if (left <= 0 || isStdoutGone()) break;
    left = await printPages(scanPages(client, plan.log, key, plan.from), { ...plan, count: left });
  }
  return Exit.ok;
}

/** Returns how many more records --count allows. */
async function printPages(pages: AsyncIterable<LogRecord[]>, plan: AskedPlan): Promise<number> {
  let newest: LogRecord[] = [];
  let left = plan.count;
  for await (const page of pages) {
    if (plan.last !== undefined) {
      newest = [...newest, ...page].slice(Math.max(0, newest.length + page.length - plan.last));
      continue;
    }
    await print(page.slice(0, left), plan);
    left -= page.length;
    if (left <= 0 || isStdoutGone()) break;
  }
  await print(newest.slice(0, plan.count), plan);
  return left - newest.length;
}

async function follow(
  follower: ReturnType<Client['followKey']>,
  plan: AskedPlan,
  count: number,
): Promise<void> {
  if (count <= 0 || isStdoutGone()) return follower.close();
  whenStdoutGone(() => follower.close());
  let left = count;
  for await (const record of follower) {
    await print([record], plan);
    if (--left === 0) break;
  }
}

function startOf({ from }: AskedPlan, values: OptionValues): Cursor['from'] {
  if (typeof from === 'object' && 'offset' in from) return from.offset;
  return values['from'] !== undefined ? 'earliest' : undefined;
}

/** Reads up to the end of the log, and advances the cursor. */
async function* pagesOf(
  client: Client,
  { log, last }: AskedPlan,
  key: string,
  cursor: Cursor,
): AsyncGenerator<LogRecord[]> {
  for (;;) {
    const options = { from: cursor.from, last: last === 1, maxRecords: PAGE_RECORDS, linearizable: true };
    const { records, nextOffset, committedEnd, logUid } = await client
      .fetchKey(log, key, options)
      .catch((error: unknown) => {
        throw cursor.from === undefined ? explainTrimmed({ log, last }, error) : error;
      });
    cursor.from = nextOffset;
    cursor.logUid = logUid;
    yield records;
    if (nextOffset >= committedEnd) return;
  }
}

function explainTrimmed({ log, last }: Pick<AskedPlan, 'log' | 'last'>, error: unknown): unknown {
  if (!(error instanceof SidelogError) || error.code !== ErrorCode.OFFSET_OUT_OF_RANGE) return error;
  const problem = `log "${log}" was trimmed at offset ${error.detail.range?.logStart}, so the key may have had older records`;
  const rest = `--from earliest${last === undefined ? '' : ', instead of --last,'} prints those that are left`;
  return new CliError(`${problem}; ${rest}`, Exit.failed, { cause: error });
}

async function print(records: readonly LogRecord[], { format }: AskedPlan): Promise<void> {
  if (records.length === 0) return;
  await writeStdout(formatLines(records, format));
}
