// Which member the coordinator credits with a connection's first Fetch.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { FIRST_FETCH_WAIT_MS } from '../../../src/kafka/coordinator/first-fetches.ts';
import { ClassicClient, Harness } from './support.ts';

const test = suite('kafka/coordinator/first-fetches');
const CLIENT = { clientId: 'rdkafka', clientHost: '10.0.0.1:1000' };

function join(harness: Harness, group: string): void {
  const member = new ClassicClient(harness, group, { ...CLIENT, group, sessionMs: 300_000 });
  assert.ok(member.join());
  assert.is(member.sync({ [group]: 'orders:0 orders:1' }), 'orders:0 orders:1');
}

function fetched(harness: Harness, offset: number, client = {}, identity = 'app'): void {
  const partitions = [{ topic: 'orders', index: 0, offset }];
  harness.call('fetched', { ...CLIENT, clientHost: '10.0.0.1:2000', ...client, partitions }, identity);
}

/** `group partition:offset` */
function starts(harness: Harness): string[] {
  return harness
    .call('subscriptions', { topic: 'orders' })!
    .map(({ group, starts: known }) =>
      [group, ...known.map((one) => `${one.index}:${one.offset}`)].join(' '),
    );
}

test('each member keeps its own first Fetch, although the clients look alike', () => {
  const harness = new Harness();
  join(harness, 'stuck');
  fetched(harness, 0);
  join(harness, 'tail');
  fetched(harness, 500);
  fetched(harness, 250);
  assert.equal(starts(harness), ['stuck 0:0', 'tail 0:500']);
  assert.equal(harness.call('subscriptions', { topic: 'audit' }), []);
});

test('members that begin together have a start only once all have fetched the same offset', () => {
  const cases: [number[], string[]][] = [
    [[500], ['a', 'b']],
    [
      [0, 500, 500],
      ['a', 'b'],
    ],
    [
      [500, 500],
      ['a 0:500', 'b 0:500'],
    ],
  ];
  for (const [offsets, expected] of cases) {
    const harness = new Harness();
    join(harness, 'a');
    join(harness, 'b');
    for (const offset of offsets) fetched(harness, offset);
    assert.equal(starts(harness), expected);
  }
});

test('a Fetch of another client, or a late one, is not credited', () => {
  const harness = new Harness();
  join(harness, 'stuck');
  fetched(harness, 500, { clientId: 'other' });
  fetched(harness, 500, { clientHost: '10.0.0.2:1000' });
  fetched(harness, 500, {}, 'other');
  harness.pass(FIRST_FETCH_WAIT_MS);
  fetched(harness, 500);
  assert.equal(starts(harness), ['stuck']);
});

test('after a failover, a member that reconnects at the end does not hide its backlog', () => {
  const harness = new Harness();
  join(harness, 'stuck');
  fetched(harness, 0);
  harness.failOver();
  fetched(harness, 500);
  assert.equal(starts(harness), ['stuck']);
});

test.run();
