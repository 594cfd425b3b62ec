// `sidelog position seek`: moves a position in all partitions of a topic, or in one log.
//
// Invariant: no position changes until every partition has a plan. After a failure, the output says what has changed.
import type { Client } from '../../client/client.ts';
import { didYouMean } from '../../text/nearest.ts';
import { CliError, type Command, type CommandInput, Exit, type ExitCode } from '../command.ts';
import { CONNECTION_OPTIONS, connectOptions, explain, withClient } from '../connection.ts';
import { resolveMoments } from '../consume/moment.ts';
import { Interrupt } from '../interrupt.ts';
import { confirm } from '../log/log.ts';
import { JSON_OPTION } from '../output/output.ts';
import { writeStderr, writeWarning } from '../output/stdout.ts';
import { listConsumerGroups } from '../topics/consumers.ts';
import { applyMove, type Failure } from './apply.ts';
import { findPartitions, mapPartitions, type Partition } from './partitions.ts';
import { type Move, planMove, type Seek } from './plan.ts';
import { namesOf, type Outcome, printOutcomes, printUndo, warnOfRange } from './report.ts';
import { parseTarget, type Target } from './target.ts';
import { describeNewName, describeRunning } from './warnings.ts';

export const seekCommand: Command = {
  name: 'position seek',
  operands: 'LOG NAME WHERE',
  summary: "move a position or a Kafka group to a time, the start or the end, in all of a topic's partitions",
  arity: [3, 3],
  options: {
    'dry-run': { type: 'boolean', help: 'show the previous and new offsets, and change nothing' },
    kafka: { type: 'boolean', help: 'treat NAME as a Kafka group, even if no Kafka client has committed it' },
    yes: {
      type: 'boolean',
      help: 'do not ask if the group is running, or if --drop-read may delete records',
    },
    ...JSON_OPTION,
    ...CONNECTION_OPTIONS,
  },
  details: `WHERE is start, end, an age such as 10m, a time, an offset of one log, a list of PARTITION=OFFSET, or none
to delete the position. Stop the consumers first. The command prints the previous offsets, and how to restore them.
  sidelog position seek orders billing 10m --dry-run
  sidelog position seek orders billing 2026-01-31T12:00:00Z
  sidelog position seek orders billing 0=120,3=95`,
  run(input) {
    const target = parseTarget(input.operands[2]!);
    return withClient(input.values, (client) => seek(client, input, target));
  },
};

interface Plan {
  readonly seek: Seek;
  readonly moves: readonly Move[];
  /** The effects that need a confirmation. */
  readonly risks: readonly string[];
}

async function seek(client: Client, input: CommandInput, target: Target): Promise<ExitCode> {
  const { values, operands } = input;
  const [log, name] = operands as [string, string];
  const partitions = selectPartitions(log, await findPartitions(client, log), target);
  const plan = await makePlan(client, input, target, partitions).catch((cause: unknown) => {
    const error = explain(cause);
    throw error instanceof CliError
      ? new CliError(`nothing was moved: ${error.message}`, error.exitCode)
      : error;
  });
  if (values['dry-run'] === true || values['yes'] === true) plan.risks.forEach(writeWarning);
  if (values['dry-run'] === true) {
    const outcomes = plan.moves.map((move): Outcome => ({ ...move, result: 'dry run' }));
    printOutcomes(values, name, outcomes);
    return Exit.ok;
  }
  for (const risk of plan.risks) await confirm(values, risk);
  return applyPlan(plan, log);
}

/** Throws CliError. */
function selectPartitions(
  log: string,
  partitions: readonly Partition[],
  target: Target,
): readonly Partition[] {
  if (target.kind === 'offset' && target.offset !== null && partitions[0]!.partition !== null) {
    const remedy = `give start, end, a time, or a list such as 0=${target.offset},1=${target.offset}`;
    throw new CliError(`each partition of the topic "${log}" has its own offsets: ${remedy}`, Exit.usage);
  }
  if (target.kind !== 'list') return partitions;
  const unknown = [...target.offsets.keys()].find((index) => index >= partitions.length);
  if (unknown !== undefined) throw new CliError(`"${log}" has no partition ${unknown}`);
  return partitions.filter(({ partition }) => target.offsets.has(partition ?? 0));
}

