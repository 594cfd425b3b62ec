// `sidelog cluster upgrade`: raises the active version of a cluster or of a single node.
import { fetchCluster } from './page.ts';
import { Exit } from '../command.ts';
import type { Command } from '../command.ts';
import { CONNECTION_OPTIONS, connectOptions, withClient } from '../connection.ts';
import type { ServerOptions } from '../connection.ts';
import { confirm } from '../log.ts';
import { JSON_OPTION, printResult } from '../output.ts';
import { fetchPage } from '../page.ts';

interface Versions {
  readonly activeVersion: number;
  readonly newestVersion: number;
}

export const clusterUpgradeCommand: Command = {
  name: 'cluster upgrade',
  summary: 'let a cluster or a single node use what is new in the build that it runs',
  options: {
    yes: { type: 'boolean', help: 'do not ask for confirmation' },
    ...JSON_OPTION,
    ...CONNECTION_OPTIONS,
  },
  details: `Raises the active version. Until then nodes write only what the release before understands, and features
that need more are refused. Refused while any node, also a dead one, has an older build.`,
  async run({ values }) {
    const { activeVersion, newestVersion } = await fetchVersions(connectOptions(values));
    if (newestVersion <= activeVersion) {
      const sentence = `The active version is ${activeVersion}, and no node runs a build with a newer one.`;
      printResult(values, { activeVersion, upgraded: false }, sentence);
      return Exit.ok;
    }
    await confirm(values, `there is no way back: from version ${newestVersion} on, older builds are refused`);
    await withClient(values, (client) => client.upgradeCluster(newestVersion));
    const sentence = `The active version is now ${newestVersion}.`;
    printResult(values, { activeVersion: newestVersion, upgraded: true }, sentence);
    return Exit.ok;
  },
};

/** A node that takes no peers has no /cluster, and older builds have no versions in /status. */
async function fetchVersions(server: ServerOptions): Promise<Versions> {
  const status = await fetchPage<Partial<Versions> & { peers: unknown[] }>(server, '/status', 'peers');
  const { activeVersion, newestVersion, peers } = status;
  if (peers.length > 0 || activeVersion === undefined || newestVersion === undefined)
    return fetchCluster(server);
  return { activeVersion, newestVersion };
}
