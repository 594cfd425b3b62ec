// After this build has opened the stored data of any release, the latest release still opens it completely.
import { suite } from 'uvu';
import { readAll } from '../support/clients.ts';
import type { Server } from '../support/sidecar.ts';
import { current, isLatest, testEachRelease, withClient } from './release.ts';
import { FIXTURES, stopCleanly, withFixture } from './stored/fixtures.ts';

const test = suite('releases/stored-data-rollback');

for (const fixture of FIXTURES) {
  const title = `it opens the fixture "${fixture.kind}" of ${fixture.release.version} after this build`;
  const rollBack = (release) =>
    withFixture(fixture, async ({ start, check, written }) => {
      const servers = await start(current);
      // A pool has no logs to read. Its instance has already adopted the backlog.
      if (fixture.kind !== 'pool') await readEveryLog(servers[0]!);
      await stopCleanly(servers);
      await start(release);
      // As its manual says, release 0.10 drops the TTL of a restored stream.
      if (fixture.kind === 'backup') for (const stream of written!.basic.streams) stream.ttl = null;
      await check();
    });
  testEachRelease(test, title, rollBack, isLatest);
}

/** A node opens a log only when it is used. */
function readEveryLog({ address }: Server): Promise<void> {
  return withClient(current, address, async (client) => {
    for (const { log } of await client.logs.list()) await readAll(client, log);
  });
}

test.run();
