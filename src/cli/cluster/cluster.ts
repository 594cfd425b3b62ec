// `sidelog cluster …`, `members` and `keyring …`: the few things that a cluster does not do by itself.
import { setTimeout as sleep } from 'node:timers/promises';
import { names } from '../../catalog/diagnosis.ts';
import type { LogStatus } from '../../catalog/status.ts';
import { CLUSTER_LOG } from '../../catalog/types.ts';
import { describeOffline, parsePartitionName } from '../../wire/partitions.ts';
import type { MemberView } from '../../wiring/gossiping.ts';
import { KEYRING_PATH } from '../../http/handler.ts';
import type { RingReport } from '../../membership/gossip.ts';
import { findTopicLogs } from '../topics/requests.ts';
import { listLosses, previewRecovery } from './recovery-preview.ts';
import { clusterRemoveCommand } from './remove.ts';
import { clusterStatusCommand } from './status.ts';
import { fetchCluster } from './page.ts';
import { CliError, Exit } from '../command.ts';
import type { Command, ExitCode, OptionValues } from '../command.ts';
import { CONNECTION_OPTIONS, connectOptions, withClient } from '../connection.ts';
import { abandonCommand } from '../offline/abandon.ts';
import { counted, JSON_OPTION, printResult } from '../output/output.ts';
import { fetchPage } from '../page.ts';
import { printJson, writeStdout } from '../output/stdout.ts';
import { formatTable } from '../output/terminal.ts';

const WATCH_MS = 1_000;
const NO_MAJORITY = 'the cluster itself has no majority: bring a node back, or see sidelog recover';

const transferCommand: Command = {
  name: 'cluster transfer', operands: 'LOG [NODE]', arity: [1, 2],
  summary: 'move the leadership of a log to another node', options: { ...JSON_OPTION, ...CONNECTION_OPTIONS },
  async run({ values, operands: [log, node] }) {
    await withClient(values, async (client) => {
      const now = await client.logs.transferLeader(log!, node);
      printResult(values, { log, ...now }, `${now.leader} leads log "${log}".`);
    });
    return Exit.ok;
  },
};

const membersCommand: Command = {
  name: 'members',
  summary: 'show the nodes of a cluster, and whether each is alive, suspect, dead or left',
  options: {
    watch: { type: 'boolean', short: 'w', help: 'keep running, and print each change' },
    json: { type: 'boolean', help: 'a JSON object per line' },
    ...CONNECTION_OPTIONS,
  },
  async run({ values }): Promise<ExitCode> {
    const known = new Map<string, string>();
    for (;;) {
      const { members } = await fetchPage<{ members: MemberView[] }>(connectOptions(values), '/members', 'members');
      const heads = known.size === 0 && process.stdout.isTTY ? [['NODE', 'STATE', 'ADDRESS', 'FOR']] : [];
      const changed = members.filter(({ node, address, state }) => known.get(node) !== address + state);
      for (const { node, address, state } of changed) known.set(node, address + state);
      const rows = changed.map(({ node, address, state, seconds }) => [node, state, address, `${seconds}s`]);
      if (values['json'] === true) changed.forEach(printJson);
      else if (changed.length > 0) await writeStdout(formatTable([...heads, ...rows]));
      if (values['watch'] !== true) return Exit.ok;
      await sleep(WATCH_MS);
    }
  },
};

const keyringCommand: Command = {
  name: 'keyring', operands: 'list|install|use|remove [KEY_ID]', arity: [1, 2],
  summary: 'rotate the gossip key of a running cluster',
  options: { ...JSON_OPTION, ...CONNECTION_OPTIONS },
  details: `Rotation has three steps: "install" adds a new key, "use KEY_ID" makes all nodes send with it, and
"remove KEY_ID" retires the old one. Each prints the ids of all keys, the active one first.
A prefix of an id is enough. Exits 1 if a node does not have the change yet.`,
  async run({ values, operands }) {
    const report = await fetchPage<RingReport>(connectOptions(values), KEYRING_PATH + operands.map(encodeURIComponent).join('/'), 'keys', 'POST');
    const keys = report.keys.map((key, i) => `${key}  ${i === 0 ? 'in use' : 'accepted'}`);
    const reach = `${report.reached} of ${counted(report.members, 'node')} have these keys`;
    const advice = report.reached < report.members ? '; wait for the others before the next step' : '';
    printResult(values, report, `${reach}${advice}:`, ...keys);
    return report.reached === report.members ? Exit.ok : Exit.failed;
  },
};

