// Each remedy that the manual and the server advise for a full disk must let appends resume, whatever reserves space.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { NONE } from '../../src/wire/limits.ts';
import { SOFT_POSITION, SoftAction, SoftReader } from '../../src/wire/operations/soft-positions.ts';
import { ensureKeyedLog } from '../../src/wire/session/keyed-logs.ts';
import { DEFAULT_SETTINGS } from '../../src/wire/session/logs.ts';
import { KeyedNode } from '../features/key-index/support.ts';
import { sized, type TestClient, type WorldOptions } from '../replica/support.ts';

const test = suite('node/full-disk-advice');
const KIB = 1024;
const BATCH_BYTES = 60 * KIB;
const BIG = { log: 'big' };
const HOUR_MS = 3_600_000;
const NODE: WorldOptions = {
  reserveBytes: -1,
  maxBatchBytes: 64 * KIB,
  trashKeepMs: 24 * HOUR_MS,
  diskOptions: { totalBytes: 6144 * KIB },
};

type Step = (node: KeyedNode) => Promise<unknown>;

interface Reservation {
  readonly options?: WorldOptions;
  readonly beforeFilling?: Step;
  readonly afterFilling?: Step;
}

const endOf = (node: KeyedNode): number => node.replica(BIG.log).committedEnd;
const trim: Step = async (node) => (await node.world.connect()).trim(BIG.log, endOf(node));
const remove: Step = (node) => node.use((logs) => logs.delete(BIG));

/** Its copies reserve a third of the disk. */
const addCompactedLog: Step = (node) =>
  node.use(async (logs) => {
    await ensureKeyedLog(logs, 'table');
    await logs.alter({ log: 'table' }, { compact: true, retainMs: HOUR_MS });
  });

/** Another program fills the disk, so the node deletes its ballast. */
const useBallast: Step = async ({ world }) => {
  const { space } = world.node.context;
  assert.ok(space.ballastHeld);
  world.disk.totalBytes -= space.freeBytes;
  await world.advance(15_000);
  assert.not.ok(space.ballastHeld);
};

const RESERVATIONS: Readonly<Record<string, Reservation>> = {
  'the default reserve': {},
  'a compacted log': { beforeFilling: addCompactedLog },
  'a compacted log and no other reserve': { options: { reserveBytes: 0 }, beforeFilling: addCompactedLog },
  'a released ballast': { options: { ballastBytes: 256 * KIB }, afterFilling: useBallast },
  'a raised reserve': { options: { reserveBytes: 1024 * KIB } },
  'a raised reserve and a compacted log': {
    options: { reserveBytes: 512 * KIB },
    beforeFilling: addCompactedLog,
  },
};

const REMEDIES: Readonly<Record<string, Step>> = {
  'enlarging the disk': async ({ world }) => (world.disk.totalBytes *= 2),
  'a trim': trim,
  'a shorter retention by age': (node) => node.use((logs) => logs.alter(BIG, { retainMs: 10_000 })),
  'a shorter retention by size': (node) => node.use((logs) => logs.alter(BIG, { retainBytes: 256 * KIB })),
  'drop-read, despite a soft position': (node) =>
    node.use(async (logs) => {
      await logs.alter(BIG, { dropRead: true });
      const hold = { name: 'idle', reader: SoftReader.POSITION, action: SoftAction.HOLD, offset: 0 };
      await logs.invoke(SOFT_POSITION, { ...BIG, ...hold });
      await logs.putPosition(BIG, 'reader', endOf(node), NONE);
    }),
  'deleting the log': async (node) => {
    // A raised reserve never empties the trash, so the manual says to trim the log first.
    if (node.world.config.reserveBytes > 4 * node.world.config.maxBatchBytes) await trim(node);
    await remove(node);
  },
};

async function fill(node: KeyedNode, client: TestClient, log: string): Promise<void> {
  while ((await client.produce(log, sized(BATCH_BYTES))).code === 'OK') await node.world.advance(100);
}

for (const [reservation, { options, beforeFilling, afterFilling }] of Object.entries(RESERVATIONS)) {
  for (const [remedy, apply] of Object.entries(REMEDIES)) {
    test(`with ${reservation}, appends resume after ${remedy}`, async () => {
      const node = await KeyedNode.start({}, { ...NODE, ...options });
      await node.use((logs) => logs.create(BIG.log, { ...DEFAULT_SETTINGS, segmentBytes: 1024 * KIB }));
      await beforeFilling?.(node);
      await node.world.advance(2000);
      const client = await node.world.connect();
      await fill(node, client, BIG.log);
      await node.world.advance(15_000);
      await fill(node, client, 'default');
      await afterFilling?.(node);
      assert.is((await client.produce('default', sized(BATCH_BYTES))).code, 'STORAGE_FULL');

      await apply(node);
      await node.world.advance(20_000);
      for (let i = 0; i < 8; i++) {
        assert.is((await client.produce('default', sized(BATCH_BYTES))).code, 'OK');
        // The node checks once a second whether it needs the space of the trash.
        await node.world.advance(2000);
      }
    });
  }
}

test.run();
