// A promotion must keep the position `source-readers` while the description is only partly stored.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DESCRIBED_READERS, DescribedChange } from '../../../src/replica/modules/described-readers.ts';
import { COPIED_POSITIONS } from '../../../src/replica/modules/mirror.ts';
import { ReaderKind } from '../../../src/wire/operations/mirror-readers.ts';
import { MIRROR_ROLE, SOURCE_READERS } from '../../../src/wire/operations/mirrors.ts';
import { Stage } from '../../sim/delivery/stage.ts';
import { invoke } from '../../sim/mirrors/requests.ts';
import { Readers, TASKS } from '../../sim/takeover/readers.ts';
import { Site } from '../../sim/takeover/site.ts';

const test = suite('features/mirrors/partial-description');

test('a promotion with a partial description keeps the records of the groups that it lacks', async () => {
  const stage = new Stage(1, null);
  const hub = new Site(stage, 'hub', 1, []);
  const wanted = { log: TASKS, followsReplaced: false, position: null, copiesPositions: true };
  const standby = new Site(stage, 'standby', 1, [wanted]);
  const [machine] = standby.installation.nodes;
  const readers = new Readers(stage, hub);
  const replicaOf = () => machine!.node!.directory.find(TASKS)!.here!.replica!;
  const offsets: (number | undefined)[] = [];
  const play = async (): Promise<void> => {
    hub.installation.start();
    await readers.create();
    standby.source = hub;
    standby.installation.start();
    for (let step = 0; step < 4; step++) await readers.step();
    await stage.sleep(5_000);
    standby.isCut = true;
    await stage.sleep(3_000);
    // The state after a crash between two entries of the first description: it has only rows of positions, and the
    // position that the mirror wrote under release 0.10 still stands for the source's groups.
    const { modules, writes } = replicaOf();
    for (const { reader } of modules.view(DESCRIBED_READERS).list(ReaderKind.SUMMARY, ReaderKind.GROUP))
      modules.stage(DESCRIBED_READERS, {
        type: DescribedChange.DELETE,
        kind: reader.kind,
        name: reader.name,
      });
    modules.stage(COPIED_POSITIONS, { name: SOURCE_READERS, isCopied: 1 });
    writes.stagePosition(SOURCE_READERS, 0);
    writes.flushPositions();
    await stage.sleep(1_000);
    offsets.push(replicaOf().state.positions.get(SOURCE_READERS)?.offset);
    await invoke(standby.app, MIRROR_ROLE, { log: TASKS, promotes: 1, wantsReport: true });
    await stage.sleep(1_000);
    offsets.push(replicaOf().state.positions.get(SOURCE_READERS)?.offset);
  };
  const { violation } = await stage.run(() => stage.finish(play(), () => 'the promotion did not finish'));
  if (violation !== null) throw violation;
  assert.is(offsets[0], 0, 'the setup has stored the position');
  assert.is(offsets[1], 0, 'the promotion keeps the position');
});

test.run();
