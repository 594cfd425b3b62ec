// The interface through which a feature of release 0.11 takes part in an upgrade from 0.10 and a rollback.
import type { Client } from '../../../src/client/client.ts';
import type { ClusterNode } from '../../support/cluster.ts';
import type { Build } from '../release.ts';

export const DAY_MS = 86_400_000;
export const WAIT_MS = 60_000;

export interface Deployment {
  readonly addresses: readonly string[];
  /** This build's library, connected to all nodes. */
  readonly client: Client;
  /** The build of the node that leads the logs. */
  readonly leader: Build;
  /** A single node that mirrors `Feature.mirroredLogs`. It changes its build after the last node. */
  readonly standby: ClusterNode;
  startStandby(): Promise<unknown>;
}

export interface Feature {
  /** The logs whose leadership moves to each node that has changed its build. */
  readonly logs: readonly string[];
  readonly mirroredLogs?: readonly string[];
  /** The server flags that only this build accepts. */
  readonly newFlags?: readonly string[];
  /** Runs once, on the release. */
  create(deployment: Deployment): Promise<void>;
  /** Runs below active version 10, after each change of a build. It tries to make the leader store the new formats. */
  useBeforeFinalize(deployment: Deployment): Promise<void>;
  /** Stores the feature's new state. Every process is killed afterwards. */
  useAfterFinalize(deployment: Deployment): Promise<void>;
  /** Runs after the restart. */
  check(deployment: Deployment): Promise<void>;
}

/** Claims and completes the group's next job, and returns its value. */
export async function finishJob(client: Client, log: string, group: string): Promise<string> {
  const [job] = await client.claim(log, group, { limit: 1, maxWaitMs: 10_000 });
  if (job === undefined) throw new Error(`the group ${group} of ${log} must have a job`);
  await client.settle(log, group, { token: job.token });
  return String(job.record.value);
}

/** Calls `work` for each number from `from` to below `to`, with many calls in flight. */
export async function inBulk(from: number, to: number, work: (i: number) => Promise<unknown>): Promise<void> {
  for (let first = from; first < to; first += 500) {
    await Promise.all(Array.from({ length: Math.min(500, to - first) }, (_, i) => work(first + i)));
  }
}
