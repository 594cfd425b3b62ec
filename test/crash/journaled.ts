// Leaves a real data directory as a power cut can: with acknowledged records that only the write journal has.
import { readdirSync, readFileSync, truncateSync } from 'node:fs';
import { basename, join } from 'node:path';
import { NodeDisk } from '../../src/segment/disk/node-disk.ts';
import { decodeHead, segmentFirstIndex } from '../../src/segment/head.ts';
import { readWriteJournal } from '../../src/segment/write-journal/contents.ts';
import { type Server, until } from '../support/sidecar.ts';
import { type BusyLogs, untilJournalCounts } from './busy-logs.mjs';

/** The paths and marks of the segments that use the journal. */
function joinedSegments(dataDir: string) {
  const names = readdirSync(dataDir, { recursive: true, encoding: 'utf8' });
  const segments = names.filter((name) => name.endsWith('.seg')).map((name) => join(dataDir, name));
  return segments.flatMap((path) => {
    const bytes = readFileSync(path);
    const { mark } = decodeHead(bytes, bytes.length, segmentFirstIndex(basename(path)));
    return mark === null || mark.tag.member === 0 ? [] : [{ path, mark }];
  });
}

/** A log may have synced itself since its last copy, so not every moment qualifies. */
export async function pauseIfOnlyJournaled({ pid, dataDir }: Server): Promise<boolean> {
  process.kill(pid, 'SIGSTOP');
  await until(() => readFileSync(`/proc/${pid}/stat`, 'latin1').includes(') T '));
  const contents = (await readWriteJournal(new NodeDisk(dataDir, 'heap')))!;
  const isBehind = ({ mark }) =>
    [...contents.copiesOf(mark.tag.member)].some(({ position }) => position >= mark.end.position);
  if (joinedSegments(dataDir).some(isBehind)) return true;
  process.kill(pid, 'SIGCONT');
  return false;
}

/** Removes the bytes that no sync of a segment has covered. Returns the segments that use the journal. */
export function dropUnsynced(dataDir: string) {
  const segments = joinedSegments(dataDir);
  for (const { path, mark } of segments) truncateSync(path, mark.end.position);
  return segments;
}

/** Keeps the logs busy until the journal has many frames, kills the server, and drops what was not synced. */
export async function cutPowerUnderLoad(server: Server, logs: BusyLogs): Promise<void> {
  const kill = async (): Promise<void> => {
    await untilJournalCounts(server.address, 'frames_total', 30);
    await until(() => pauseIfOnlyJournaled(server));
    await server.end('SIGKILL');
  };
  await Promise.all([logs.writeUntilKilled(server.port), kill()]);
  dropUnsynced(server.dataDir);
}
