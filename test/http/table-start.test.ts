// `from=table` when the log changes between its requests. A real server cannot be paused at those points.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { readFrom, TABLE_START } from '../../src/http/compaction/table-start.ts';
import { ErrorCode, ProtocolError } from '../../src/wire/errors.ts';
import type { LogState, Logs, ReadStart } from '../../src/wire/session/logs.ts';

const test = suite('http/table-start');

/** Reads at a follower whose log ends at 10. The leader applies `change` during its first DESCRIBE_COMPACTION. */
async function readTable(change: { tableStart?: number; logStart?: number; nextOffset: number }) {
  const leader = { compact: true, logStart: 0, nextOffset: 10, tableStart: undefined };
  const logs = {
    confirmedState: async () => ({ ...leader }),
    invoke: async () => Object.assign(leader, change),
    async read(_: unknown, { value }: ReadStart) {
      const range = { logStart: leader.logStart, committedEnd: 10 };
      if (value! < leader.logStart) throw new ProtocolError(ErrorCode.OFFSET_OUT_OF_RANGE, { range });
      return { startOffset: value, committedEnd: 10 };
    },
  };
  return readFrom(logs as unknown as Logs, {} as LogState, TABLE_START, { maxBytes: 1, waitMs: 0 });
}

test('the end includes the copies that the leader committed before it moved the table start', async () => {
  assert.equal(await readTable({ tableStart: 5, nextOffset: 12 }), { startOffset: 5, committedEnd: 12 });
});

test("a read that a pass overtakes begins at the log's new start", async () => {
  assert.equal(await readTable({ logStart: 8, nextOffset: 12 }), { startOffset: 8, committedEnd: 12 });
});

test.run();
