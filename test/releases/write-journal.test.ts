// Release 0.7 would ignore a write journal, so the journal must not exist until that release refuses the directory.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { WRITE_JOURNAL_VERSION } from '../../src/node/active-version.ts';
import { BusyLogs, hasReplayed, journalMetric, untilJournalCounts } from '../crash/busy-logs.mjs';
import { cutPowerUnderLoad } from '../crash/journaled.ts';
import { endAll, run, type Server, serve, skipUnless, until } from '../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';
import { current, testEachRelease } from './release.ts';

const test = suite('releases/write-journal');
test.after.each(endAll);

function hasJournal({ dataDir }: Server): boolean {
  return ['a', 'b'].some((suffix) => existsSync(join(dataDir, `write-journal.${suffix}`)));
}

async function killAfter(server: Server, logs: BusyLogs, work: () => Promise<void>): Promise<void> {
  await Promise.all([logs.writeUntilKilled(server.port), work().then(() => server.end('SIGKILL'))]);
}

/** Waits until the load would have started the journal, and checks that only the version prevents it. */
async function checkJournalIsHeldBack(server: Server, logs: BusyLogs): Promise<void> {
  const status = async () => (await (await fetch(`http://${server.address}/status`)).json()).writeJournal;
  await until(async () => (await status()).isNeeded, 30_000);
  const target = logs.knownCount + 1000;
  await until(() => logs.knownCount >= target, 30_000);
  const { isRunning, reason } = await status();
  assert.is(isRunning, false);
  assert.match(reason, /needs active version 7.*sidelog upgrade finalize/);
  if (skipUnless(hasTerminal, 'the summary of `sidelog status` needs a terminal, which `script` provides')) {
    const { screen } = await onTerminal(['status', '--to', server.address]);
    assert.match(screen, 'each log syncs its own file, because the write journal needs active version 7');
  }
  assert.is(await journalMetric(server.address, 'frames_total'), 0);
  assert.not(hasJournal(server));
}

testEachRelease(
  test,
  'a rollback after kill -9 works until `upgrade finalize` lets the write journal start',
  async ({ program }) => {
    const logs = new BusyLogs(64);
    const original = await serve({ program });
    const { dataDir } = original;
    await logs.create(original.port);
    assert.is(await original.end(), 0);

    const updated = await serve({ dataDir });
    await killAfter(updated, logs, () => checkJournalIsHeldBack(updated, logs));
    assert.not(hasJournal(updated));
    const rolledBack = await serve({ program, dataDir });
    await logs.adopt(rolledBack.port);
    assert.is(await rolledBack.end(), 0);

    const upgraded = await serve({ dataDir });
    await killAfter(upgraded, logs, async () => {
      await checkJournalIsHeldBack(upgraded, logs);
      await current.command(['upgrade', 'finalize', '--yes', '--to', upgraded.address]);
      await untilJournalCounts(upgraded.address, 'write_groups_total', 500);
    });
    const refusal = await run(['serve', '--data-dir', dataDir, '--listen', '127.0.0.1:0'], { program });
    assert.ok(refusal.code > 0, refusal.stderr);
    assert.match(refusal.stderr, /has active version \d+.*use a newer sidelog/);
    assert.ok(hasJournal(upgraded));

    const restarted = await serve({ dataDir });
    await until(() => hasReplayed(restarted.output.stderr));
    assert.is(await logs.countLost(restarted.port), 0);
  },
  ({ activeVersion }) => activeVersion === WRITE_JOURNAL_VERSION - 1,
);

testEachRelease(
  test,
  'the write journal that it leaves after a power cut is replayed completely, and a rollback can replay the next',
  async ({ program }) => {
    if (!skipUnless(process.platform === 'linux', 'the write journal needs Linux')) return;
    const logs = new BusyLogs(32);
    let server = await serve({ program });
    const { dataDir } = server;
    await logs.create(server.port);
    for (const next of [current.program, program]) {
      await cutPowerUnderLoad(server, logs);
      await current.command(['verify', '--data-dir', dataDir]);
      server = await serve({ program: next, dataDir });
      await until(() => hasReplayed(server.output.stderr));
      assert.not(hasJournal(server));
      await logs.adopt(server.port);
      assert.is(await logs.countLost(server.port), 0);
    }
  },
  ({ activeVersion }) => activeVersion >= WRITE_JOURNAL_VERSION,
);

test.run();