/** Also prints the warnings that need no confirmation. */
async function makePlan(
  client: Client,
  { values, operands }: CommandInput,
  target: Target,
  partitions: readonly Partition[],
): Promise<Plan> {
  const [log, name] = operands as [string, string];
  const moments = target.kind === 'time' ? [target.moment, { agoMs: 0 }] : [];
  const [timeMs, nowMs = 0] = await resolveMoments(connectOptions(values), moments);
  const groups = await listConsumerGroups(values, log);
  const group = groups.find((one) => one.group === name);
  const running = describeRunning(group);
  const { compact, dropRead } = await client.logs.settings(log);
  const isCompacted = compact === true;
  const isKafka =
    values['kafka'] === true ||
    running !== null ||
    (group?.kafka ?? (isCompacted && (await hasKafkaOffsets(client, partitions, name))));
  const seek = { client, values, name, target, timeMs, isKafka, isCompacted };
  const moves = await mapPartitions(partitions, (partition) => planMove(seek, partition));
  if (group === undefined && moves.every(({ previous, deletesSoft }) => previous === null && !deletesSoft)) {
    const others = groups.map((one) => one.group);
    const isCreated = moves.some(({ offset }) => offset !== null);
    writeWarning(
      isCreated
        ? describeNewName(log, name, others)
        : `"${log}" has no position "${name}"${didYouMean(name, others)}`,
    );
    if (isCreated && dropRead)
      writeWarning('with --drop-read, a position that no consumer advances keeps all later records');
  }
  warnOfRange(seek, moves, nowMs);
  const releasing = dropRead ? moves.filter(releasesRecords) : [];
  const loss = `--drop-read may permanently delete the records that "${name}" has not read in ${namesOf(releasing)}`;
  return {
    seek,
    moves,
    risks: [...(running === null ? [] : [running]), ...(releasing.length > 0 ? [loss] : [])],
  };
}

/** Recognizes a Kafka group that the server has not listed, by its positions in a compacted topic. */
async function hasKafkaOffsets(
  client: Client,
  partitions: readonly Partition[],
  name: string,
): Promise<boolean> {
  const lists = await mapPartitions(partitions, ({ log }) => client.positions.list(log));
  return lists.flat().some((position) => position.name === name && position.kafka !== undefined);
}

function releasesRecords({ previous, offset, deletesSoft, logStart, committedEnd }: Move): boolean {
  if (previous === null && offset === null && !deletesSoft) return false;
  return (offset ?? committedEnd) > Math.max(previous ?? 0, logStart);
}

/** Stops at the first failure, or after Ctrl-C. */
async function applyPlan({ seek, moves }: Plan, log: string): Promise<ExitCode> {
  const interrupt = new Interrupt();
  const outcomes: Outcome[] = [];
  let failed: (Failure & { readonly log: string }) | null = null;
  for (const move of moves) {
    if (failed !== null || interrupt.raised) {
      outcomes.push({ ...move, result: 'not moved' });
      continue;
    }
    const applying = applyMove(seek, move);
    if (!(await interrupt.finish(applying))) {
      outcomes.push({ ...move, result: 'unknown' });
      continue;
    }
    const failure: Failure | null = await applying;
    if (failure !== null) failed = { ...failure, log: move.log };
    outcomes.push({ ...move, result: resultOf(move, failure) });
  }
  printOutcomes(seek.values, seek.name, outcomes);
  printUndo(log, seek.name, outcomes);
  if (failed === null) return interrupt.done();
  const moved = outcomes.filter(({ result }) => result === 'moved');
  const state = failed.isOutcomeUnknown ? 'may or may not have been moved' : 'was not moved';
  writeStderr(`sidelog: the position was moved in ${namesOf(moved) || 'no partition'}\n`);
  const { message, exitCode } = failed.error;
  throw new CliError(`the position in ${failed.log} ${state}: ${message}`, exitCode);
}

function resultOf({ previous, offset, deletesSoft }: Move, failure: Failure | null): Outcome['result'] {
  if (failure !== null) return failure.isOutcomeUnknown ? 'unknown' : 'not moved';
  return previous === offset && !deletesSoft ? 'unchanged' : 'moved';
}
