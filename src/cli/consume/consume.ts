// `sidelog consume`: each value and a newline, byte for byte, or a JSON object per record. It stops at the
// end that the log had at the start, unless it follows. --position continues where the last reader ended.
import type { Client, LogRecord, ReadFrom, Subscription } from '../../client/client.ts';
import { partitionsOf, watchPartitions } from '../../client/partitions.ts';
import { writeJsonRecord } from '../../http/logs/record-writer.ts';
import type { Writer } from '../../wire/bytes.ts';
import { describeHead } from '../../wire/partitions.ts';
import { CliError, Exit } from '../command.ts';
import type { Command, CommandInput, ExitCode, OptionValues } from '../command.ts';
import { explainLostRecords, warningOfCopies } from '../compaction/reading.ts';
import { findTableStart } from '../compaction/table-start.ts';
import {
  choiceOption, CONNECTION_OPTIONS, connectOptions, numberOption, parsedOption, withClient,
} from '../connection.ts';
import { consumeInto } from './exec.ts';
import { checkKeyOptions, consumeKey, scanTopic } from './key.ts';
import type { Interrupt } from '../interrupt.ts';
import { type Format, Output } from './lines.ts';
import { A_MOMENT, type Moment, parseMoment, resolveMoments } from './moment.ts';
import { checkName, parseWhere } from '../operands.ts';
import { refuseLossyPipe } from './pipe.ts';
import { ReaderPosition } from './reader-position.ts';
import { Readers } from './readers.ts';
import { isReversed, Shortfall } from './shortfall.ts';
import { findStart } from './start.ts';
import { isStdoutGone, outputTaken, writeWarning } from '../output/stdout.ts';
import { compileTemplate, forTerminal, ownHeaders, TEMPLATE_HELP } from './template.ts';
import { explainOffset, resolveUntil, timeAdvice, type Until } from './unix-times.ts';
import { Progress } from '../output/terminal.ts';

/** All subscriptions together read this many bytes ahead. */
const CREDIT_SIZE = 4 * 1024 * 1024;
const FORMATS = ['value', 'json'] as const;
const FORMAT_OPTIONS = ['format', 'template', 'json'];

export const consumeCommand: Command = {
  name: 'consume',
  operands: 'LOG',
  summary: 'print records to stdout',
  arity: [1, 1],
  options: {
    from: { type: 'string', hint: 'WHERE', help: 'an offset, earliest (default), table, next, time:ISO or position:NAME' },
    since: { type: 'string', hint: 'TIME', help: 'begin this long ago, such as 5m, or at a time (ISO or Unix milliseconds)' },
    last: { type: 'string', hint: 'N', implied: '1', help: 'begin with the last N records (default 1)' },
    key: { type: 'string', hint: 'KEY', help: 'only the records of this key; the log needs a key index' },
    scan: { type: 'boolean', help: 'with --key: read the whole log instead of using a key index' },
    position: { type: 'string', hint: 'NAME', help: 'continue from this named position, and store the progress' },
    exec: {
      type: 'string', hint: 'COMMAND',
      help: 'with --position: pipe the records to this shell command, and advance only if it exits with 0',
    },
    'accept-loss': { type: 'boolean', help: 'with --position: print a drop-read log into a pipe, whose reader may lose records' },
    until: {
      type: 'string', hint: 'WHERE',
      help: 'stop before this offset or time (ISO, Unix milliseconds, or how long ago), or at the present end: end or now',
    },
    count: { type: 'string', hint: 'N', help: 'stop after N records' },
    follow: { type: 'boolean', short: 'f', help: 'wait for new records until interrupted' },
    format: {
      type: 'string', hint: 'FORMAT', choices: FORMATS,
      help: 'value (default): the bytes and a newline; json: an object per record',
    },
    template: { type: 'string', hint: 'TEXT', help: "a line per record, as in '{offset} {key} {value}'" },
    json: { type: 'boolean', help: 'the same as --format json' },
    ...CONNECTION_OPTIONS,
  },
  details: `Without --follow the command prints the records that were acknowledged before it started, and then
exits. A record without a value is an empty line; --format json shows the difference. Exits 130 when
interrupted, and 0 when stdout is closed. On a terminal, control characters are escaped.

If LOG is a topic, all partitions are read, each in its own order. --last and --position apply to each
partition, and --follow reads an added partition from its start. --key needs --scan, which
searches one partition after another.

${TEMPLATE_HELP}

To load a compacted log into an empty state, begin at its table start with --from=table. That skips
old records, but prints the current value of every key.

A new --position starts at the earliest record. It is stored at once, every second and at the end, so
a crash may repeat a second of records. If two consumers use one name, one of them exits.

To export or copy records, use --json. The default format omits keys and headers, prints a
tombstone as an empty line, and prints a value that contains newlines as several lines. --exec
stops at such a record, unless you name a format.
  sidelog consume readings --json > readings.ndjson
  sidelog produce restored --input json < readings.ndjson

Whatever a pipe accepts counts as read, even if its reader fails. --position therefore refuses a
pipe if the log deletes what was read (drop-read), unless you give --accept-loss. --exec skips no
record: it runs COMMAND once per chunk of about 1 MiB, and repeats a failed chunk next time, so
COMMAND may get a record twice. A forward (sidelog serve --forward) copies without duplicates.
  sidelog consume readings --position shipper --json \\
    --exec 'sidelog produce readings --input json --to central:8400'`,
  run(input) {
    const asked = planOf(input);
    if (input.values['key'] !== undefined) {
      checkKeyOptions(input.values, asked);
      return withClient(input.values, (client) => consumeByKey(client, asked, input.values));
    }
    if (input.values['scan'] === true) throw new CliError('--scan needs --key', Exit.usage);
    return withClient(input.values, (client) => consumeAll(client, asked, input.values));
  },
};

