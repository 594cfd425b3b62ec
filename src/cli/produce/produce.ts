// `sidelog produce`: one record per line of stdin, byte for byte. It prints one JSON line at the end and exits
// 0 only if every record was acked. At the first record that is not, it stops and sends nothing after it.
import { isUtf8 } from 'node:buffer';
import { fstatSync } from 'node:fs';
import { ErrorCode, SidelogError } from '../../client/client.ts';
import type { Client, CompressionName, Producer, Receipt, RecordInput } from '../../client/client.ts';
import { excerpt } from '../../text/lines.ts';
import { tryOr } from '../../wire/errors.ts';
import { BATCH_RECORDS_MAX } from '../../wire/limits.ts';
import { durationOption } from '../amounts.ts';
import { CliError, Exit } from '../command.ts';
import type { Command, CommandInput, ExitCode, OptionValues } from '../command.ts';
import {
  abandon, choiceOption, CONNECTION_OPTIONS, connectOptions, explain, numberOption, withClient,
} from '../connection.ts';
import { formattingIn, NOT_UTF8, splitLines, textLines } from './input-lines.ts';
import { Interrupt } from '../interrupt.ts';
import { checkName } from '../operands.ts';
import { counted, JSON_OPTION, printResult, wantsJson } from '../output/output.ts';
import { CONDITION_OPTIONS, conditionsOption, produceIfUnchanged } from './conditional.ts';
import { KEY_FIELD_DETAILS, KEY_FIELD_OPTION, keyFieldOption } from './key-field/keyed-input.ts';
import { DUE_DETAILS, DUE_OPTIONS, dueOption, produceLater, REPLACE_OPTION } from './later.ts';
import { idempotencyKeyOption, ONCE_ADVICE, type OncePlan, produceOnce } from './once.ts';
import { StreamProducer } from './stream-producer.ts';
import { parseJsonRecord } from '../record-json.ts';
import { ResumedInput, resumingProducer, tellUnfinished } from './resumed-input.ts';
import { checkStdout, outputTaken, writeWarning } from '../output/stdout.ts';
import { Progress } from '../output/terminal.ts';
import { isServerSilent, NO_ANSWER, whyUndelivered } from './undelivered.ts';

/** Large batches make long inputs fast, because each waits for the one before it. */
const BATCH_RECORDS_DEFAULT = 10_000;
const BATCH_BYTES = 1024 * 1024;
/** Enough for a restart of the server. */
const TIMEOUT_MS_DEFAULT = 30_000;
/** Between these, --timeout also bounds the wait for a connection. */
const CONNECT_MS_MIN = 2_000;
const CONNECT_MS_MAX = 10_000;
const INPUT_FORMATS = ['lines', 'text', 'json'] as const;
const COMPRESSIONS = ['none', 'gzip', 'zstd'] as const;
const INPUT_HELP = [
  'lines (default): each line is a value, byte for byte',
  'text: the same without CR and byte order marks',
  'json: {"value","key","headers"}',
].join('; ');

