// `sidelog upgrade finalize`: raises the active version of a cluster or of a single node.
import type { ClusterStatus } from '../../node/cluster/report.ts';
import { fetchCluster } from './page.ts';
import { describeGrowth } from './replica-growth.ts';
import { Exit } from '../command.ts';
import type { Command } from '../command.ts';
import { CONNECTION_OPTIONS, connectOptions, withClient } from '../connection.ts';
import type { ServerOptions } from '../connection.ts';
import { confirm } from '../log/log.ts';
import { JSON_OPTION, printResult } from '../output/output.ts';
import { fetchPage } from '../page.ts';

type Versions = Pick<ClusterStatus, 'activeVersion' | 'newestVersion'>;

export const finalizeUpgradeCommand: Command = {
  name: 'upgrade finalize',
  summary: "enable this release's new features; you cannot downgrade afterwards",
  options: {
    yes: { type: 'boolean', help: 'do not ask for confirmation' },
    ...JSON_OPTION,
    ...CONNECTION_OPTIONS,
  },
  details: `Until you run this, nodes write only formats that the previous release can read, and features that need
newer formats are refused. The command fails while any node, even a dead one, runs an older release.

With five or more servers, active version 10 gives each log five replicas, unless it has its own
--replication. The command first prints how much disk space that needs.`,
  async run({ values }) {
    const versions = await fetchVersions(connectOptions(values));
    const { activeVersion, newestVersion } = versions;
    if (newestVersion <= activeVersion) {
      const sentence = `The active version is ${activeVersion}, and no node runs a build with a newer one.`;
      printResult(values, { activeVersion, upgraded: false }, sentence);
      return Exit.ok;
    }
    const growth = 'logs' in versions ? describeGrowth(versions) : null;
    if (growth !== null) process.stderr.write(`sidelog: ${growth}\n`);
    await confirm(
      values,
      `this cannot be undone: from active version ${newestVersion} on, older builds are refused`,
    );
    await withClient(values, (client) => client.upgradeCluster(newestVersion));
    const sentence = `The active version is now ${newestVersion}.`;
    printResult(values, { activeVersion: newestVersion, upgraded: true }, sentence);
    return Exit.ok;
  },
};

/** A single node has no /cluster. */
async function fetchVersions(server: ServerOptions): Promise<Versions | ClusterStatus> {
  const status = await fetchPage<Versions & { peers: unknown[] }>(server, '/status', 'peers');
  const { activeVersion, newestVersion, peers } = status;
  return peers.length > 0 ? fetchCluster(server) : { activeVersion, newestVersion };
}
