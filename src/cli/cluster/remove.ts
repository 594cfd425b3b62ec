// `sidelog cluster remove`: prints which replicas of each log would remain without a node, then asks the
// cluster to remove the node. The server itself refuses a removal that would endanger a log
// (node/cluster/facts.ts).
import { setTimeout as pause } from 'node:timers/promises';
import { remainders } from '../../catalog/safety.ts';
import type { Remainder } from '../../catalog/safety.ts';
import type { LogStatus } from '../../catalog/status.ts';
import type { ClusterStatus } from '../../node/cluster/report.ts';
import { ignoreError } from '../../wire/errors.ts';
import { fetchCluster } from './page.ts';
import { abridged } from './status.ts';
import { CliError, Exit } from '../command.ts';
import type { Command, ExitCode, OptionValues } from '../command.ts';
import { CONNECTION_OPTIONS, connectOptions, withClient } from '../connection.ts';
import { confirm } from '../log/log.ts';
import { writeStderr } from '../output/stdout.ts';
import { JSON_OPTION, printResult } from '../output/output.ts';

/**
 * How long to wait for an election, because the node that was just stopped may have been the cluster leader.
 */
const ELECTION_MS = 5_000;
const POLL_MS = 250;

export const clusterRemoveCommand: Command = {
  name: 'cluster remove',
  operands: 'NODE',
  arity: [1, 1],
  summary: 'remove a stopped node from the cluster',
  options: {
    'dry-run': { type: 'boolean', help: 'only show what would remain; exits 1 if a log needs the node' },
    force: {
      type: 'boolean',
      help: 'even if a log is left with one in-sync replica or none, or no majority',
    },
    yes: { type: 'boolean', help: 'with --force: do not ask, even if it may be alive' },
    ...JSON_OPTION,
    ...CONNECTION_OPTIONS,
  },
  details: `The command first lists the in-sync replicas that would remain. The node's replicas are rebuilt on other nodes.
Without --force the command fails while the node is alive, or if a log depends on it.`,
  async run({ values, operands: [node = ''] }): Promise<ExitCode> {
    if (values['dry-run'] === true) return dryRun(values, node);
    // An administrator may have permission to remove a node but not to view the cluster.
    const asked = values.force === true ? fetchCluster(connectOptions(values)) : statusWithLeader(values);
    const status = await asked.catch(ignoreError(CliError, null));
    if (status?.catalogLeader === '' && !status.doubt && values.force !== true) {
      const advice = 'start its nodes; if most are permanently lost, see sidelog recover';
      throw new CliError(`the cluster has no majority, so it cannot remove a node: ${advice}`);
    }
    if (status !== null && !status.doubt) tell(node, remaindersOf(status, node));
    const force = values.force === true;
    await withClient(values, async (client) => {
      // Ask for confirmation, because a user who needs --force for a dead node is one typo away from naming a
      // live one.
      const { state } =
        (force && (await client.describeCluster()).nodes.find((one) => one.node === node)) || {};
      if (state === 'alive' || state === 'suspect') {
        const is = state === 'alive' ? 'is' : 'may be';
        await confirm(values, `${node} ${is} alive, and would be removed from the cluster permanently`);
      }
      await client.removeNode(node, { force });
    });
    printResult(values, { node, removed: true }, `Removed ${node} from the cluster.`);
    return Exit.ok;
  },
};

async function dryRun(values: OptionValues, node: string): Promise<ExitCode> {
  const status = await statusWithLeader(values);
  if (status.doubt) throw new CliError(`ask another node: ${status.doubt}`);
  const known = status.nodes.map((one) => one.node);
  if (!known.includes(node)) throw new CliError(`no node has this name; the nodes are ${abridged(known)}`);
  const left = remaindersOf(status, node);
  tell(node, left);
  const dangers = left.map(({ danger }) => danger).filter((danger) => danger !== '');
  const isSafe = dangers.length === 0;
  const verdict = `${node} ${isSafe ? 'can' : 'cannot'} be removed safely. Nothing was changed.`;
  printResult(values, { node, removed: false, isSafe, logs: left }, verdict);
  if (dangers.length > 0) throw new CliError(`${node} is needed: ${abridged(dangers)}`);
  return Exit.ok;
}

/**
 * Polls the status until the cluster has a leader. Returns a status without one after ELECTION_MS, or if the
 * node reports `doubt`. Rejects with CliError.
 */
async function statusWithLeader(values: OptionValues): Promise<ClusterStatus> {
  const untilMs = performance.now() + ELECTION_MS;
  for (;;) {
    const status = await fetchCluster(connectOptions(values));
    if (status.catalogLeader !== '' || status.doubt || performance.now() >= untilMs) return status;
    await pause(POLL_MS);
  }
}

function remaindersOf({ logs }: ClusterStatus, node: string): Remainder[] {
  return remainders(logs.map(withVerdict), node);
}

/**
 * Fills in `isCurrent` and `fault` for the previous release, which reports only how many entries a replica
 * lacks.
 */
function withVerdict(log: LogStatus): LogStatus {
  const replicas = log.replicas.map((replica) => ({
    ...replica,
    isCurrent: replica.isCurrent ?? replica.behind === 0,
    fault: replica.fault ?? '',
  }));
  return { ...log, replicas };
}

/** Prints the replicas that would remain. Logs with the same remaining replicas share a line. */
function tell(node: string, remaining: readonly Remainder[]): void {
  const logs = new Map<string, string[]>();
  for (const { log, left } of remaining) {
    const nodes = left.toSorted().join(', ');
    const text = left.length === 0 ? 'no replica is known to be in sync' : `in sync on ${nodes}`;
    logs.set(text, [...(logs.get(text) ?? []), log]);
  }
  for (const [text, names] of logs) writeStderr(`without ${node}: ${abridged(names)}: ${text}\n`);
}