export interface ConsumePlan {
  readonly log: string;
  readonly from: ReadFrom;
  /** Begin this many records before the end. */
  readonly last: number | undefined;
  readonly position: string | undefined;
  readonly exec: string | undefined;
  /** No format was given, so --exec stops at a record that is not exactly one line. */
  readonly needsPlainLines: boolean;
  /** The read ends before this offset, and before the first record of this time (Unix ms). */
  readonly untilOffset: number;
  readonly untilMs: number;
  readonly count: number;
  readonly follow: boolean;
  readonly format: Format;
}

/** Before the server was asked for its time and the end of the log. */
export interface AskedPlan extends Omit<ConsumePlan, 'untilOffset' | 'untilMs'> {
  readonly since: Moment | undefined;
  readonly until: Until;
}

function planOf({ values, operands }: CommandInput): AskedPlan {
  const starts = ['from', 'since', 'last', 'position'].filter((name) => values[name] !== undefined);
  if (starts.length > 1) throw new CliError(`${starts.map((name) => `--${name}`).join(' and ')} do not go together: each says where to begin`, Exit.usage);
  const position = values['position'] as string | undefined;
  if (position !== undefined) checkName('--position', position);
  const exec = values['exec'] as string | undefined;
  if (exec !== undefined && (position === undefined || exec.trim() === '')) {
    throw new CliError('--exec needs a command and --position NAME, which keeps how far it got', Exit.usage);
  }
  if (values['accept-loss'] === true && position === undefined) throw new CliError('--accept-loss needs --position', Exit.usage);
  const from = parsedOption(values, 'from', parseFrom);
  return {
    log: operands[0]!,
    from: from ?? 'earliest',
    last: numberOption(values, 'last'),
    position,
    exec,
    needsPlainLines: FORMAT_OPTIONS.every((name) => values[name] === undefined),
    since: parsedOption(values, 'since', parseMoment),
    until: parsedOption(values, 'until', parseUntil) ?? {},
    count: numberOption(values, 'count') ?? Number.POSITIVE_INFINITY,
    follow: values['follow'] === true,
    format: formatOf(values, exec === undefined && process.stdout.isTTY === true),
  };
}

