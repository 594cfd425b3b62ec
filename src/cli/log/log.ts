// `sidelog log …`: create, list, describe, alter, delete, undelete and trim named logs, and make buffers of them. Answers are JSON
// lines for scripts, and sentences or tables on a terminal. `alter` and `buffer` ask before they delete anything.
import type { CompactionStatus, LogAlteration, LogDescription } from '../../client/client.ts';
import { Client, ErrorCode, SidelogError } from '../../client/client.ts';
import type { FullDescription } from '../../http/logs/log-settings.ts';
import type { BufferPage } from '../../http/streams/stream-buffer.ts';
import { exactDuration, formatSize } from '../../text/units.ts';
import { CliError, Exit } from '../command.ts';
import type { Command, CommandInput, ExitCode, OptionValues } from '../command.ts';
import { compactionRows, compactionStatus, isCompacted } from '../compaction/describe.ts';
import { type ListedLog, markCompacted } from '../compaction/listing.ts';
import { CONNECTION_OPTIONS, connectOptions, withClient } from '../connection.ts';
import { backlogOf } from './log-backlog.ts';
import { MIRROR_COMMANDS } from './log-mirror.ts';
import { ALTER_OPTIONS, alteration, BUFFER_OPTIONS, bufferChanges, CREATE_OPTIONS, createSettings } from './log-options.ts';
import { makeStream, streamSettings, withStreamFacts } from './log-stream.ts';
import { describeRetention, firstOf } from './retention-effect.ts';
import { checkName, offsetWithin, placeOperand } from '../operands.ts';
import { counted, JSON_OPTION, printResult, wantsJson } from '../output/output.ts';
import { fetchPage } from '../page.ts';
import { printJson, writeStdout, writeWarning } from '../output/stdout.ts';
import { formatTable } from '../output/terminal.ts';
import { consumerTable, findConsumerGroups } from '../topics/consumers.ts';
import {
  foldTopics, partitionsCell, partitionTable, recordLogsOf, type TopicSummary, withPartitions,
} from '../topics/listing.ts';
import { changeTopic, createTopic, findTopicLogs, growTopic, partitionChanges } from '../topics/requests.ts';

const YES_OPTION = { type: 'boolean', help: 'delete without confirmation' } as const;

/** A command that runs with a connected client. */
export interface LogCommand extends Omit<Command, 'run'> {
  /** Checks what was given before there is a connection; returns what to do with it. */
  prepare(input: CommandInput): (client: Client) => Promise<void>;
}