const recoverCommand: Command = {
  name: 'cluster recover', operands: 'LOG', arity: [1, 1], acceptsHiddenLog: true,
  summary: 'recover a log that has permanently lost most of its replicas',
  options: {
    'accept-loss': { type: 'boolean', help: 'perform the recovery; without this flag the command only shows what it would do' },
    ...JSON_OPTION,
    ...CONNECTION_OPTIONS,
  },
  details: `Continues the log from a remaining replica, under a new log_uid. Acknowledged records that this
replica lacks are lost. If most of the log's nodes are unreachable, they are removed from the cluster.
If replicas are lost or damaged on living nodes, those nodes stay: the log continues from the replica
with the newest records, and the others are kept in set-aside/ of their data directories.
The same applies if every replica has lost the same records.
A log without a readable replica is deleted. If the cluster itself has no majority, see sidelog recover.`,
  async run({ values, operands: [name] }) {
    const { logs, catalogLeader, doubt } = await fetchCluster(connectOptions(values));
    if (doubt) throw new CliError(`ask another node: ${doubt}`);
    const find = (stored = ''): LogStatus | undefined => logs.find((one) => one.name === stored && !one.isDeleted);
    // A head must not be taken for a plain log because the listing has failed.
    const mayBeHead = logs.some((one) => !one.isDeleted && parsePartitionName(one.name)?.topic === name);
    const roles = await findTopicLogs(values, name!, mayBeHead);
    const { topic = name! } = roles.get(name!) ?? {};
    // The cluster knows partition 0 of a grown log by its topic's name.
    const log = find(name) ?? find(topic);
    const voters = log?.replicas.filter(({ votes }) => votes) ?? [];
    const silent = voters.filter(({ isAlive }) => !isAlive);
    // The name of one that is out already may be that of a new, healthy node.
    const removed = silent.filter(({ isRemoved }) => !isRemoved).map(({ node }) => node);
    const isHidden = name!.startsWith('$');
    const hasSurvivor = voters.some(({ isAlive, fault }) => isAlive && fault !== 'stopped');
    const needsRemoval = !isHidden && hasSurvivor && silent.length * 2 >= voters.length;
    if (log?.recovery !== undefined || (isHidden && log?.isServed === false)) {
      if (catalogLeader === '' && name !== CLUSTER_LOG) throw new CliError(NO_MAJORITY);
      return replaceReplicas(log, needsRemoval ? removed : [], values);
    }
    if (log === undefined || voters.length === 0) throw new CliError(`there is no log "${name}"`);
    if (silent.length * 2 < voters.length) {
      const advice = log.problem && `; ${log.problem}: ${log.remedy}`;
      throw new CliError(`log "${name}" has a majority of its copies, so nothing has to be given up${advice}`);
    }
    if (catalogLeader === '') throw new CliError(NO_MAJORITY);
    if (silent.length === voters.length) return deleteLostLog(name!, topic, silent, values);
    return continueFromSurvivor({ name: name!, log, silent, removed, isOfTopic: roles.has(name!) }, values);
  },
};

function askToAcceptLoss(silent: LogStatus['replicas'], effect: string, losses: readonly string[] = []): CliError {
  const question = `nothing was changed. If ${names(silent)} will never come back, add --accept-loss: ${effect}`;
  return new CliError([question, ...listLosses(losses)].join('\n'));
}

/** Deletes a log whose voters are all on unreachable nodes. */
async function deleteLostLog(
  name: string, topic: string, silent: LogStatus['replicas'], values: OptionValues,
): Promise<ExitCode> {
  if (values['accept-loss'] !== true) {
    const hint = '"sidelog log list --deleted" then shows what can be restored';
    throw askToAcceptLoss(silent, `no copy of log "${name}" is left, so it is deleted; ${hint}`);
  }
  await withClient(values, (client) => client.logs.abandon(name));
  const sentence = `Deleted log "${name}", of which no replica was left.`;
  const offline = (await findTopicLogs(values, topic)).get(topic)?.offlinePartitions ?? [];
  const advice = offline.map((index) => `The topic remains, but ${describeOffline(topic, index)}`);
  printResult(values, { log: name, deleted: true }, sentence, ...advice);
  return Exit.ok;
}

