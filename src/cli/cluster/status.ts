// `sidelog cluster status`: shows the health of the cluster, or waits until the cluster is healthy.
import { setTimeout as pause } from 'node:timers/promises';
import type { LogStatus, ReplicaStatus } from '../../catalog/status.ts';
import { overdueErasuresIn } from '../../features/compaction/stats.ts';
import type { Status } from '../../monitor/status.ts';
import type { OverdueErasure } from '../../node/cluster/inspector.ts';
import type { ClusterStatus } from '../../node/cluster/report.ts';
import { formatSize, parseDuration } from '../../text/units.ts';
import { fetchCluster } from './page.ts';
import { CliError, Exit } from '../command.ts';
import type { Command, ExitCode, OptionValues } from '../command.ts';
import { CONNECTION_OPTIONS, connectOptions, parsedOption } from '../connection.ts';
import type { ServerOptions } from '../connection.ts';
import { fetchPage, hasStatus } from '../page.ts';
import { printJson, writeStderr, writeStdout } from '../output/stdout.ts';
import { formatTable } from '../output/terminal.ts';

const WATCH_MS = 1_000;
const WAIT_STEP_MS = 250;
/** Interval between the progress lines that --wait prints on stderr. */
const PROGRESS_MS = 5_000;
const CLEAR_SCREEN = Buffer.from('\x1b[H\x1b[J');

/** The status shown for a node that accepts no peers. */
interface SingleNode {
  readonly node: string;
  readonly isSingleNode: true;
  readonly isWell: boolean;
  /** Empty if there is no problem. */
  readonly problem: string;
  readonly note: string;
  readonly overdueErasures?: readonly OverdueErasure[];
}

type Shown = ClusterStatus | SingleNode;

export const clusterStatusCommand: Command = {
  name: 'cluster status',
  summary: 'show the health of the nodes and logs of a cluster',
  options: {
    wait: {
      type: 'string',
      hint: '[DURATION]',
      implied: 'forever',
      help: 'wait until the cluster is healthy and can lose any one node; optionally with a limit, such as 10m',
    },
    watch: { type: 'boolean', short: 'w', help: 'refresh every second' },
    json: { type: 'boolean', help: 'the full response as JSON (default when piped)' },
    ...CONNECTION_OPTIONS,
  },
  details:
    'Any node can be asked. Exits 1 when a log cannot be written; with --wait, when a problem remains.',
  async run({ values }): Promise<ExitCode> {
    const server = connectOptions(values);
    const waitMs = parsedOption(values, 'wait', (text) =>
      text === 'forever' ? Infinity : parseDuration(text),
    );
    if (waitMs !== undefined && values.watch === true) {
      throw new CliError('give either --wait or --watch', Exit.usage);
    }
    if (waitMs !== undefined) {
      const status = await waitUntilWell(server, waitMs);
      await show(status, values);
      const [problem] = problemsOf(status);
      if (problem !== undefined) throw new CliError(`not all is well after ${values.wait}: ${problem}`);
      return Exit.ok;
    }
    for (;;) {
      const status = await fetchStatus(server);
      await show(status, values);
      if (values.watch !== true) return isWritable(status) ? Exit.ok : Exit.failed;
      await pause(WATCH_MS);
    }
  },
};

async function show(status: Shown, values: OptionValues): Promise<void> {
  if (values.json === true || !process.stdout.isTTY) return printJson(status);
  if (values.watch === true) void writeStdout(CLEAR_SCREEN);
  await writeStdout(describe(status));
}

/** Rejects with CliError. */
async function fetchStatus(server: ServerOptions): Promise<Shown> {
  try {
    return await fetchCluster(server);
  } catch (error) {
    // A single node has no /cluster page.
    if (!hasStatus(error, 404)) throw error;
  }
  const status = await fetchPage<Status>(server, '/status', 'stopped');
  const { node, notReady, storageReason, diskProblem, pauseProblem, stopped, notes = [] } = status;
  const problems = [
    notReady,
    storageReason,
    diskProblem,
    pauseProblem,
    ...stopped.map(({ log, reason }) => `${log}: ${reason}`),
  ];
  const problem = problems.filter(Boolean).join('; ');
  const overdueErasures = overdueErasuresIn(status.compactedLogs ?? []);
  return {
    node,
    isSingleNode: true,
    isWell: problem === '',
    problem,
    note: notes.join('; '),
    overdueErasures,
  };
}

/**
 * Returns the first status without a problem, or the last status on timeout. Rejects with CliError if no node
 * returns a status.
 */
async function waitUntilWell(server: ServerOptions, waitMs: number): Promise<Shown> {
  const untilMs = performance.now() + waitMs;
  let saidMs = performance.now();
  for (let turn = 0; ; turn++) {
    // Rotate through the addresses, because the first node may not have joined yet or may have been removed.
    const first = turn % server.address.length;
    const address = [...server.address.slice(first), ...server.address.slice(0, first)];
    const found = await fetchStatus({ ...server, address }).catch((error: unknown) => {
      // Waiting does not fix a missing permission.
      if (!(error instanceof CliError) || hasStatus(error, 401, 403)) throw error;
      return error;
    });
    const isLast = performance.now() >= untilMs;
    if (found instanceof CliError && isLast) throw found;
    const [problem] = found instanceof CliError ? [found.message] : problemsOf(found);
    if (!(found instanceof CliError) && (problem === undefined || isLast)) return found;
    if (performance.now() - saidMs >= PROGRESS_MS) {
      saidMs = performance.now();
      writeStderr(`waiting: ${problem?.split('\n', 1)[0]}\n`);
    }
    await pause(WAIT_STEP_MS);
  }
}