const COMMANDS: readonly LogCommand[] = [
  {
    name: 'log create', operands: 'LOG', arity: [1, 1],
    summary: 'create a log', options: CREATE_OPTIONS,
    prepare({ values, operands }) {
      const [log] = operands as [string];
      const settings = createSettings(values);
      const stream = streamSettings(values);
      const { partitions = 1 } = partitionChanges(values);
      if (partitions > 1 && stream !== null) {
        throw new CliError('--partitions cannot be combined with --content-type: a stream is one log', Exit.usage);
      }
      return async (client) => {
        if (partitions > 1) {
          const logUid = await createTopic(values, log, { ...settings, partitions });
          printResult(values, { log, logUid, partitions }, `Created topic "${log}" with ${partitions} partitions.`);
          return tellMissingNodes(client, log, settings);
        }
        const { logUid } = await client.logs.create(log, settings);
        if (stream !== null) await makeStream(values, log, stream);
        printResult(values, { log, logUid }, `Created log "${log}".`);
        await tellMissingNodes(client, log, settings);
      };
    },
  },
  {
    name: 'log list', operands: '[PREFIX]', arity: [0, 1],
    summary: 'list the logs',
    options: {
      deleted: { type: 'boolean', help: 'list the logs in the trash' },
    },
    prepare: ({ values, operands }) => async (client) => {
      const trash = values['deleted'] === true;
      const listed = await client.logs.list({ prefix: operands[0] ?? '', trash });
      const logs = trash ? listed : await markCompacted(client, await foldTopics(values, operands[0] ?? '', listed));
      if (wantsJson(values)) logs.forEach(printJson);
      else if (logs.length > 0) void writeStdout(tableOf(logs, trash ? 'DELETED' : 'CREATED'));
      else {
        const which = operands[0] === undefined ? '' : ` whose names begin with "${operands[0]}"`;
        printResult(values, null, `There are no ${trash ? 'deleted ' : ''}logs${which}.`);
      }
    },
  },
  {
    name: 'log describe', operands: 'LOG', arity: [1, 1],
    summary: 'show a log and its settings',
    options: {},
    prepare: ({ values, operands }) => async (client) => {
      const described = await withStreamFacts(values, await client.logs.describe(operands[0]!, { linearizable: false }));
      const own = await withIndexProgress(client, described);
      const { partitionLogs, ...description } = await withPartitions(client, own);
      const hasStatus = 'compact' in description && description.compact === true && partitionLogs === undefined;
      const compaction = hasStatus ? await compactionStatus(client, description.log) : null;
      const groups = await findConsumerGroups(values, description.log, partitionLogs !== undefined);
      const extras = {
        partitionLogs, ...(compaction && { compaction }), ...(groups.length > 0 && { consumerGroups: groups }),
      };
      if (wantsJson(values)) return printJson({ ...description, ...extras });
      void writeStdout(fieldTable(description, compaction));
      if (partitionLogs?.length) void writeStdout(`\n${partitionTable(partitionLogs)}`);
      if (groups.length > 0) void writeStdout(`\n${consumerTable(groups)}`);
    },
  },
  {
    name: 'log alter', operands: 'LOG', arity: [1, 1],
    summary: 'change the retention, replication or other settings of a log',
    options: { ...ALTER_OPTIONS, yes: YES_OPTION },
    details:
      'Asks for confirmation before it deletes records or replicas, partitions a plain log, or sets a retention time ' +
      'that unread records will soon exceed; scripts pass --yes.',
    prepare: prepareAlter,
  },
  {
    name: 'log buffer', operands: 'LOG', arity: [1, 1],
    summary: 'show or set the disk budget of a log, and whether read records are deleted',
    options: { ...BUFFER_OPTIONS, yes: YES_OPTION },
    prepare: prepareBuffer,
  },
  {
    name: 'log delete', operands: 'LOG', arity: [1, 1],
    summary: 'move a log to the trash', options: { yes: YES_OPTION },
    details:
      'Prints the log_uid for `sidelog log undelete`, which works until --trash-after has passed. If a ' +
      'forward or a group has a backlog, it asks first at a terminal, and warns on stderr in a script.',
    prepare: ({ values, operands }) => async (client) => {
      const [log] = operands as [string];
      // A list is answered also when no node of the log is left.
      const listed = (await client.logs.list({ prefix: log })).find((one) => one.log === log);
      const { logUid } = listed ?? (await client.logs.describe(log, { linearizable: false }));
      const backlog = await backlogOf(values, await recordLogsOf(client, values, log));
      const isAtTerminal = process.stdin.isTTY && process.stdout.isTTY && process.stderr.isTTY;
      if (backlog !== '' && isAtTerminal) await confirm(values, `log "${log}" still has ${backlog}`);
      await client.logs.delete(log, { logUid });
      if (backlog !== '') process.stderr.write(`sidelog: log "${log}" went to the trash with ${backlog}\n`);
      const undelete = `sidelog log undelete ${logUid}`;
      printResult(values, { log, logUid, undelete }, `Deleted log "${log}". To bring it back: ${undelete}`);
    },
  },
  {
    name: 'log undelete', operands: 'UID', arity: [1, 1],
    summary: 'restore a log from the trash, under a new log_uid',
    options: { as: { type: 'string', hint: 'LOG', help: 'under this name instead of its old one' } },
    prepare({ values, operands }) {
      const uid = operands[0]!.toLowerCase();
      if (!/^[0-9a-f]{32}$/.test(uid)) throw new CliError(`"${operands[0]}" is not a log_uid: it has 32 hex digits; see: sidelog log list --deleted`, Exit.usage);
      if (values['as'] !== undefined) checkName('--as', values['as'] as string);
      return async (client) => {
        const log = (values['as'] as string | undefined) ?? (await client.logs.list({ trash: true })).find((deleted) => deleted.logUid === uid)?.log;
        if (log === undefined) throw new CliError(`no deleted log has the uid ${uid}; see: sidelog log list --deleted`);
        const { logUid } = await client.logs.restore(log, uid).catch((error: unknown) => {
          if (!(error instanceof SidelogError) || error.code !== ErrorCode.LOG_EXISTS) throw error;
          const remedy = 'bring the deleted one back under another name with --as LOG';
          const taken = error.detail.field === 'partitions' ? error.ownMessage : `a log "${log}" exists already`;
          throw new CliError(`${taken} (LOG_EXISTS); ${remedy}`);
        });
        printResult(values, { log, logUid }, `Brought back log "${log}", under the new log_uid ${logUid}.`);
      };
    },
  },
  {
    name: 'log unfence', operands: 'LOG', arity: [1, 1],
    summary: 'accept appends without a fence token again', options: {},
    details: 'Writers with any earlier token are refused. Forwards to the log continue automatically.',
    prepare: ({ values, operands }) => async (client) => {
      const [log] = operands as [string];
      const { highestToken } = await client.logs.unfence(log);
      printResult(values, { log, highestToken }, `Log "${log}" has no fence. A new token must exceed ${highestToken}.`);
    },
  },
  ...MIRROR_COMMANDS,
  {
    name: 'log trim', operands: 'LOG OFFSET', arity: [2, 2],
    summary: 'delete the records before an offset; "end" deletes all', options: {},
    details: 'The offset is rounded down to the start of its batch. An offset beyond the end is refused.',
    prepare({ values, operands }) {
      const [log, text] = operands as [string, string];
      const place = placeOperand(text);
      return async (client) => {
        const offset = await offsetWithin(client, log, place);
        const logStart = await client.logs.trim(log, offset);
        const begins = logStart > offset ? 'already began' : 'begins';
        printResult(values, { log, logStart }, `Log "${log}" ${begins} at offset ${logStart}.`);
        const remain = 'trimmed records can stay on disk and in backups; see docs/operating/backup.md';
        process.stderr.write(`sidelog: ${remain}\n`);
        if (logStart >= offset) return;
        const kept = `records ${logStart} to ${offset - 1} are kept`;
        process.stderr.write(`sidelog: ${kept}: they are in one batch with record ${offset}\n`);
      };
    },
  },
];