export const produceCommand: Command = {
  name: 'produce',
  operands: 'LOG [VALUE]',
  summary: 'append a value, or a record per line of stdin',
  arity: [1, 2],
  options: {
    key: { type: 'string', hint: 'KEY', help: 'the key of each record' },
    ...KEY_FIELD_OPTION,
    tombstone: { type: 'boolean', help: 'append one record without a value, which deletes --key from a compacted log' },
    header: {
      type: 'string', multiple: true, hint: 'NAME=VALUE',
      help: 'a header of each record (repeatable)',
    },
    batch: { type: 'string', hint: 'N', help: `maximum records per batch (default ${BATCH_RECORDS_DEFAULT})` },
    producer: { type: 'string', hint: 'NAME', help: 'idempotent producer: retries and reconnects never duplicate a record' },
    resume: { type: 'string', hint: 'NAME', help: 'skip the lines of the input that are already stored' },
    'idempotency-key': { type: 'string', hint: 'KEY', help: 'a repeat with this key stores nothing' },
    ...DUE_OPTIONS,
    ...REPLACE_OPTION,
    expect: { type: 'string', hint: 'OFFSET', help: 'append only if the next offset is this one' },
    ...CONDITION_OPTIONS,
    fence: { type: 'string', hint: 'N', help: "the log's fence token" },
    input: { type: 'string', hint: 'FORMAT', choices: INPUT_FORMATS, help: INPUT_HELP },
    timeout: { type: 'string', hint: 'TIME', help: 'how long to retry a record before failing (default 30s)' },
    compression: {
      type: 'string', hint: 'NAME', choices: COMPRESSIONS,
      help: 'none (default), gzip or zstd',
    },
    ...JSON_OPTION,
    ...CONNECTION_OPTIONS,
  },
  details: `VALUE is one record, even with newlines in it, and stdin is not read. A lone - reads stdin; to
store a dash, or a value that begins with one, put -- before it. With --input json, a key
in the input wins over --key, and headers in the input follow those of --header.

JSON input: value, key and header values are strings, or {"base64":"…"} for bytes. Objects,
arrays, numbers and booleans are stored as their JSON text. A null value is a tombstone.
A header cannot be null.

${KEY_FIELD_DETAILS}

When piped, the command prints {"records":N,"firstOffset":N,"lastOffset":N,"seconds":S}.
The acknowledged records are always a prefix of the input, and the exit code is 0 only if they
are all of it. Without --producer a lost connection ends the command, and a few more records
may have been stored; with it they are retried without duplicates. With several addresses, a
command that runs for over a second also retries. Ctrl-C stops reading, waits briefly for
what was sent, and exits 130.

--resume NAME stores each line once, however often you restart the command. Always give the
input from its first line; the server knows how many lines it has under NAME. A last line
without a newline is skipped until it is complete. Each line is a batch of its own.

--idempotency-key KEY makes all of the input one append. A repeat within the log's window (10m
unless set) stores nothing and prints "duplicate":true. Other input with that key is refused.

${DUE_DETAILS}`,
  run(input) {
    const plan = planOf(input);
    const connectTimeoutMs = Math.min(CONNECT_MS_MAX, Math.max(CONNECT_MS_MIN, plan.timeoutMs));
    const conditions = conditionsOption(input.values);
    const key = idempotencyKeyOption(input.values);
    const due = dueOption(input.values);
    const send = (client: Client): Promise<ExitCode> => {
      if (conditions !== undefined) return produceIfUnchanged(client, plan, conditions, input.values);
      if (due !== undefined) return produceLater(client, plan, due, key, input.values);
      if (key === undefined) return produce(client, plan, input.values);
      return produceOnce(client, plan, input.values, ONCE_ADVICE, () => ({ idempotencyKey: key }));
    };
    return withClient(input.values, send, { connectTimeoutMs });
  },
};

/** What was asked for, checked. */
interface ProducePlan extends OncePlan {
  readonly batchRecords: number;
  readonly producer: string | undefined;
  /** Name of an input that may have been stored in part. */
  readonly resume: string | undefined;
  readonly compression: CompressionName;
  readonly split: typeof textLines;
}

function planOf({ values, operands, literals }: CommandInput): ProducePlan {
  const operand = operands[1] === '-' && literals?.at(-1) !== '-' ? undefined : operands[1];
  const keyed = keyFieldOption(values, operand);
  const format = choiceOption(values, 'input', INPUT_FORMATS, 'lines');
  const isTombstone = tombstoneOption(values, operands[1]);
  // The empty VALUE makes a tombstone one record, for which stdin is not read.
  const value = isTombstone ? '' : operand;
  const chosen = values['input'] === 'text' ? warningOfEncoding() : asValue;
  const plain = isTombstone ? asTombstone : values['input'] === undefined && value === undefined ? warningOfFormatting() : chosen;
  const plan: ProducePlan = {
    log: operands[0]!,
    batchRecords: numberOption(values, 'batch', 1, BATCH_RECORDS_MAX) ?? BATCH_RECORDS_DEFAULT,
    producer: values['producer'] as string | undefined,
    resume: values['resume'] as string | undefined,
    expect: numberOption(values, 'expect'),
    fence: numberOption(values, 'fence'),
    compression: choiceOption(values, 'compression', COMPRESSIONS, 'none'),
    timeoutMs: durationOption(values, 'timeout') ?? TIMEOUT_MS_DEFAULT,
    value,
    split: keyed?.split.bind(keyed) ?? (format === 'lines' ? splitLines : textLines),
    parse: withKeyAndHeaders(values, keyed?.parse.bind(keyed) ?? (format === 'json' ? parseJsonRecord : plain)),
  };
  if (plan.producer !== undefined) checkName('--producer', plan.producer);
  if (plan.resume !== undefined) {
    checkName('--resume', plan.resume);
    if (value !== undefined) throw new CliError('--resume reads stdin; leave out VALUE', Exit.usage);
    const other = ['producer', 'expect', 'batch'].find((name) => values[name] !== undefined);
    if (other !== undefined) throw new CliError(`--resume and --${other} do not go together`, Exit.usage);
  }
  if (plan.expect !== undefined && plan.producer !== undefined) throw new CliError('--expect and --producer do not go together', Exit.usage);
  return plan;
}