function isWritable(status: Shown): boolean {
  if ('isSingleNode' in status) return status.isWell;
  return status.logs.length > 0 && status.logs.every(({ isServed, isDeleted }) => isServed || isDeleted);
}

/** Lists the problems, each with its remedy on a second line. The list is empty if the cluster is healthy. */
function problemsOf(status: Shown): string[] {
  if ('isSingleNode' in status) return status.isWell ? [] : [`${status.node}: ${status.problem}`];
  const { doubt, nodes, logs, isWell } = status;
  if (doubt) return [`ask another node: ${doubt}`];
  if (logs.length === 0) return ['this node has just joined, and does not know the cluster yet'];
  const found = [
    ...nodes.map(({ node, problem, remedy }) => [node, problem && `${problem}\n  ${remedy}`] as const),
    ...logs.map((log) => [titleOf(log), log.problem && `${log.problem}\n  ${log.remedy}`] as const),
  ];
  if (isWell !== undefined) return grouped(found);
  // The previous release does not report node health.
  const unheard = nodes.filter(({ freeBytes }) => !freeBytes);
  const ofNodes = unheard.map(({ node }) => [node, 'it does not answer, or has no room'] as const);
  // The previous release also reports a replica as in sync when it lacks up to 1,000 entries, however large
  // they are.
  const lagging = logs.filter(
    ({ replicas, isDeleted }) => !isDeleted && replicas.some(({ behind }) => behind !== 0),
  );
  const ofLogs = lagging.map((log) => [titleOf(log), 'a replica lacks entries'] as const);
  return grouped([...ofNodes, ...found, ...ofLogs]);
}

/**
 * Groups [subject, text] pairs by text. Returns one line per non-empty text, prefixed with its first few
 * subjects.
 */
function grouped(found: readonly (readonly [string, string | undefined])[]): string[] {
  const subjects = new Map<string, string[]>();
  for (const [subject, text] of found) if (text) subjects.set(text, [...(subjects.get(text) ?? []), subject]);
  return [...subjects].map(([text, all]) => `${abridged(all)}: ${text}`);
}

export function abridged(all: readonly string[]): string {
  const shown = 5;
  return all.slice(0, shown).join(', ') + (all.length > shown ? ` and ${all.length - shown} more` : '');
}

export function describe(status: Shown): string {
  const problems = [...problemsOf(status), ...(status.overdueErasures ?? []).map(erasureText)];
  const verdict = problems.length === 0 ? 'All is well.\n' : `${problems.join('\n')}\n`;
  if ('isSingleNode' in status) {
    const growth = 'To let others join, restart it with --cluster-secret-file or --tls-dir.';
    const note = status.note === '' ? '' : `Note: ${status.note}\n`;
    return `${status.node} is a single node, with one replica of each log. ${growth}\n\n${note}${verdict}`;
  }
  const { catalogLeader, doubt, nodes, logs } = status;
  if (doubt) return `Ask another node: ${doubt}\n`;
  if (logs.length === 0) return 'This node has just joined, and does not know the cluster yet: try again.\n';
  const nodeRows = nodes.map(({ node, address, state, leads, freeBytes, version }) => [
    node === catalogLeader ? `${node} *` : node,
    address,
    state === 'alive' ? state : state.toUpperCase(),
    String(leads ?? '?'),
    freeBytes === null ? '?' : formatSize(freeBytes),
    version,
  ]);
  const logRows = logs.map((log) => [
    titleOf(log),
    log.leader || 'NONE',
    `${log.copies} of ${log.copiesWished}`,
    log.replicas.map(replicaText).join(', '),
  ]);
  const notes = grouped([
    ...nodes.map(({ node, note }) => [node, note] as const),
    ...logs.map((log) => [titleOf(log), log.note] as const),
  ]);
  return [
    formatTable([['NODE', 'ADDRESS', 'STATE', 'LEADS', 'FREE', 'VERSION'], ...nodeRows]),
    catalogLeader === ''
      ? 'The cluster has no leader: nodes and logs cannot be added or removed without a majority.\n\n'
      : '* cluster leader\n\n',
    formatTable([['LOG', 'LEADER', 'IN SYNC', 'REPLICAS (entries behind)'], ...logRows]),
    '\n',
    ...notes.map((note) => `Note: ${note}\n`),
    verdict,
  ].join('');
}

function erasureText({ log, nodes }: OverdueErasure): string {
  const remedy = 'check that the node runs, and see "sidelog status" there';
  return `${log}: erasure is overdue on ${nodes.join(', ')}, where erased values may still be on disk\n  ${remedy}`;
}

/** Marks deleted logs, because an existing log may have the same name as a deleted one. */
function titleOf({ name, isDeleted }: LogStatus): string {
  return isDeleted ? `${name} (deleted)` : name;
}

function replicaText({ node, votes, isAlive, isRemoved, behind, fault }: ReplicaStatus): string {
  const name = votes ? node : `${node} no vote`;
  if (isRemoved) return `${name} REMOVED`;
  if (!isAlive) return `${name} DEAD`;
  const lag = behind === 0 ? '' : ` (${behind ?? '?'})`;
  return `${name}${lag}${fault ? ` ${fault.toUpperCase()}` : ''}`;
}