export const logCommands: readonly Command[] = COMMANDS.map(({ prepare, ...command }) => ({
  ...command,
  options: { ...command.options, ...JSON_OPTION, ...CONNECTION_OPTIONS },
  async run(input): Promise<ExitCode> {
    const act = prepare(input);
    await withClient(input.values, act);
    return Exit.ok;
  },
}));

function prepareAlter({ values, operands }: CommandInput): (client: Client) => Promise<void> {
  const [log] = operands as [string];
  const changes = alteration(values);
  const { partitions, recreatePartition } = partitionChanges(values);
  const given = Object.entries({ ...changes, partitions, recreatePartition });
  const changed = given.filter(([, value]) => value !== undefined);
  if (changed.length === 0) {
    const flags = Object.keys(ALTER_OPTIONS).map((name) => `--${name}`);
    throw new CliError(`nothing to change: give ${flags.join(', ')}`, Exit.usage);
  }
  return async (client) => {
    if (values['yes'] !== true) await confirmAlteration(client, values, log, changes);
    if (values['yes'] !== true && (partitions ?? 1) > 1) await confirmGrowth(client, values, log);
    printLibraryWarnings();
    if (recreatePartition !== undefined) await changeTopic(values, log, 'PATCH', { recreatePartition });
    if (Object.values(changes).some((change) => change !== undefined)) await client.logs.alter(log, changes);
    if (partitions !== undefined) await growTopic(values, log, partitions);
    const now = await client.logs.describe(log, { linearizable: false });
    const settings = changed.map(([name, value]) => `  ${LABELS[name] ?? name}: ${shown(name, value)}`);
    printResult(values, now, `Changed log "${log}":`, ...settings);
    await tellMissingNodes(client, log, changes);
  };
}

