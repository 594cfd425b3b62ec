// `bucket drain` beside instances that run, were killed, or are being adopted, on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { drainInstances } from '../../../src/features/pool/drain.ts';
import { listInstances, RENEW_MS, STALE_MS } from '../../../src/features/pool/markers.ts';
import { PoolMember } from '../../../src/features/pool/member.ts';
import type { MemberPorts, PoolPorts } from '../../../src/features/pool/ports.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import { Host, Site } from './host.ts';
import { type Endpoint, ModelNode } from './model-node.ts';

const test = suite('sim/pool/drain');
const SEED = testSeed('pool/drain');
const SLACK_MS = 20_000;
const AWAY: Endpoint = () => 'away';

function portsOf(host: Host, endpoint: Endpoint): PoolPorts {
  return {
    store: host.store,
    clockMs: () => host.site.nowMs,
    sleep: (ms, signal) => host.sleep(ms, signal),
    newId: () => host.site.prng.bytes(8).toString('hex'),
    logEvent: () => {},
    async adopt(_, store, signal) {
      const node = new ModelNode(host, store);
      await node.open(endpoint, signal);
      return node;
    },
  };
}

/** Starts a member that acknowledges one record, and can deliver nothing. */
async function startMember(site: Site, record: string): Promise<Host> {
  const host = new Host(site);
  const ports: MemberPorts = {
    ...portsOf(host, AWAY),
    onFailure: (error) => assert.unreachable(String(error)),
    async startOwn({ store, announce }) {
      const node = new ModelNode(host, store);
      await node.open(AWAY);
      await announce();
      await node.append(record);
      return { stop: () => node.backlog() };
    },
  };
  void new PoolMember(ports, 'web').start();
  await site.pass(5_000);
  return host;
}

async function drain(site: Site, host = new Host(site)) {
  const [delivered, outcomes]: string[][] = [[], []];
  const ports = portsOf(host, (record) => {
    delivered.push(record);
    return 'accepted';
  });
  const options = {
    signal: new AbortController().signal,
    timeoutMs: 60_000,
    retriesDead: false,
    discard: [],
  };
  const startMs = site.nowMs;
  let isOver = false;
  const run = async (): Promise<void> => {
    const views = await listInstances(ports.store);
    for await (const { outcome } of drainInstances(ports, views, options)) outcomes.push(outcome);
    isOver = true;
  };
  void run();
  await site.pass(3 * STALE_MS, () => isOver || host.isDead);
  assert.ok(isOver || host.isDead, 'the drain ends');
  return { delivered, outcomes, elapsedMs: site.nowMs - startMs };
}

test('the drain waits for a killed instance, and delivers its backlog', async () => {
  const site = new Site(new Prng(SEED));
  (await startMember(site, 'owed')).isDead = true;
  await site.pass(100_000);
  const { delivered, outcomes, elapsedMs } = await drain(site);
  assert.equal([delivered, outcomes], [['owed'], ['drained']]);
  assert.ok(elapsedMs < STALE_MS - 100_000 + SLACK_MS);
});

test('a drain that is killed at any request can be repeated', async () => {
  for (let lastCall = 1, wasKilled = true; wasKilled; lastCall++) {
    const site = new Site(new Prng(SEED));
    (await startMember(site, 'owed')).isDead = true;
    await site.pass(STALE_MS);
    const host = new Host(site);
    let calls = 0;
    host.onCall = () => {
      if (++calls === lastCall) host.isDead = true;
    };
    const first = await drain(site, host);
    wasKilled = host.isDead;
    const second = await drain(site);
    assert.ok([...first.delivered, ...second.delivered].includes('owed'), `killed at request ${lastCall}`);
    assert.equal(await drain(site).then(({ outcomes }) => outcomes), []);
  }
});

test('the drain uses its own clock if the store does not tell its time', async () => {
  const site = new Site(new Prng(SEED));
  (await startMember(site, 'owed')).isDead = true;
  const host = new Host(site);
  host.store.dateMs = () => null;
  assert.equal((await drain(site, host)).delivered, ['owed']);
});

test('the drain leaves a running instance alone after its next marker, although a listing fails', async () => {
  const site = new Site(new Prng(SEED));
  await startMember(site, 'in progress');
  site.after(10_000, () => Object.assign(site, { isUnreachable: true }));
  site.after(14_000, () => Object.assign(site, { isUnreachable: false }));
  const { delivered, outcomes, elapsedMs } = await drain(site);
  assert.equal([delivered, outcomes], [[], []]);
  assert.ok(elapsedMs > RENEW_MS - SLACK_MS && elapsedMs < RENEW_MS + SLACK_MS);
});

for (const adopterDies of [false, true]) {
  test(`the drain does not overlook a backlog whose adopter ${adopterDies ? 'was killed' : 'is stuck'}`, async () => {
    const site = new Site(new Prng(SEED));
    (await startMember(site, 'owed')).isDead = true;
    const adopter = await startMember(site, 'own');
    await site.pass(STALE_MS + 2 * RENEW_MS);
    adopter.isDead = adopterDies;
    const { delivered, outcomes } = await drain(site);
    const expected = adopterDies
      ? [
          ['owed', 'own'],
          ['drained', 'drained'],
        ]
      : [[], ['taken']];
    assert.equal([delivered.sort(), outcomes], expected);
  });
}

test.run();
