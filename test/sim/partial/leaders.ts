// Checks that leaders stay where they are, or stay away from certain nodes.
import type { Cluster } from '../cluster.ts';
import { demand } from '../core/failure.ts';
import { SECOND_US, type Site } from '../operator/site.ts';

const LOOK_US = SECOND_US / 4;

/** Lets `seconds` pass. None of `nodes` may become the leader of a log that it does not lead now. */
export async function noneGainsLead(site: Site, cluster: Cluster, nodes, seconds: number): Promise<void> {
  const leaderOf = (log) => cluster.leader(log)?.node;
  const before = new Map(cluster.logs.map((log) => [log, leaderOf(log)]));
  for (let us = 0; us < seconds * SECOND_US; us += LOOK_US) {
    await site.pass(LOOK_US);
    for (const [log, former] of before) {
      const leader = leaderOf(log);
      const hasGained = former !== undefined && leader !== former && nodes.includes(leader);
      demand(!hasGained, 'stable leaders', () => `${log.name} moved from ${former.name} to ${leader.name}`);
    }
  }
}