/** Throws CliError (usage). */
function tombstoneOption(values: OptionValues, value: string | undefined): boolean {
  if (values['tombstone'] !== true) return false;
  if (values['key'] === undefined) throw new CliError('--tombstone needs the key to delete: add --key KEY', Exit.usage);
  // An unset shell variable is the usual cause, and the key that was meant would keep its value.
  if (values['key'] === '') {
    throw new CliError('--tombstone needs a --key that is not empty; --input json can delete the empty key', Exit.usage);
  }
  const other = value === undefined ? ['--input', '--resume'].find((flag) => values[flag.slice(2)] !== undefined) : 'VALUE';
  if (other === undefined) return true;
  const advice = 'for several keys, use --input json with lines such as {"key":"a","value":null}';
  throw new CliError(`--tombstone cannot be combined with ${other}; ${advice}`, Exit.usage);
}

function asTombstone(): RecordInput {
  return { value: null };
}

function withKeyAndHeaders(values: OptionValues, parse: ProducePlan['parse']): ProducePlan['parse'] {
  const key = values['key'] as string | undefined;
  const headers = ((values['header'] ?? []) as string[]).map(parseHeader);
  if (key === undefined && headers.length === 0) return parse;
  return (line, number) => {
    const record = parse(line, number);
    if (record === null) return null;
    return { ...record, key: record.key ?? key, headers: [...headers, ...(record.headers ?? [])] };
  };
}

/** `NAME=VALUE`, or `NAME: VALUE` as curl takes it. The name ends at whichever comes first. */
function parseHeader(text: string): [string, string] {
  const [, name, value] = /^([^=:]+)(?:=|: ?)(.*)$/s.exec(text) ?? [];
  if (name !== undefined) return [name, value!];
  throw new CliError(`--header: "${excerpt(text)}" is not accepted; expected NAME=VALUE`, Exit.usage);
}

function asValue(line: Buffer): RecordInput {
  return { value: line };
}

/** Lines are stored byte for byte. Whoever did not ask for that hears, once, when it probably matters. */
function warningOfFormatting(): ProducePlan['parse'] {
  let hasWarned = false;
  return (line, number) => {
    const found = hasWarned ? null : formattingIn(line, number);
    if (found !== null) {
      hasWarned = true;
      const remedy = found === NOT_UTF8 ? 'convert text to UTF-8 first' : '--input text removes such formatting';
      const advice = `${remedy}, --input lines keeps it without this warning`;
      writeWarning(`line ${number} ${found}, and is stored so; ${advice}`);
    }
    return { value: line };
  };
}

/** One invalid line must not stop a stream of text, and its bytes are stored unchanged. */
function warningOfEncoding(): ProducePlan['parse'] {
  let hasWarned = false;
  return (line, number) => {
    if (!hasWarned && !isUtf8(line)) {
      hasWarned = true;
      writeWarning(`line ${number} ${NOT_UTF8}, and is stored unchanged`);
    }
    return { value: line };
  };
}

/** The acked records, which are always the first ones of the input. */
interface Tally {
  records: number;
  firstOffset: number | null;
  lastOffset: number | null;
}

async function produce(client: Client, plan: ProducePlan, values: OptionValues): Promise<ExitCode> {
  const startedMs = performance.now();
  const tally: Tally = { records: 0, firstOffset: null, lastOffset: null };
  const interrupt = new Interrupt();
  const stop = new Stop();
  let failure: Error | null = null;
  const fail = (error: Error): void => {
    failure ??= error;
    stop.now();
  };
  interrupt.whenRaised(() => stop.now());
  const hasSeveralAddresses = connectOptions(values).address.length > 1;
  const producer = new StreamProducer(client, plan.log, {
    ...(plan.resume === undefined ? { name: plan.producer, batchRecords: plan.batchRecords } : resumingProducer(plan.resume)),
    inOrder: true,
    expectedOffset: plan.expect,
    fence: plan.fence,
    batchBytes: BATCH_BYTES,
    compression: plan.compression,
    deliveryTimeoutMs: plan.timeoutMs,
    onAck: (receipt, count) => note(tally, receipt, count),
    onError: fail,
  }, hasSeveralAddresses);
  // An idempotent producer fails here if the log does not exist.
  producer.current.ready().catch(fail);
  const fault = await Promise.race([appendAll(plan, producer, stop, tally), stop.happened]).catch(fail);
  // The records before a wrong line are sent, so that `records` tells where to continue.
  const isDone = await interrupt.finish(producer.current.close().catch(fail));
  const seconds = Number(((performance.now() - startedMs) / 1000).toFixed(3));
  // Formatting a number loads ICU's data, which takes as long as importing ten thousand records.
  printResult(values, { ...tally, seconds }, wantsJson(values) ? '' : summaryOf(plan.log, tally));
  const stored = tally.records === 0 ? '' : `; records stored before that: ${tally.records}`;
  if (failure !== null) {
    const isSilent = await isServerSilent(client, failure);
    if (isSilent) abandon(client);
    const why = isSilent ? NO_ANSWER : await whyUndelivered(connectOptions(values), plan.log, failure);
    throw withMore(explain(failure), why + stored);
  }
  if (fault instanceof CliError) throw fault;
  if (!isDone) process.stderr.write(`sidelog: interrupted before everything was acked: the rest may be stored all the same${stored}\n`);
  const code = interrupt.done();
  await outputTaken();
  checkStdout(stored);
  return code;
}

