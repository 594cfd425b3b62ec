// The write journal in the real program: busy logs, kill -9, the offline commands, and the replay.
import { readdirSync, readFileSync, truncateSync } from 'node:fs';
import { basename, join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { decodeHead, segmentFirstIndex } from '../../src/segment/head.ts';
import { endAll, run, type Server, serve, until } from '../support/sidecar.ts';
import { BusyLogs, hasReplayed, journalMetric, untilJournalCounts } from './busy-logs.mjs';

const test = suite('crash/write-journal');
test.after.each(endAll);

async function sidelog(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await run(args);
  assert.is(code, 0, stdout + stderr);
  return stdout;
}

async function dump(path: string) {
  const lines = (await sidelog('dump', path)).trimEnd().split('\n');
  return lines.map((line) => JSON.parse(line));
}

async function journalStatus({ address }: Server) {
  return (await (await fetch(`http://${address}/status`)).json()).writeJournal;
}

function journalFiles(dataDir: string): string[] {
  return readdirSync(dataDir).filter((name) => name.startsWith('write-journal'));
}

/** Removes what a power cut could remove from the segments that use the journal. Returns their paths and marks. */
function dropUnsyncedBytes(dataDir: string) {
  const names = readdirSync(dataDir, { recursive: true, encoding: 'utf8' });
  const segments = names.filter((name) => name.endsWith('.seg')).map((name) => join(dataDir, name));
  return segments.flatMap((path) => {
    const bytes = readFileSync(path);
    const { mark } = decodeHead(bytes, bytes.length, segmentFirstIndex(basename(path)));
    if (mark === null || mark.tag.member === 0) return [];
    truncateSync(path, mark.end.position);
    return [{ path, mark }];
  });
}

async function checkReportsThenKill(server: Server): Promise<void> {
  await untilJournalCounts(server.address, 'write_groups_total', 100);
  const { isRunning, frames, writeGroups } = await journalStatus(server);
  assert.ok(isRunning && frames > 0 && writeGroups > frames, `${writeGroups} groups in ${frames} frames`);
  assert.is(await journalMetric(server.address, 'running'), 1);
  assert.ok((await journalMetric(server.address, 'frames_total')) >= frames);
  await server.end('SIGKILL');
}

test('after kill -9, verify, dump and a restart find the records that only the journal has', async () => {
  const logs = new BusyLogs(12);
  const first = await serve();
  const { dataDir } = first;
  await logs.create(first.port);
  assert.equal(journalFiles(dataDir), []);
  await Promise.all([logs.writeUntilKilled(first.port), checkReportsThenKill(first)]);
  const segments = dropUnsyncedBytes(dataDir);

  await sidelog('verify', '--data-dir', dataDir);
  const [head, ...lines] = await dump(join(dataDir, 'write-journal.a'));
  const copy = lines.findLast(({ kind, member, position }) =>
    segments.some(
      ({ mark }) => kind === 'copy' && mark.tag.member === member && position >= mark.end.position,
    ),
  );
  assert.ok(copy, 'the journal has a batch that its segment lacks');
  const { path, mark } = segments.find(({ mark }) => mark.tag.member === copy.member)!;
  assert.equal(head, { kind: 'head', journalId: mark.tag.journalId });
  assert.is((await dump(path)).at(-1).position, copy.position + copy.size);
  assert.equal(journalFiles(dataDir), ['write-journal.a', 'write-journal.b']);

  const second = await serve({ dataDir });
  await until(() => hasReplayed(second.output.stderr));
  assert.equal(journalFiles(dataDir), []);
  assert.is((await journalStatus(second)).isRunning, false);
  assert.is(await journalMetric(second.address, 'running'), 0);
  assert.is(await logs.countLost(second.port), 0);
});

test.run();
