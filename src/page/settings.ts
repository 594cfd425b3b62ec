// A log's settings, from the JSON API.
import type { LogDescription } from '../client/types.ts';
import { fetchOfLog } from './api.ts';
import { facts, heading, show, small } from './dom.ts';
import { duration, isoTime, size } from './format.ts';
import { currentRoute } from './route.ts';

const REFRESH_MS = 5000;

interface Description extends LogDescription {
  readonly contentType: string | null;
  readonly ttlSeconds: number | null;
  readonly expiresAtMs: number | null;
  readonly closed: boolean;
  readonly budgetBytes: number;
  readonly dropRead: boolean;
  readonly keyIndex: boolean;
}

let pending = { log: '', dueMs: 0 };

/**
 * Cheap to call often: it sends a request only if the log has changed or REFRESH_MS has passed since the last
 * response.
 */
export async function refreshSettings(log: string): Promise<void> {
  if (log === pending.log && performance.now() < pending.dueMs) return;
  if (log !== pending.log) show('settings');
  const current = { log, dueMs: Number.POSITIVE_INFINITY };
  pending = current;
  if (log === '') return;
  const result = await fetchOfLog<Description>(log);
  current.dueMs = performance.now() + REFRESH_MS;
  if (log !== currentRoute().log) return;
  show('settings', heading('Settings'), typeof result === 'string' ? small(result) : facts(pairsOf(result)));
}

function durabilityOf({ durability, intervalMs }: Description): string {
  if (durability === 'fsync') return 'fsync: synced before each acknowledgement';
  return durability === 'interval' ? `interval: synced every ${duration(intervalMs)}` : durability;
}

function pairsOf(log: Description): [string, string][] {
  const limits = [log.retainMs > 0 && duration(log.retainMs), log.retainBytes > 0 && size(log.retainBytes)];
  const replicas = log.replicas.map(({ node, role }) => {
    if (node === log.leader) return `${node} (leader)`;
    return role === 'voter' ? node : `${node} (${role})`;
  });
  const pairs: [string, string | false | null][] = [
    ['Durability', durabilityOf(log)],
    ['Replicas', replicas.join(', ')],
    ['Retention', limits.filter(Boolean).join(' or ') || 'unlimited'],
    ['Budget', log.budgetBytes > 0 ? size(log.budgetBytes) : 'none'],
    ['Delete after reading', log.dropRead ? 'yes' : 'no'],
    ['Key index', log.keyIndex ? 'on' : 'off'],
    ['Segment size', size(log.segmentBytes)],
    ['Compressions', log.compressions.join(', ')],
    ['Content type', log.contentType],
    ['Expires', log.ttlSeconds !== null && `after ${duration(log.ttlSeconds * 1000)} without use`],
    ['Expires', log.expiresAtMs !== null && isoTime(log.expiresAtMs)],
    ['Closed', log.closed && 'yes, appends are rejected'],
    ['Created', isoTime(log.created)],
    ['Log UID', log.logUid],
  ];
  return pairs.filter((pair): pair is [string, string] => typeof pair[1] === 'string');
}
