// Mirrors that are short of memory, or whose source is short of disk space.
import { readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { Op } from '../../../src/wire/ops.ts';
import { proxyTo } from '../../support/proxy.ts';
import { endAll, until } from '../../support/sidecar.ts';
import { mirrorFlags, PATIENCE_MS, Site, startPair } from './support.ts';

const test = suite('features/mirrors/resources');
test.after.each(endAll);

const BUDGET_MIB = 128;
const PARTITIONS = 32;
const RECORDS = 4;

test('32 partitions with records of 1 MB catch up and follow within the smallest memory budget', async () => {
  const hub = await Site.start([], { ownProcess: true });
  await hub.user.lines(`log create blobs --partitions ${PARTITIONS}`);
  const logs = Array.from({ length: PARTITIONS }, (_, index) => `blobs.p${index}`);
  const valuesOf = (log: string): string[] =>
    Array.from({ length: RECORDS }, (_, i) => `${log} ${i}`.padEnd(1_000_000));
  const appendToAll = () => Promise.all(logs.map((log) => hub.append(log, ...valuesOf(log))));
  await appendToAll();
  const args = ['--memory-budget', `${BUDGET_MIB}MiB`, ...mirrorFlags(hub.address, 'blobs')];
  const gateway = await Site.start(args, { ownProcess: true });
  const expectCopied = async (end: number): Promise<void> => {
    await until(async () => {
      const { mirrors } = await gateway.status();
      return mirrors.filter(({ sourceOffset }) => sourceOffset === end).length === PARTITIONS;
    }, PATIENCE_MS);
    const status = readFileSync(`/proc/${gateway.server.child.pid}/status`, 'utf8');
    const mibOf = (field: string): number => Number(status.match(`${field}:\\s+(\\d+)`)![1]) / 1024;
    // The kernel can reclaim the pages of the executable.
    const peakMib = mibOf('VmHWM') - mibOf('RssFile');
    assert.ok(peakMib < BUDGET_MIB, `${peakMib} MiB at offset ${end}`);
  };
  await expectCopied(RECORDS);
  await appendToAll();
  await expectCopied(2 * RECORDS);
  for (const log of logs)
    assert.ok((await gateway.values(log)).join() === [...valuesOf(log), ...valuesOf(log)].join(), log);
});

test('a mirror drains a drop-read source whose full disk refuses its unchanged position', async () => {
  const [hub, gateway] = await startPair('--drop-read', 'position=shop');
  await gateway.server.end();
  await hub.append('events', 'a', 'b');
  const proxy = await proxyTo(hub.address);
  const refused = new Set<object>();
  proxy.onResponse = (frame, { client }) => {
    // The first write on each connection repeats the stored offset.
    if (frame[4] !== Op.PUT_POSITION || refused.has(client)) return void client.write(frame);
    refused.add(client);
    const error = Buffer.concat([frame.subarray(0, 12), Buffer.of(1), Buffer.alloc(9)]);
    error.writeUInt32BE(error.length - 4);
    error.writeUInt16BE(ErrorCode.STORAGE_FULL, 6);
    client.write(error);
  };
  await gateway.start(mirrorFlags(proxy.address, 'events', 'position=shop'));
  await gateway.expectValues('events', ['a', 'b']);
  await until(async () => (await hub.values('events')).length === 0, PATIENCE_MS);
  assert.is(refused.size, 1);
});

test.run();
