// `sidelog cluster recover`: examines a log that has lost most of its replicas, and chooses one of three procedures.
//
// Invariant: without --accept-loss, each procedure only says what it would do.
import { names } from '../../catalog/diagnosis.ts';
import type { LogStatus } from '../../catalog/status.ts';
import { CLUSTER_LOG } from '../../catalog/types.ts';
import { describeOffline, parsePartitionName } from '../../wire/partitions.ts';
import { CliError, type Command, Exit, type ExitCode, type OptionValues } from '../command.ts';
import { CONNECTION_OPTIONS, connectOptions, withClient } from '../connection.ts';
import { JSON_OPTION, printResult } from '../output/output.ts';
import { findTopicLogs } from '../topics/requests.ts';
import { lossesOfDependents } from './dependents.ts';
import { fetchCluster } from './page.ts';
import { listLosses, previewRecovery } from './recovery-preview.ts';

const NO_MAJORITY = 'the cluster itself has no majority: bring a node back, or see sidelog recover';

export const recoverCommand: Command = {
  name: 'cluster recover',
  operands: 'LOG',
  arity: [1, 1],
  acceptsHiddenLog: true,
  summary: 'recover a log that has permanently lost most of its replicas',
  options: {
    'accept-loss': {
      type: 'boolean',
      help: 'perform the recovery; without this flag the command only shows what it would do',
    },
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
    const situation = await examine(name!, values);
    return chooseProcedure(situation)(values);
  },
};

/** The state of the log that the user has named. */
interface Situation {
  /** The name that the user gave. It differs from the cluster's name for partition 0 of a grown log. */
  readonly name: string;
  /** The log's topic, or `name` for a plain log. */
  readonly topic: string;
  readonly isOfTopic: boolean;
  readonly log: LogStatus;
  readonly voters: LogStatus['replicas'];
  /** The voters on unreachable nodes. */
  readonly silent: LogStatus['replicas'];
  /** The nodes of those voters that are still members of the cluster. */
  readonly removed: readonly string[];
  readonly hasCatalogLeader: boolean;
  /** The other logs that have no leader. */
  readonly leaderless: readonly string[];
}

type Procedure = (values: OptionValues) => Promise<ExitCode>;

async function examine(name: string, values: OptionValues): Promise<Situation> {
  const { logs, catalogLeader, doubt } = await fetchCluster(connectOptions(values));
  if (doubt) throw new CliError(`ask another node: ${doubt}`);
  const existing = logs.filter(({ isDeleted }) => !isDeleted);
  // A head must not be taken for a plain log because the listing has failed.
  const mayBeHead = existing.some((one) => parsePartitionName(one.name)?.topic === name);
  const roles = await findTopicLogs(values, name, mayBeHead);
  const { topic = name } = roles.get(name) ?? {};
  // The cluster knows partition 0 of a grown log by its topic's name.
  const log = existing.find((one) => one.name === name) ?? existing.find((one) => one.name === topic);
  if (log === undefined) throw new CliError(`there is no log "${name}"`);
  const voters = log.replicas.filter(({ votes }) => votes);
  const silent = voters.filter(({ isAlive }) => !isAlive);
  // The name of a node that was removed already may be that of a new, healthy node.
  const removed = silent.filter(({ isRemoved }) => !isRemoved).map(({ node }) => node);
  const hasCatalogLeader = catalogLeader !== '';
  const leaderless = existing.filter((one) => one !== log && one.leader === '').map((one) => one.name);
  return {
    name,
    topic,
    isOfTopic: roles.has(name),
    log,
    voters,
    silent,
    removed,
    hasCatalogLeader,
    leaderless,
  };
}