function formatOf(values: OptionValues, isForPerson: boolean): ConsumePlan['format'] {
  const given = FORMAT_OPTIONS.filter((name) => values[name] !== undefined);
  if (given.length > 1) {
    const flags = given.map((name) => `--${name}`).join(' and ');
    throw new CliError(`${flags} do not go together: each says how records are printed`, Exit.usage);
  }
  // In a table, and as a key's last record, a copy is simply the current value.
  const wantsCurrentValues = isFromTable(values) || (values['key'] !== undefined && values['last'] !== undefined);
  const unmarked = wantsCurrentValues ? (format: ConsumePlan['format']) => format : warningOfCopies;
  // Other programs take a template as --format.
  const isTemplate = /[{%]/.test(String(values['format']));
  const template = isTemplate ? values['format'] : values['template'];
  if (typeof template === 'string') {
    const line = compileTemplate(template);
    const format = isForPerson ? forTerminal(line) : line;
    return /\{copy[:}]/.test(template) ? format : unmarked(format);
  }
  if (values['json'] === true || choiceOption(values, 'format', FORMATS, 'value') === 'json') {
    return isForPerson ? forTerminal(writeOwnJson) : writeOwnJson;
  }
  return unmarked(isForPerson ? forTerminal(writeValue) : writeValue);
}

function writeValue(w: Writer, { value }: LogRecord): void {
  if (value !== null) w.raw(value);
}

/** Omits the server's header, which `produce --input json` would store as a header of the user. */
function writeOwnJson(w: Writer, record: LogRecord): void {
  const headers = ownHeaders(record);
  writeJsonRecord(w, headers === record.headers ? record : { ...record, headers });
}

/** `withTableStart` resolves `table` once there is a connection. */
function parseFrom(text: string): ReadFrom {
  return text === 'table' ? 'earliest' : parseWhere(text, 'N, earliest, table, next, time:ISO or position:NAME');
}

function isFromTable(values: OptionValues): boolean {
  return values['from'] === 'table';
}

async function withTableStart(client: Client, asked: AskedPlan, values: OptionValues): Promise<AskedPlan> {
  if (!isFromTable(values)) return asked;
  const offset = await findTableStart(client, asked.log);
  // The key index returns a key's copy only to a read from the earliest record.
  const usesIndex = values['key'] !== undefined && values['scan'] !== true;
  return usesIndex ? asked : { ...asked, from: { offset } };
}

function parseUntil(text: string): Until {
  if (text === 'end' || text === 'now') return { offset: 'end' };
  if (/^\d{1,15}$/.test(text)) return { offset: Number(text) };
  return { time: parseMoment(text, `an offset, end, now, ${A_MOMENT}`) };
}

async function withBounds(client: Client, asked: AskedPlan, times: (number | undefined)[]): Promise<ConsumePlan> {
  const { since, until, ...plan } = asked;
  const [sinceMs, untilMs = Infinity] = times;
  const from = sinceMs === undefined ? plan.from : { time: sinceMs };
  if (until.offset === 'end') {
    const { committedEnd } = await client.fetch(plan.log, { from: 'next', linearizable: true });
    return { ...plan, from, untilOffset: committedEnd, untilMs };
  }
  const bounded = { ...plan, from, untilOffset: until.offset ?? Infinity, untilMs };
  if (isReversed(bounded)) {
    const start = since === undefined ? '--from' : '--since';
    writeWarning(`--until lies before ${start}, so no record matches; swap them`);
  }
  return bounded;
}

/** Throws CliError (usage) if `offset` is a number. */
function refuseOffsetInTopic(option: 'from' | 'until', offset: unknown, topic: string, partitions: number): void {
  if (typeof offset !== 'number') return;
  const problem = `an offset belongs to one partition, and ${describeHead(topic, partitions)}`;
  throw new CliError(problem + timeAdvice(option, offset), Exit.usage);
}

function offsetOf(from: ReadFrom): number | undefined {
  return typeof from === 'object' && 'offset' in from ? from.offset : undefined;
}

function forPartition(asked: AskedPlan, log: string, partition: number): AskedPlan {
  return { ...asked, log, format: (w, record) => asked.format(w, Object.assign(record, { partition })) };
}

/** Reads the records of --key from a log, or with --scan from all partitions of a topic. */
async function consumeByKey(client: Client, asked: AskedPlan, values: OptionValues): Promise<ExitCode> {
  const logs = await partitionsOf(client.logs, asked.log);
  if (logs[0] === asked.log) return consumeKey(client, await withTableStart(client, asked, values), values);
  if (values['scan'] !== true) {
    throw new CliError(`a key index belongs to one partition, and ${describeHead(asked.log, logs.length)}; --scan searches all of them`);
  }
  refuseOffsetInTopic('from', offsetOf(asked.from), asked.log, logs.length);
  const plans = logs.map((log, partition) => withTableStart(client, forPartition(asked, log, partition), values));
  return scanTopic(client, await Promise.all(plans), values['key'] as string, asked.count);
}

/** Reads a log, or all partitions of a topic. */
async function consumeAll(client: Client, given: AskedPlan, values: OptionValues): Promise<ExitCode> {
  const logs = await partitionsOf(client.logs, given.log);
  const isTopic = logs[0] !== given.log;
  const until = await resolveUntil(client, isTopic ? null : given.log, given.until);
  const asked = { ...given, until };
  if (isTopic) {
    refuseOffsetInTopic('from', offsetOf(asked.from), asked.log, logs.length);
    refuseOffsetInTopic('until', until.offset, asked.log, logs.length);
  }
  const times = await resolveMoments(connectOptions(values), [asked.since, until.time]);
  const storesUnchecked = asked.position !== undefined && asked.exec === undefined;
  if (storesUnchecked && values['accept-loss'] !== true) await refuseLossyPipe(client, logs);
  const readers = new Readers(asked.count, logs.length);
  const shortfall = new Shortfall(isTopic ? asked.log : null);
  const readLog = async (log: string, partition: number): Promise<void> => {
    const ofLog = isTopic ? forPartition(asked, log, partition) : asked;
    const plan = await withBounds(client, await withTableStart(client, ofLog, values), times);
    await consume(client, partition < logs.length ? plan : { ...plan, from: 'earliest', last: undefined }, readers, shortfall);
  };
  const stopWatching = watchPartitions(client.logs, asked.log, logs, (log, i) => readers.add(readLog(log, i)));
  if (!asked.follow || until.offset === 'end') stopWatching();
  readers.onStop.add(stopWatching);
  const code = await readers.finish();
  // Scripts get no more than records.
  if (process.stderr.isTTY === true && !readers.interrupt.raised && !isStdoutGone()) {
    for (const note of shortfall.notes()) process.stderr.write(`sidelog: ${note}\n`);
  }
  return code;
}

async function consume(client: Client, plan: ConsumePlan, readers: Readers, shortfall: Shortfall): Promise<void> {
  const position = plan.position === undefined ? null : await ReaderPosition.open(client, plan.log, plan.position);
  try {
    await position?.storeStart();
    if (plan.exec !== undefined) await consumeInto(plan.exec, client, plan, position!, readers);
    else await read(client, plan, position, readers, shortfall);
  } catch (error) {
    const lost = await explainLostRecords(client, { ...plan, from: position?.start ?? plan.from }, error);
    throw lost ?? position?.explain(error) ?? explainOffset(offsetOf(plan.from), error);
  }
}

async function read(
  client: Client, plan: ConsumePlan, position: ReaderPosition | null, readers: Readers, shortfall: Shortfall,
): Promise<void> {
  const first = await findStart(client, plan.log, plan.last === undefined ? position?.start ?? plan.from : 'next');
  const start = plan.last === undefined ? first.startOffset : Math.max(first.logStart, first.committedEnd - plan.last);
  const end = Math.min(plan.untilOffset, plan.follow ? Number.POSITIVE_INFINITY : first.committedEnd);
  const output = new Output(plan.format, (nextOffset, lastTerm) => position?.passed(nextOffset, lastTerm));
  shortfall.add({ plan, log: first, start, output });
  if (readers.isStopped) return;
  if (start < end) {
    const creditBytes = readers.shareOf(CREDIT_SIZE);
    const subscription = client.subscribe(plan.log, { from: { offset: start }, logUid: first.logUid, creditBytes });
    readers.onStop.add(() => subscription.close());
    position?.keep(first.logUid, readers.stop);
    try {
      await print(subscription, plan, end, readers, output);
    } finally {
      void output.flush();
      if (position !== null) await finish(position, readers.interrupt);
    }
  }
}

/** Stores how far stdout took the records, also those before an error. */
async function finish(position: ReaderPosition, interrupt: Interrupt): Promise<void> {
  await interrupt.finish(outputTaken());
  const isStored = await interrupt.finish(position.end());
  if (!isStored) process.stderr.write(`sidelog: ${position.unstored()}\n`);
}

/** Prints until `end`, the wished count, an interrupt, or the reader of stdout leaves. */
async function print(subscription: Subscription, plan: ConsumePlan, end: number, readers: Readers, output: Output): Promise<void> {
  const progress = new Progress(process.stdout.isTTY !== true && readers.width === 1);
  try {
    for await (const first of subscription.chunks()) {
      for (let records: LogRecord[] | null = first; records !== null; records = subscription.takeReadyChunk()) {
        for (const record of records) {
          if (readers.isStopped || record.offset >= end || record.appendTime >= plan.untilMs) return;
          const slow = output.add(record);
          readers.count(1);
          if (slow !== null) await slow;
          if (record.offset + 1 >= end) return;
        }
      }
      const slow = subscription.bufferedRecords === 0 ? output.flush() : null;
      if (slow !== null) await slow;
      progress.update('records', output.records, output.bytes, null);
    }
  } finally {
    progress.end();
  }
}
