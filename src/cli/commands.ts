// All commands, in the order of the help.
import { backupCommands } from './offline/backup.ts';
import { benchCommand } from './bench/command.ts';
import { bucketCommands } from './bucket/commands.ts';
import { certsCommands } from './certs.ts';
import type { Command } from './command.ts';
import { clusterCommands } from './cluster.ts';
import { completionCommand } from './completion.ts';
import { consumeCommand } from './consume.ts';
import { dumpCommand } from './offline/dump.ts';
import { groupCommands } from './groups/group.ts';
import { workCommand } from './groups/work.ts';
import { forwardCommands } from './forwards/commands.ts';
import { senderCommands } from './senders/commands.ts';
import { levelCommand } from './level.ts';
import { logCommands } from './log.ts';
import { nearest } from '../text/nearest.ts';
import { playgroundCommand } from './playground.ts';
import { positionCommands } from './position.ts';
import { policyCommand } from './policy.ts';
import { produceCommand } from './produce.ts';
import { readyCommand } from './ready.ts';
import { recoverCommand } from './offline/recover.ts';
import { runCommand } from './run.ts';
import { scheduleCommands } from './schedules/commands.ts';
import { serveCommand } from './serve.ts';
import { statusCommand } from './status.ts';
import { tokenCommands } from './token.ts';
import { verifyCommand } from './offline/verify.ts';

export const COMMANDS: readonly Command[] = [
  serveCommand,
  runCommand,
  playgroundCommand,
  completionCommand(() => COMMANDS),
  produceCommand,
  consumeCommand,
  ...scheduleCommands,
  ...logCommands,
  ...positionCommands,
  workCommand,
  ...groupCommands,
  ...forwardCommands,
  ...senderCommands,
  statusCommand,
  readyCommand,
  levelCommand,
  benchCommand,
  ...clusterCommands,
  ...certsCommands,
  ...tokenCommands,
  policyCommand,
  verifyCommand,
  ...backupCommands,
  recoverCommand,
  dumpCommand,
  ...bucketCommands,
];

/** The groups of the help, each by its first command. */
export const HEADINGS: ReadonlyMap<Command | undefined, string> = new Map([
  [serveCommand, 'start'], [produceCommand, 'append and read'], [logCommands[0], 'logs and positions'], [statusCommand, 'a running server'],
  [workCommand, 'workers that share a log'],
  [clusterCommands[0], 'a cluster'], [certsCommands[0], 'security'], [verifyCommand, 'a data directory'],
  [forwardCommands[0], 'forwards'], [bucketCommands[0], 'a bucket'],
]);

/** The command that was probably meant: its words are mistyped, in the wrong order, or only the second was given. */
export function intendedCommand([one = '', two = '']: readonly string[]): string | null {
  const names = COMMANDS.map(({ name }) => name.split(' '));
  // `logs` is nearly always a slip for `log`.
  if (nearest(two, ['level']) !== null && one.startsWith('log')) return levelCommand.name;
  const first = nearest(one, [...new Set(names.map(([word]) => word!))].filter((word) => word !== 'logs'));
  if (first === null) {
    const swapped = names.find(([group, verb]) => verb === one && group === two) ?? names.find(([, verb]) => verb === one);
    return swapped?.join(' ') ?? null;
  }
  const second = nearest(two, names.filter(([word]) => word === first).flatMap(([, word]) => word ?? []));
  if (second !== null) return `${first} ${second}`;
  return first === one ? null : first;
}