async function confirmGrowth(client: Client, values: OptionValues, log: string): Promise<void> {
  // This reports a missing log before the question.
  await client.logs.describe(log, { linearizable: false });
  if ((await findTopicLogs(values, log)).has(log)) return;
  const effect = `all clients except Kafka's must then name a partition, and the records so far are in "${log}.p0"`;
  await confirm(values, `--partitions permanently makes log "${log}" a partitioned topic: ${effect}`);
}

async function confirmAlteration(
  client: Client, values: OptionValues, log: string, changes: LogAlteration,
): Promise<void> {
  const deletes = changes.retainMs || changes.retainBytes || changes.dropRead;
  const logs = deletes ? await recordLogsOf(client, values, log) : [];
  const retention = await describeRetention(client, log, logs, changes);
  if (retention !== null) await confirm(values, retention);
  const replication = await effectOfReplication(client, log, changes);
  if (replication !== null) await confirm(values, replication);
  const dropped = await effectOnRecords(logs, (one) => effectOfDropRead(client, one, changes));
  if (dropped !== null && !(await client.logs.settings(log)).dropRead) await confirm(values, dropped);
  const compacted = changes.compact === true ? await recordLogsOf(client, values, log) : [];
  const copies = await effectOnRecords(compacted, (one) => effectOnReaders(client, one));
  if (copies !== null) await confirm(values, copies);
}

/** Compaction appends old records again, so a reader that does not expect it processes them twice. */
async function effectOnReaders(client: Client, log: string): Promise<string | null> {
  const [first, ...others] = await client.positions.list(log);
  if (first === undefined || (await isCompacted(client, log))) return null;
  const readers = `position "${first.name}"${others.length === 0 ? '' : ` and ${counted(others.length, 'other')}`}`;
  return `--compact is permanent, and ${readers} of log "${log}" will then receive copies of old records`;
}

async function effectOnRecords(
  logs: readonly string[], effectOf: (log: string) => Promise<string | null>,
): Promise<string | null> {
  return firstOf(await Promise.all(logs.map(effectOf)));
}

function prepareBuffer({ values, operands }: CommandInput): (client: Client) => Promise<void> {
  const [log] = operands as [string];
  const { budgetBytes, dropRead } = bufferChanges(values);
  const change = new URLSearchParams();
  if (budgetBytes !== undefined) change.set('budgetBytes', String(budgetBytes));
  if (dropRead !== undefined) change.set('dropRead', String(dropRead));
  const ask = (query: unknown, method: string): Promise<BufferPage> =>
    fetchPage(connectOptions(values), `/v1/stream/${encodeURIComponent(log)}?${query}`, (page: BufferPage) => page.dropRead !== undefined, method);
  return async (client) => {
    const effectOf = (one: string): Promise<string | null> => effectOfDropRead(client, one, { dropRead });
    const mustAsk = values['yes'] !== true && dropRead === true;
    const effect = mustAsk ? await effectOnRecords(await recordLogsOf(client, values, log), effectOf) : null;
    // A missing log is reported with its error code, which the HTTP request below would omit.
    await client.logs.describe(log, { linearizable: false });
    const now = await ask('buffer', 'GET');
    if (effect !== null && !now.dropRead) await confirm(values, effect);
    const buffer = change.size === 0 ? now : await ask(change, 'PATCH');
    printResult(values, buffer, ...describeBuffer(log, buffer));
  };
}

