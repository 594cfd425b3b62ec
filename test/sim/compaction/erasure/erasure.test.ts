// Searches every file and object for erased values, while nodes are replaced faster than tombstones expire.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { buildBatch } from '../../../../src/wire/batch.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import { DEFAULT_SETTINGS } from '../../../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../../../src/wire/streams/stream.ts';
import { Prng, testSeed } from '../../../support/prng.ts';
import { Customers, DEADLINE_SECONDS } from './customers.ts';
import {
  BUCKET_KEEP_SECONDS,
  BucketNode,
  type Deployment,
  RETAIN_SECONDS,
  ThreeNodes,
} from './deployments.ts';

const test = suite('sim/compaction/erasure');
const SEED = testSeed('sim/compaction/erasure');
/** The bucket needs a base and a sweep after the pass, and a replacement can delay them. */
const BUCKET_SECONDS = 3 * BUCKET_KEEP_SECONDS;

interface Scenario {
  deploy(prng: Prng): Deployment;
  /** The range of times between two replacements. */
  readonly turnSeconds: readonly [number, number];
  /** What holds for a value after its deadline. While no node runs, or its clock is wrong, nothing can erase it. */
  readonly promise: 'erased' | 'erased or reported' | 'erased later';
}

const onBucket = (downSecondsMax: number, hasWrongClocks: boolean) => (prng: Prng) =>
  new BucketNode(prng, { downSecondsMax, hasWrongClocks });

const SCENARIOS: Record<string, Scenario> = {
  'replaced bucket nodes': { deploy: onBucket(0, false), turnSeconds: [80, 130], promise: 'erased' },
  'a bucket node that scales to zero': {
    deploy: onBucket(3 * RETAIN_SECONDS, false),
    turnSeconds: [30, 40],
    promise: 'erased or reported',
  },
  'bucket nodes with wrong clocks': {
    deploy: onBucket(20, true),
    turnSeconds: [80, 130],
    promise: 'erased later',
  },
  'a cluster whose nodes are replaced': {
    deploy: () => new ThreeNodes(),
    turnSeconds: [25, 35],
    promise: 'erased',
  },
};

async function check(customers: Customers, { promise }: Scenario): Promise<void> {
  await customers.requireNothingTrimmedEarly();
  if (promise === 'erased later') return;
  const found = customers.findErased(
    DEADLINE_SECONDS,
    promise === 'erased' ? DEADLINE_SECONDS + BUCKET_SECONDS : Infinity,
  );
  const overdueNodes = await customers.overdueNodes();
  if (promise === 'erased') assert.equal([found, overdueNodes], [null, []]);
  else assert.ok(found === null || overdueNodes.length > 0, `${found}, and nothing is reported`);
}

async function play(scenario: Scenario, prng: Prng, isFull: boolean): Promise<void> {
  const site = scenario.deploy(prng);
  const customers = new Customers(site);
  const turn = async (): Promise<void> => {
    for (let left = prng.between(...scenario.turnSeconds); left > 0; left -= 10) {
      await site.pass(10);
      await customers.requireNothingTrimmedEarly();
    }
    await check(customers, scenario);
    await site.replaceNode();
  };
  await site.start();
  await customers.createLog();
  await customers.addWithDelay();
  await customers.add();
  if (isFull) await customers.fill();
  await customers.erase(0);
  for (let round = 0; round < 3; round++) {
    if (!isFull) await customers.add();
    if (prng.chance(0.7)) await customers.erase(prng.next(customers.present.length));
    await turn();
  }
  for (let turns = 0; customers.findErased(0, 0) !== null; turns++) {
    assert.ok(turns < 30, customers.findErased(0, 0)!);
    await turn();
  }
  await customers.requireValues();
}

for (const [name, scenario] of Object.entries(SCENARIOS)) {
  for (const isFull of [false, true]) {
    test(`erasure holds on ${name}${isFull ? ', with a full log' : ''} (SEED=${SEED})`, () =>
      play(scenario, new Prng(SEED + Number(isFull)), isFull));
  }
}

for (const [name, deploy] of Object.entries({
  'replaced bucket nodes': (prng: Prng) =>
    new BucketNode(prng, { downSecondsMax: 0, hasWrongClocks: false }, { baseAfterMs: 10_000 }),
  'a cluster whose nodes are replaced': () => new ThreeNodes(),
})) {
  test(`the retention of a plain log, which may feed a table, continues on ${name} (SEED=${SEED})`, async () => {
    const site = deploy(new Prng(SEED));
    const orders = { log: 'orders' };
    await site.start();
    await site.finish(
      site.logs.create(orders.log, { ...DEFAULT_SETTINGS, retainMs: RETAIN_SECONDS * 1_000 }),
    );
    const sentAt = site.nowSeconds;
    const batch = buildBatch([{ value: 'order' }]);
    await site.finish(site.logs.append(orders, { batch, note: NO_NOTE, expectedOffset: NONE }));
    while ((await site.finish(site.logs.confirmedState(orders))).logStart === 0) {
      assert.ok(site.nowSeconds - sentAt < 2 * RETAIN_SECONDS, 'the record has not expired');
      await site.pass(25);
      await site.replaceNode();
    }
    assert.ok(site.nowSeconds - sentAt >= RETAIN_SECONDS, 'the record has expired early');
  });
}

test.run();