/** Changes nothing. Throws CliError if the log needs no recovery, or cannot have one. */
function chooseProcedure(situation: Situation): Procedure {
  const { name, log, voters, silent, removed, hasCatalogLeader } = situation;
  const isHidden = name.startsWith('$');
  const hasMajority = silent.length * 2 < voters.length;
  if (log.recovery !== undefined || (isHidden && log.isServed === false)) {
    if (!hasCatalogLeader && name !== CLUSTER_LOG) throw new CliError(NO_MAJORITY);
    const hasSurvivor = voters.some(({ isAlive, fault }) => isAlive && fault !== 'stopped');
    const needsRemoval = !isHidden && hasSurvivor && !hasMajority;
    return (values) => replaceReplicas({ ...situation, removed: needsRemoval ? removed : [] }, values);
  }
  if (voters.length === 0) throw new CliError(`there is no log "${name}"`);
  if (hasMajority) {
    const advice = log.problem && `; ${log.problem}: ${log.remedy}`;
    throw new CliError(`log "${name}" has a majority of its copies, so nothing has to be given up${advice}`);
  }
  if (!hasCatalogLeader) throw new CliError(NO_MAJORITY);
  if (silent.length === voters.length) return (values) => deleteLostLog(situation, values);
  return (values) => continueFromSurvivor(situation, values);
}

function askToAcceptLoss(
  silent: LogStatus['replicas'],
  effect: string,
  losses: readonly string[] = [],
): CliError {
  const question = `nothing was changed. If ${names(silent)} will never come back, add --accept-loss: ${effect}`;
  return new CliError([question, ...listLosses(losses)].join('\n'));
}

/** Deletes a log whose voters are all on unreachable nodes. */
async function deleteLostLog(
  { name, topic, silent, leaderless }: Situation,
  values: OptionValues,
): Promise<ExitCode> {
  const losses = await lossesOfDependents(name, leaderless, values);
  if (values['accept-loss'] !== true) {
    const hint = '"sidelog log list --deleted" then shows what can be restored';
    throw askToAcceptLoss(silent, `no copy of log "${name}" is left, so it is deleted; ${hint}`, losses);
  }
  await withClient(values, (client) => client.logs.abandon(name));
  const sentence = `Deleted log "${name}", of which no replica was left.`;
  const offline = (await findTopicLogs(values, topic)).get(topic)?.offlinePartitions ?? [];
  const advice = offline.map((index) => `The topic remains, but ${describeOffline(topic, index)}`);
  printResult(values, { log: name, deleted: true, losses }, sentence, ...listLosses(losses), ...advice);
  return Exit.ok;
}

/** Removes the unreachable nodes that have most of a log's voters, and continues the log from a remaining one. */
async function continueFromSurvivor(
  { name, log, silent, removed, isOfTopic, leaderless }: Situation,
  values: OptionValues,
): Promise<ExitCode> {
  const { effect, losses: ownLosses } = await previewRecovery(log.name, values);
  const losses = [...ownLosses, ...(await lossesOfDependents(name, leaderless, values))];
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
async function replaceReplicas(
  { log, removed, leaderless }: Situation,
  values: OptionValues,
): Promise<ExitCode> {
  const { name, problem, remedy } = log;
  const preview = log.recovery === undefined ? null : await previewRecovery(name, values);
  if (preview?.effect === '' && removed.length === 0) {
    const reason = 'its replicas were repaired or have changed';
    throw new CliError(`log "${name}" was not recovered, because ${reason}: see sidelog cluster status`);
  }
  const recovery = preview?.effect || log.recovery;
  const losses = [...(preview?.losses ?? []), ...(await lossesOfDependents(name, leaderless, values))];
  if (values['accept-loss'] !== true || recovery === undefined) {
    const removal =
      removed.length > 0 ? ` The command also removes ${removed.join(', ')} from the cluster.` : '';
    const outcome = recovery === undefined ? '' : ` --accept-loss\nThen ${recovery}.${removal}`;
    const finding = log.leader !== '' && recovery !== undefined ? log.note : `${problem}.\nRemedy: ${remedy}`;
    const question = `nothing was changed. Log "${name}": ${finding}${outcome}`;
    throw new CliError([question, ...listLosses(losses)].join('\n'));
  }
  const { logUid, effect } = await withClient(values, async (client) => {
    for (const node of removed) await client.removeNode(node, { force: true });
    return client.logs.recover(name);
  });
  const result =
    logUid === ''
      ? { log: name, deleted: true, effect, losses }
      : { log: name, logUid, removed, effect, losses };
  const advice = logUid === '' ? [] : ['Restart its clients, because offsets may be reused.'];
  const details = [...listLosses(losses), ...describeRemoval(removed), ...advice];
  printResult(values, result, `Log "${name}": ${effect}.`, ...details);
  return Exit.ok;
}