function summaryOf(log: string, { records, firstOffset, lastOffset }: Tally): string {
  if (records === 0) return `No records were acknowledged for log "${log}".`;
  const appended = `Appended ${counted(records, 'record')} to log "${log}"`;
  if (firstOffset === null) return `${appended}.`;
  if (firstOffset === lastOffset) return `${appended}, at offset ${firstOffset}.`;
  return `${appended}, at offsets ${firstOffset} to ${lastOffset}.`;
}

/** Ends the reading of stdin, even while it waits for input. */
class Stop {
  isSet = false;
  readonly happened: Promise<null>;
  #tell: (nothing: null) => void = () => undefined;

  constructor() {
    this.happened = new Promise((resolve) => (this.#tell = resolve));
  }

  now(): void {
    this.isSet = true;
    process.stdin.destroy();
    this.#tell(null);
  }
}

/** Appends a record for each line; returns what is wrong with the input, or null. Throws the producer's error. */
async function appendAll(
  { value, split, parse, resume }: ProducePlan,
  producer: StreamProducer,
  stop: Stop,
  tally: Tally,
): Promise<CliError | null> {
  if (value === undefined && fstatSync(0).isDirectory()) {
    return new CliError('cannot read stdin: it is a directory');
  }
  const inputSize = value === undefined ? stdinSize() : null;
  const resumed = resume === undefined ? null : new ResumedInput(resume, (await producer.current.ready())!.nextSeq);
  const progress = new Progress();
  let number = 0;
  let bytes = 0;
  let sent = 0;
  try {
    const unfinished = resumed === null ? undefined : tellUnfinished;
    const input = value === undefined ? split(process.stdin, unfinished) : [[Buffer.from(value)]];
    for await (const lines of input) {
      await producer.switchIfDue();
      if (stop.isSet) return null;
      for (const line of lines) {
        bytes += line.length + 1;
        number++;
        const record = parse(line, number);
        const isNew = record !== null && resumed?.skips() !== true;
        if (isNew) sent++;
        if (isNew && !append(producer.current, record, number)) await producer.current.drained();
        if (stop.isSet) return null;
      }
      // The bar shows what is stored, not what is read.
      const done = number - (sent - tally.records);
      const doneBytes = Math.round((bytes * done) / number);
      progress.update('records', done, doneBytes, inputSize === null ? null : doneBytes / inputSize);
    }
  } catch (error) {
    if (error instanceof CliError || stop.isSet) return error instanceof CliError ? error : null;
    if (error instanceof RangeError) return new CliError(`line ${number + 1}: ${error.message}`, Exit.failed, { cause: error });
    if ((error as NodeJS.ErrnoException).syscall === 'read') return new CliError(`cannot read stdin: ${(error as Error).message}`, Exit.failed, { cause: error });
    throw error;
  } finally {
    resumed?.close();
    progress.end();
  }
  return resumed?.end() ?? null;
}

/** False: wait for `drained`. The error of a record that cannot be sent names its line. */
function append(producer: Producer, record: RecordInput, number: number): boolean {
  try {
    return producer.append(record);
  } catch (error) {
    const isOfRecord = error instanceof RangeError || error instanceof TypeError || (error instanceof SidelogError && error.code === ErrorCode.BATCH_TOO_LARGE);
    if (isOfRecord) throw new CliError(`line ${number}: ${error.message}`, Exit.failed, { cause: error });
    throw error;
  }
}

function note(tally: Tally, { baseOffset, nextOffset }: Receipt, count: number): void {
  tally.records += count;
  // The server forgets the offsets of old batches, so an old duplicate has none.
  if (baseOffset < 0) return;
  tally.firstOffset ??= baseOffset;
  tally.lastOffset = Math.max(tally.lastOffset ?? 0, nextOffset - 1);
}

function withMore(error: unknown, more: string): unknown {
  return error instanceof CliError ? new CliError(`${error.message}${more}`, error.exitCode, { cause: error.cause }) : error;
}

/** Size of stdin when it is a file, for the progress bar. */
function stdinSize(): number | null {
  const stats = tryOr(() => fstatSync(0), null);
  return stats?.isFile() && stats.size > 0 ? stats.size : null;
}
