// Explains why records were not delivered in time, and suggests a remedy. A request that waits for a leader
// times out without any response from the server, so this module queries the cluster status.
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, ErrorCode, SidelogError } from '../../client/client.ts';
import type { Status } from '../../monitor/status.ts';
import { printable } from '../../text/printable.ts';
import { fetchCluster } from '../cluster/page.ts';
import type { ServerOptions } from '../connection.ts';
import { fetchPage } from '../page.ts';

export const NO_ANSWER = '; the server did not answer; see: sidelog cluster status';
const PING_MS = 1500;

/**
 * True if the records timed out and the server does not respond to a ping either. Further queries to it would
 * be slow.
 */
export async function isServerSilent(client: Client, error: unknown): Promise<boolean> {
  if (!(error instanceof SidelogError) || error.code !== ErrorCode.TIMED_OUT) return false;
  if (error.cause !== undefined) return false;
  const answered = client.ping().catch(() => undefined);
  return (await Promise.race([answered, sleep(PING_MS, 'silent')])) === 'silent';
}

/** Returns text to append to the error message, or '' if there is nothing to add. */
export async function whyUndelivered(server: ServerOptions, log: string, error: unknown): Promise<string> {
  if (!(error instanceof SidelogError) || error.code !== ErrorCode.TIMED_OUT) return '';
  const refusal = error.cause instanceof SidelogError ? error.cause.code : null;
  if (refusal === ErrorCode.STORAGE_FULL) return "; free some space on the server, or raise the log's budget";
  // The cluster status is unavailable on a single node, or if this user lacks permission for it.
  const status = await fetchCluster(server).catch(() => null);
  const found = status?.logs.find(({ name, isDeleted }) => name === log && !isDeleted);
  if (found !== undefined && !found.isServed) return `; ${found.problem}; ${found.remedy}`;
  return refusal === null ? whyUnanswered(server) : '';
}

/** Checks the bucket status, because an append that is waiting for the bucket also gets no response. */
async function whyUnanswered(server: ServerOptions): Promise<string> {
  const bucket = (await fetchPage<Status>(server, '/status', 'stopped').catch(() => null))?.bucket;
  if (bucket?.ack !== 'bucket' || bucket.problem === '') return NO_ANSWER;
  return `; acks wait for the bucket: ${printable(bucket.problem)}`;
}
