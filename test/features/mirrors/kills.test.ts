// A plain mirror under load, while its processes are killed and its link is cut.
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Prng, testSeed } from '../../support/prng.ts';
import { proxyTo } from '../../support/proxy.ts';
import { endAll } from '../../support/sidecar.ts';
import { mirrorFlags, Site } from './support.ts';

const test = suite('features/mirrors/kills');
const FAULTS = 100;
test.after(endAll);

test(`through ${FAULTS} kills and cuts, a plain mirror has each record exactly once`, async () => {
  const prng = new Prng(testSeed('mirrors/kills'));
  const hub = await Site.start([], { ownProcess: true });
  await hub.user.lines('log create events');
  const link = await proxyTo(hub.address);
  const gateway = await Site.start(mirrorFlags(link.address, 'events'), { ownProcess: true });
  let isWriting = true;
  const writing = hub.ask(async (client) => {
    for (let batch = 0; isWriting; batch++) {
      const records = Array.from({ length: 1 + (batch % 20) }, (_, i) => ({
        value: `${batch}-${i}`.padEnd(100),
      }));
      await client.produce('events', records, { idempotencyKey: String(batch) });
      await sleep(2);
    }
  });
  for (let fault = 0; fault < FAULTS; fault++) {
    await gateway.untilState('events', 'following');
    await sleep(prng.between(0, 80));
    const victim = prng.pick([gateway, gateway, gateway, hub, null]);
    if (victim === null) link.cut();
    await victim?.server.end('SIGKILL');
    await victim?.start();
  }
  isWriting = false;
  await writing;
  const values = await hub.values('events');
  assert.ok(values.length > 10 * FAULTS);
  await gateway.expectValues('events', values);
  link.close();
});

test.run();