interface LostMajority {
  /** The name that the user gave. It differs from the cluster's name for partition 0 of a grown log. */
  readonly name: string;
  readonly log: LogStatus;
  readonly silent: LogStatus['replicas'];
  /** The nodes to remove from the cluster. */
  readonly removed: readonly string[];
  readonly isOfTopic: boolean;
}

/** Removes the unreachable nodes that have most of a log's voters, and continues the log from a remaining one. */
async function continueFromSurvivor(
  { name, log, silent, removed, isOfTopic }: LostMajority, values: OptionValues,
): Promise<ExitCode> {
  const { effect, losses } = await previewRecovery(log.name, values);
  if (values['accept-loss'] !== true) {
    const removal = `they are taken out of the cluster, and what only they have of log "${name}" is lost`;
    throw askToAcceptLoss(silent, removal, losses);
  }
  // The check has found damage, which an undelete would not salvage.
  const needsSalvage = Boolean(effect);
  const restored = await withClient(values, async (client) => {
    const { logUid } = await client.logs.describe(log.name, { linearizable: false });
    for (const node of removed) await client.removeNode(node, { force: true });
    // The deletion of a head would take its healthy partitions along, and a partition cannot be deleted alone.
    if (isOfTopic || needsSalvage) return { logUid: (await client.logs.recover(log.name)).logUid };
    await client.logs.delete(log.name, { logUid });
    return client.logs.restore(log.name, logUid);
  });
  const sentence = `Recovered log "${name}", under the new log_uid ${restored.logUid}.`;
  const result = { log: name, ...restored, removed, losses };
  printResult(values, result, sentence, ...listLosses(losses), ...describeRemoval(removed));
  return Exit.ok;
}

function describeRemoval(nodes: readonly string[]): string[] {
  return nodes.length > 0 ? [`Removed ${nodes.join(', ')} from the cluster.`] : [];
}

/** Recovers a log whose replicas are lost or damaged on living nodes. */
async function replaceReplicas(log: LogStatus, removed: readonly string[], values: OptionValues): Promise<ExitCode> {
  const { name, problem, remedy } = log;
  const preview = log.recovery === undefined ? null : await previewRecovery(name, values);
  if (preview?.effect === '' && removed.length === 0) {
    const reason = 'its replicas were repaired or have changed';
    throw new CliError(`log "${name}" was not recovered, because ${reason}: see sidelog cluster status`);
  }
  const recovery = preview?.effect || log.recovery;
  const losses = preview?.losses ?? [];
  if (values['accept-loss'] !== true || recovery === undefined) {
    const removal = removed.length > 0 ? ` The command also removes ${removed.join(', ')} from the cluster.` : '';
    const outcome = recovery === undefined ? '' : ` --accept-loss\nThen ${recovery}.${removal}`;
    const finding = log.leader !== '' && recovery !== undefined ? log.note : `${problem}.\nRemedy: ${remedy}`;
    const question = `nothing was changed. Log "${name}": ${finding}${outcome}`;
    throw new CliError([question, ...listLosses(losses)].join('\n'));
  }
  const { logUid, effect } = await withClient(values, async (client) => {
    for (const node of removed) await client.removeNode(node, { force: true });
    return client.logs.recover(name);
  });
  const result = logUid === '' ? { log: name, deleted: true, effect } : { log: name, logUid, removed, effect, losses };
  const advice = logUid === '' ? [] : ['Restart its clients, because offsets may be reused.'];
  const details = [...listLosses(losses), ...describeRemoval(removed), ...advice];
  printResult(values, result, `Log "${name}": ${effect}.`, ...details);
  return Exit.ok;
}

export const clusterCommands: readonly Command[] = [
  clusterStatusCommand,
  recoverCommand,
  abandonCommand,
  transferCommand,
  clusterRemoveCommand,
  membersCommand,
  keyringCommand,
];
