// The write journal in the real program: busy logs, kill -9, the offline commands, and the replay.
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, run, type Server, serve, skipUnless, until } from '../support/sidecar.ts';
import { BusyLogs, hasReplayed, journalMetric, untilJournalCounts } from './busy-logs.mjs';
import { dropUnsynced, pauseIfOnlyJournaled } from './journaled.ts';

const suiteTest = suite('crash/write-journal');
suiteTest.after.each(endAll);
const test = skipUnless(process.platform === 'linux', 'the write journal needs Linux')
  ? suiteTest
  : suiteTest.skip;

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

async function checkReportsThenKill(server: Server): Promise<void> {
  await untilJournalCounts(server.address, 'write_groups_total', 100);
  await until(async () => {
    const { isRunning, frames, writeGroups } = await journalStatus(server);
    return isRunning && writeGroups > frames;
  });
  assert.is(await journalMetric(server.address, 'running'), 1);
  assert.ok((await journalMetric(server.address, 'frames_total')) > 0);
  await until(() => pauseIfOnlyJournaled(server));
  await server.end('SIGKILL');
}

test('after kill -9, verify, dump and a restart find the records that only the journal has', async () => {
  const logs = new BusyLogs(12);
  const first = await serve();
  const { dataDir } = first;
  await logs.create(first.port);
  assert.equal(journalFiles(dataDir), []);
  await Promise.all([logs.writeUntilKilled(first.port), checkReportsThenKill(first)]);
  const segments = dropUnsynced(dataDir);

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

suiteTest.run();
