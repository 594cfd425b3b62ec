// `sidelog recover`: goes on with what one node has, when the majority of its cluster is permanently lost.
import { setImmediate as yieldTurn } from 'node:timers/promises';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { environmentName } from '../../start/config.ts';
import { planRecovery } from '../../node/recover.ts';
import { createAs, otherOwnerOf, type Owner } from '../../segment/disk/owner.ts';
import { syncParentDirectory } from '../../start/durable-directory.ts';
import { CliError, Exit } from '../command.ts';
import type { Command } from '../command.ts';
import { JSON_OPTION, printResult } from '../output/output.ts';
import { DATA_DIR_OPTION, newId, withDataDirectory } from './data-directory.ts';

export const recoverCommand: Command = {
  name: 'recover',
  summary: 'start a new cluster from this node, after most others are permanently lost',
  options: {
    'data-dir': DATA_DIR_OPTION,
    'accept-loss': { type: 'boolean', help: 'perform the recovery; without this flag the command only lists what would be kept and lost' },
    'audit-log': { type: 'string', hint: 'FILE', help: 'where to record it (default audit.log in the data directory)' },
    ...JSON_OPTION,
  },
  details: `If a majority of the nodes can come back, start them instead. Otherwise run this once, on the
node with the most data ("sidelog verify" shows how far each log goes). Then start that node
as usual, and the others with empty directories. Acknowledged records that never reached this
node are lost. Each log gets a new log_uid, so that clients notice.`,
  run: ({ values }) => withDataDirectory(values, async (disk) => {
    const plan = await planRecovery({ disk, newId, nowMs: Date.now(), yieldTurn });
    const { kept, lost, earlier, others, stopped, carryOut } = plan;
    const isDone = values['accept-loss'] === true;
    if (isDone) {
      const file = (values['audit-log'] as string | undefined) ?? (process.env[environmentName('auditLog')] || join(disk.root, 'audit.log'));
      // First, so that it never happens without a trace.
      audit(file, otherOwnerOf(disk.root), { dataDir: disk.root, kept, lost });
      for (const line of await carryOut()) process.stderr.write(`sidelog: ${line}\n`);
      process.stderr.write(`sidelog: LOSS ACCEPTED, and noted in ${file}: what only the other nodes had is gone. Start them only with empty directories\n`);
    }
    if (others.length > 0) {
      const effect = 'they stop serving once the recovered node starts at its old address, and the recovered cluster lacks the records that only they have';
      const advice = 'To read this directory beside a running cluster, start it at another address';
      process.stderr.write(`sidelog: if ${others.join(', ')} still run, ${effect}. ${advice}\n`);
    }
    for (const { name, uid } of earlier) {
      process.stderr.write(`sidelog: log "${name}" was being copied here anew, and the copy from before may have more. Within a week: sidelog log undelete ${uid} --as NAME\n`);
    }
    const effects = isDone ? [] : await plan.preview();
    const are = isDone ? 'are' : 'would be';
    printResult(
      values,
      { kept, lost, done: isDone, ...(effects.length > 0 && { effects }) },
      `Logs that ${are} kept: ${kept.join(', ') || 'none'}.`,
      `Logs that ${are} lost, because this node has no replica: ${lost.join(', ') || 'none'}.`,
      ...(effects.length > 0 ? ['Damage on this node would have these effects:'] : []),
      ...effects.map((effect) => `  - ${effect}`),
    );
    if (stopped.length > 0) {
      const advice = 'The node can start, and serves the other logs. See "sidelog verify"';
      throw new CliError(`these logs still cannot accept records: ${stopped.join('; ')}. ${advice}`, Exit.failed);
    }
    if (isDone) return Exit.ok;
    throw new CliError('nothing was changed. If the other nodes are permanently lost, add --accept-loss: what only they have is lost', Exit.failed);
  }),
};

/** Appends a synced line in the form of the server's audit log. Throws CliError. */
function audit(file: string, owner: Owner | null, facts: object): void {
  const subject = process.env['SUDO_USER'] ?? process.env['USER'];
  const entry = { time: new Date().toISOString(), event: 'loss accepted', subject, uid: process.getuid?.(), op: 'RECOVER', ...facts };
  try {
    // The server may append to the same file.
    createAs(owner, () => appendFileSync(file, `${JSON.stringify(entry)}\n`, { mode: 0o600, flush: true }));
    syncParentDirectory(file);
  } catch (error) {
    throw new CliError(`nothing was changed, because it cannot be noted (${(error as Error).message}): give another --audit-log`);
  }
}
