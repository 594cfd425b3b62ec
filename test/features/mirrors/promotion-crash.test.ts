// A crash at any write of a promotion loses no reader, and the repeated promotion creates none twice.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { GROUPS } from '../../../src/replica/modules/groups/groups.ts';
import { MIRROR_ROLE } from '../../../src/wire/operations/mirrors.ts';
import { Stage } from '../../sim/delivery/stage.ts';
import { invoke } from '../../sim/mirrors/requests.ts';
import { Readers, TASKS, TICKS } from '../../sim/takeover/readers.ts';
import { Site } from '../../sim/takeover/site.ts';

const test = suite('features/mirrors/promotion-crash');
const DEFAULTS = { followsReplaced: false, position: null, copiesPositions: false };

/** Kills the standby at its `count`th sync from the promotion on. Resolves with false if the promotion ends before that. */
async function crashAtSync(count: number): Promise<boolean> {
  const stage = new Stage(1, null);
  const hub = new Site(stage, 'hub', 1, []);
  const standby = new Site(
    stage,
    'standby',
    1,
    [TASKS, TICKS].map((log) => ({ log, ...DEFAULTS })),
  );
  const [machine] = standby.installation.nodes;
  const readers = new Readers(stage, hub);
  let syncs = 0;
  const play = async (): Promise<void> => {
    hub.installation.start();
    await readers.create();
    standby.source = hub;
    standby.installation.start();
    for (let step = 0; step < 8; step++) await readers.step();
    await stage.sleep(5_000);
    standby.isCut = true;
    await stage.sleep(3_000);
    machine!.delayDisk = ({ call }) => {
      if (!/sync/i.test(call) || ++syncs !== count) return false;
      void stage.sleep(0).then(() => machine!.crash({ mode: 'process', keep: 'all' }));
      return true;
    };
    const created: string[] = [];
    for (const log of [TASKS, TICKS]) {
      const { report } = await invoke(standby.app, MIRROR_ROLE, { log, promotes: 1, wantsReport: true });
      created.push(...report!.created.map(({ name }) => name));
    }
    machine!.delayDisk = null;
    await readers.moveTo(standby, true);
    assert.equal(
      created.filter((name) => name !== 'billing'),
      ['fast', 'slow', 'tick'],
    );
    assert.is(machine!.node!.directory.find(TASKS)!.here!.replica!.state.modules.of(GROUPS).lastGroupId, 2);
  };
  const { violation } = await stage.run(() =>
    stage.finish(play(), () => `the promotion did not survive sync ${count}`),
  );
  if (violation !== null) throw violation;
  return syncs >= count;
}

test('a promotion that is killed at any sync creates each reader once when it is repeated', async () => {
  let count = 1;
  while (await crashAtSync(count)) count++;
  assert.ok(count > 5, `the promotion had only ${count - 1} syncs`);
});

test.run();
