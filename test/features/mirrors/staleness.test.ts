// A mirror is as fresh as its source's last response, however long its own disk takes to store that response.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Stage } from '../../sim/delivery/stage.ts';
import { Writer } from '../../sim/takeover/records.ts';
import { Site } from '../../sim/takeover/site.ts';

const test = suite('mirrors/staleness');
const LOG = 'commands';

test('a stalled disk does not make a mirror look fresher', async () => {
  const stage = new Stage(1, null);
  const hub = new Site(stage, 'hub', 1, []);
  const wanted = { log: LOG, followsReplaced: false, position: null, copiesPositions: false };
  const shop = new Site(stage, 'shop', 1, [wanted]);
  const [machine] = shop.installation.nodes;
  const writer = new Writer(hub, LOG);
  const { violation } = await stage.run(async () => {
    hub.installation.start();
    await stage.finish(hub.app.create(LOG), () => 'the log was not created');
    shop.source = hub;
    shop.installation.start();
    await stage.pass(3);
    // Two pages arrive, and the second waits for the commit of the first.
    shop.isCut = true;
    for (const _ of [1, 2]) await stage.finish(writer.append(700), () => 'the hub did not append');
    const stalled: (() => void)[] = [];
    machine.delayDisk = (_operation, proceed) =>
      machine.node.directory.find(LOG).here.replica.overlay.nextOffset > 0 && stalled.push(proceed) > 0;
    shop.isCut = false;
    await stage.pass(30, () => stalled.length > 0);
    await stage.pass(0.5);
    shop.isCut = true;
    await stage.pass(2);
    machine.delayDisk = null;
    for (const proceed of stalled) proceed();
    await stage.pass(0.5);
    const { staleMs, sourceOffset } = shop.mirror(LOG);
    assert.is(sourceOffset, writer.end);
    assert.ok(staleMs >= 2_500 && staleMs < 3_500, `${staleMs} ms`);
  });
  if (violation !== null) throw violation;
});

test.run();