function describeBuffer(log: string, { bytes, budgetBytes, dropRead }: BufferPage): string[] {
  const budget = budgetBytes === 0 ? 'and has no budget' : `of its budget of ${formatSize(budgetBytes)}`;
  const dropped = 'Records are deleted once all positions, groups and forwards have passed them, if there are any.';
  const reading = dropRead ? dropped : 'Records are kept after they are read.';
  return [`Log "${log}" takes ${formatSize(bytes)} ${budget}.`, reading];
}

/** Replaces Node's format, which adds a process id and advice about stack traces. */
function printLibraryWarnings(): void {
  process.removeAllListeners('warning');
  process.on('warning', ({ message }) => writeWarning(message));
}

/** A log gets no more replicas than there are nodes. */
async function tellMissingNodes(client: Client, log: string, { replication }: LogAlteration): Promise<void> {
  if (replication === undefined || replication === 1) return;
  // Without the permission to see the cluster there is nothing to tell.
  const cluster = await client.describeCluster().catch(() => null);
  if (cluster === null || cluster.nodes.length >= replication) return;
  const have = `the cluster has only ${counted(cluster.nodes.length, 'node')}`;
  process.stderr.write(`sidelog: log "${log}" gets its ${replication} replicas when nodes join: ${have}\n`);
}

/** Says how many records drop-read would delete; null when none. */
async function effectOfDropRead(client: Client, log: string, { dropRead, compact }: LogAlteration): Promise<string | null> {
  if (dropRead !== true) return null;
  // First, because a node answers this only once it has caught up.
  const positions = await client.positions.list(log);
  const { logStart, committedEnd } = await client.logs.describe(log);
  const read = Math.min(committedEnd, ...positions.map(({ offset }) => offset)) - logStart;
  if (positions.length === 0 || read <= 0) return null;
  // A compacted log refuses drop-read.
  if (compact === true || (await isCompacted(client, log))) return null;
  return `--drop-read deletes the ${read.toLocaleString('en')} records of log "${log}" that were read, permanently`;
}

/** Says how many copies would go; null when none. */
async function effectOfReplication(client: Client, log: string, { replication }: LogAlteration): Promise<string | null> {
  if (!replication) return null;
  const now = await client.logs.describe(log, { linearizable: false });
  // A wish may not have come true, and a log that moves has a replica more.
  const copies = Math.min(now.replication, now.replicas.length);
  if (copies <= replication) return null;
  const left = replication === 1 ? 'the one that is left is lost with its node' : `${replication} are left`;
  const deleted = `${copies - replication} of the ${copies} copies of log "${log}"`;
  return `--replication ${replication} deletes ${deleted}, and ${left}`;
}

/** Resolves when `--yes` was given or a person at the terminal agrees. `effect` is a sentence without its full stop. Throws CliError. */
export async function confirm(values: OptionValues, effect: string): Promise<void> {
  if (values['yes'] === true) return;
  if (!process.stdin.isTTY || !process.stderr.isTTY) throw new CliError(`${effect}; if that is meant, add --yes`);
  process.stderr.write(`${effect}. Go on? [y/N] `);
  if (!/^\s*y(es)?\s*$/i.test(await answer())) throw new CliError('nothing was changed');
}

/** A line from the terminal; empty when it is closed. */
function answer(): Promise<string> {
  const { stdin } = process;
  return new Promise((resolve) => {
    const take = (line = ''): void => {
      stdin.pause();
      resolve(String(line));
    };
    stdin.once('data', take);
    stdin.once('end', () => take());
  });
}

/** Adds how far the leader has built the key index, if the log has one and the leader responds. */
async function withIndexProgress(client: Client, description: LogDescription): Promise<LogDescription> {
  if (!('closed' in description) || !client.server!.features.keyIndex) return description;
  if (!('keyIndex' in description)) return { ...description, ...{ keyIndex: false } };
  const status = await client.logs.keyIndex(description.log).catch(() => null);
  return { ...description, ...(status && { keyIndexEnd: status.indexedEnd, keyIndexBytes: status.diskBytes }) };
}

