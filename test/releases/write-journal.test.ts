// A release and this build replay each other's write journal.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BusyLogs, hasReplayed } from '../crash/busy-logs.mjs';
import { cutPowerUnderLoad } from '../crash/journaled.ts';
import { endAll, type Server, serve, skipUnless, until } from '../support/sidecar.ts';
import { current, testEachRelease } from './release.ts';

const test = suite('releases/write-journal');
test.after.each(endAll);

function hasJournal({ dataDir }: Server): boolean {
  return ['a', 'b'].some((suffix) => existsSync(join(dataDir, `write-journal.${suffix}`)));
}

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
);

test.run();
