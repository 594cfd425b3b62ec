// An index is a mapped file, so damage on the disk can reach a block that the process has already verified.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { MappedFile } from '../../src/index/mapped-file.ts';
import { SimDisk } from '../support/sim-disk.ts';
import { batchOf, createLog, Model, openLog } from './support.ts';

const test = suite('segment/open-index');
const OPTIONS = { segmentBytes: 1_000_000, cacheBytes: 1 };

for (const [name, filler] of Object.entries({ zeros: '\0', text: 'UNREADABLEBLOCK\n' })) {
  test(`an open index that is overwritten with ${name} is rebuilt, and its segment is not reported as damaged`, async () => {
    const disk = new SimDisk();
    await (await createLog(disk, OPTIONS)).close();
    const views = new Set<DataView>();
    const { writableView } = MappedFile.prototype;
    MappedFile.prototype.writableView = function (block, end) {
      const view = writableView.call(this, block, end);
      views.add(view);
      return view;
    };
    const log = await openLog(disk, OPTIONS);
    const model = new Model();
    try {
      for (let i = 0; i < 20; i++) {
        model.append(log, batchOf(`e${i}`, 1, 400), 1, 50 + i);
        await log.whenIdle();
      }
    } finally {
      MappedFile.prototype.writableView = writableView;
    }
    assert.ok(views.size > 0);
    // These bytes are the entries 4 to 11.
    for (const view of views) Buffer.from(view.buffer, view.byteOffset + 16 + 12 * 4, 12 * 8).fill(filler);
    for (let index = 1; index <= model.lastIndex; index++) {
      assert.equal((await log.readStored(index, 1, index)).buffers, [model.at(index)]);
    }
    assert.equal(log.damage, []);
    await log.close();
  });
}

test.run();