/** For the fields of a description whose names do not speak for themselves. */
const LABELS: Readonly<Record<string, string>> = {
  logUid: 'log_uid',
  logStart: 'first offset',
  committedEnd: 'next offset',
  bytes: 'size',
  intervalMs: 'sync interval',
  retainBytes: 'retention by size',
  retainMs: 'retention by age',
  segmentBytes: 'segment size',
  contentType: 'content type',
  ttlSeconds: 'expires when idle for',
  expiresAtMs: 'expires at',
  budgetBytes: 'budget',
  dropRead: 'deletes read records',
  idempotencyWindowMs: 'idempotency window',
  mirror: 'read-only mirror of',
  keyIndex: 'key index',
  compact: 'compacted',
  keyIndexEnd: 'indexed up to offset',
  keyIndexBytes: 'key index size',
  offlinePartitions: 'offline partitions',
  recreatePartition: 'recreated partition',
};

/** These describe the empty head of a topic, and not its records. */
const HEAD_FIELDS = ['logStart', 'committedEnd', 'fence', 'term', 'leader', 'replicas', 'keyIndexEnd', 'keyIndexBytes'];

function fieldTable(description: LogDescription, compaction: CompactionStatus | null): string {
  const hidden = 'partitions' in description ? HEAD_FIELDS : [];
  const fields = Object.entries(description).filter(([name]) => !hidden.includes(name));
  const rows = fields.map(([name, value]) => [LABELS[name] ?? name, shown(name, value)]);
  return formatTable([['FIELD', 'VALUE'], ...rows, ...(compaction === null ? [] : compactionRows(compaction))]);
}

function tableOf(logs: readonly (ListedLog & TopicSummary)[], timeColumn: string): string {
  const marks = logs.some(({ compact }) => compact);
  const hasTopics = logs.some(({ partitions }) => partitions !== undefined);
  const rows = logs.map((one) => {
    const { log, logStart, committedEnd, bytes, durability, created, logUid, compact, records } = one;
    const range = records === undefined ? [String(committedEnd - logStart), String(logStart)] : [String(records), '-'];
    return [
      // Even an empty log has bytes: none means that no node with a copy has answered.
      log, ...(bytes === 0 ? ['?', '?', '?'] : [...range, formatSize(bytes)]),
      durability, shown('created', created), logUid,
      ...(marks ? [compact ? 'yes' : 'no'] : []), ...(hasTopics ? [partitionsCell(one)] : []),
    ];
  });
  const optional = [...(marks ? ['COMPACTED'] : []), ...(hasTopics ? ['PARTITIONS'] : [])];
  return formatTable([['LOG', 'RECORDS', 'FROM', 'SIZE', 'DURABILITY', timeColumn, 'LOG_UID', ...optional], ...rows]);
}

/** A field of a description for a person: sizes, durations and times with their units. */
function shown(name: string, value: unknown): string {
  if (value === null || (name === 'budgetBytes' && value === 0)) return 'none';
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  if (name === 'mirror') return shownMirror(value as NonNullable<FullDescription['mirror']>);
  if (name === 'ttlSeconds') return exactDuration((value as number) * 1000);
  if (name === 'created' || name === 'expiresAtMs') return new Date(value as number).toISOString();
  if (typeof value === 'number' && /^retain/.test(name) && value === 0) return 'everything';
  if (typeof value === 'number' && /bytes$/i.test(name)) return formatSize(value);
  if (typeof value === 'number' && /Ms$/.test(name)) return exactDuration(value);
  if (name === 'replicas') return (value as LogDescription['replicas']).map(({ node, role }) => `${node} (${role})`).join(', ');
  return Array.isArray(value) ? value.join(', ') || 'none' : String(value);
}

function shownMirror({ source, loading }: NonNullable<FullDescription['mirror']>): string {
  return `${source ?? 'an unknown source'}${loading ? ' (loading)' : ''}`;
}
