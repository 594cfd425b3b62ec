// `sidelog cluster abandon`: frees a node that has promised itself to a founder who is gone (catalog/founding.ts). Only a
// person can know that: a founder that is merely silent may have founded the cluster.
import type { Disk } from '../../index/disk.ts';
import { isMember } from '../../node/cluster/belonging.ts';
import { keepIdentity, readIdentity } from '../../node/identity.ts';
import { CliError, Exit } from '../command.ts';
import type { Command } from '../command.ts';
import { confirm } from '../log/log.ts';
import { JSON_OPTION, printResult } from '../output/output.ts';
import { DATA_DIR_OPTION, withDataDirectory } from './data-directory.ts';

export const abandonCommand: Command = {
  name: 'cluster abandon',
  summary: 'reset a stopped node whose cluster was never formed because its first node is lost',
  options: {
    'data-dir': DATA_DIR_OPTION,
    yes: { type: 'boolean', help: 'do not ask for confirmation' },
    ...JSON_OPTION,
  },
  details: 'Use this on a node that never joined a cluster, when its log tells you to. The command deletes nothing.',
  run: ({ values }) => withDataDirectory(values, async (disk) => {
    const abandoned = await abandonFounder(disk, () => confirm(values, 'should the founder come back with its data directory, there may be two clusters'));
    const waits = abandoned ? 'no longer waits for its founder' : 'waits for no founder, so nothing changed';
    printResult(values, { abandoned }, `This node ${waits}.`);
    return Exit.ok;
  }),
};

/** Resolves with false if the node waits for no founder. Rejects like `confirmed`, before anything is changed. */
export async function abandonFounder(disk: Disk, confirmed: () => Promise<unknown>): Promise<boolean> {
  const identity = await readIdentity(disk);
  if (await isMember(disk, identity)) throw new CliError('this node is in a cluster already; if the other nodes are permanently lost, see sidelog recover');
  const { founding } = identity;
  if (founding?.promise == null) return false;
  await confirmed();
  await keepIdentity(disk, { ...identity, founding: { ...founding, promise: null } });
  return true;
}
