// Appends that arrive at each pause of a pass.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { buildBatch } from '../../../src/wire/batch.ts';
import { CompactedNode, EXPIRY_MS } from './support.ts';

const test = suite('compaction: races');

const KEYS = 200;

// The small table overflows with the changed keys, so the key index must find the rest of them.
for (const tableBytes of [1 << 20, 512]) {
  test(`a copy never revives a value that changed during the pass, with a table of ${tableBytes} bytes`, async () => {
    const node = await CompactedNode.start({ tableBytes, windowBytes: 512 });
    const expected = new Map<string, string>();
    for (let key = 0; key < KEYS; key++) {
      await node.write(`k${key}=old`, `gone${key}`);
      expected.set(`k${key}`, 'old');
    }
    const replica = node.keyed.replica();
    let changes = 0;
    // Each change is still uncommitted when the pass continues.
    const change = (): Promise<void> => {
      const isCopying = node.state.expiredTombstones > 0;
      const key = `k${KEYS - 1 - ((changes * 7) % KEYS)}`;
      if (isCopying && changes < KEYS) {
        const value = changes++ % 3 === 0 ? null : 'new';
        const batch = buildBatch([{ key, value }]);
        replica.appendRecords(batch, 0, batch.length, replica.nextAppendTime);
        if (value === null) expected.delete(key);
        else expected.set(key, value);
      }
      return Promise.resolve();
    };
    Object.assign(replica.context, { yieldTurn: change });
    await node.pass(EXPIRY_MS);
    assert.is(replica.logStart, 2 * KEYS);
    assert.ok(changes > 40, `only ${changes} changes raced the pass`);
    assert.equal([...(await node.table())].sort(), [...expected].sort());
  });
}

test.run();
