// What `sidelog log describe` shows about compaction, and how other commands find out that a log is compacted.
import { type Client, type CompactionStatus, SidelogError } from '../../client/client.ts';
import { printable } from '../../text/printable.ts';
import { formatSize } from '../../text/units.ts';
import { ignoreError } from '../../wire/errors.ts';

/** Callers only choose their wording by the result, so it is null if the server cannot tell. */
export async function isCompacted(client: Client, log: string): Promise<boolean | null> {
  if (client.server?.features.compaction !== true) return false;
  return client.logs.settings(log).then(({ compact }) => compact === true, ignoreError(SidelogError, null));
}

/** Resolves with null if the log's leader does not respond. */
export function compactionStatus(client: Client, log: string): Promise<CompactionStatus | null> {
  return client.logs.compaction(log).catch(ignoreError(SidelogError, null));
}

/** Returns the rows of the table of fields. */
export function compactionRows(status: CompactionStatus): string[][] {
  const { countedMs, liveKeys, liveBytes, garbageBytes, keylessExpired, overdueNodes, failure } = status;
  const counts = [
    ['live keys', `${liveKeys.toLocaleString('en')} (${formatSize(liveBytes)})`],
    ['garbage', formatSize(garbageBytes)],
    ['counted at', new Date(countedMs).toISOString()],
  ];
  const { tableStart, keylessRetained } = status;
  return [
    ...(tableStart === undefined ? [] : [['table start', String(tableStart)]]),
    ...(countedMs === 0 ? [['live keys', 'not counted yet']] : counts),
    ...(keylessRetained === undefined
      ? []
      : [['retained without a key', keylessRetained.toLocaleString('en')]]),
    ['expired without a key', keylessExpired.toLocaleString('en')],
    ['erasure overdue on', overdueNodes.join(', ') || 'none'],
    ...(failure === '' ? [] : [['compaction stopped', printable(failure)]]),
  ];
}
