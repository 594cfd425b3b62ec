// Fifty writers transfer money between 1,000 accounts on a cluster of real processes, with conditions on both
// accounts, while leaders are killed and index files are deleted.
//
// Shorter: KILLS=2 node test/run.mjs key-index/transfers
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../../src/client/client.ts';
import { TestCluster } from '../../support/cluster.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import { endAll, until } from '../../support/sidecar.ts';

const test = suite('features/key-index/transfers');
const clients: Client[] = [];

test.after(async () => {
  await Promise.allSettled(clients.map((client) => client.close({ timeoutMs: 0 })));
  await endAll();
});

const LOG = 'bank';
const KILLS = Number(process.env.KILLS ?? 8);
const WRITERS = 50;
const ACCOUNTS = 1_000;
const OPENING_BALANCE = 100;
/** Every account is opened this many times, so that the index has runs on disk. */
const OPENINGS = 140;
const PATIENCE_MS = 120_000;

/** The value of each record. A balance is correct only if its writer has seen the account's previous record. */
interface Entry {
  readonly transfer: number;
  readonly change: number;
  readonly balance: number;
}

interface Tally {
  attempts: number;
  readonly acknowledged: number[];
  isOver: boolean;
}

async function transfer(client: Client, prng: Prng, tally: Tally): Promise<void> {
  const from = prng.next(prng.chance(0.3) ? 10 : ACCOUNTS);
  const keys = [from, (from + prng.between(1, ACCOUNTS - 1)) % ACCOUNTS].map(
    (account) => `account-${account}`,
  );
  const reads = await Promise.all(keys.map((key) => client.fetchKey(LOG, key, { last: true })));
  const balances = reads.map(({ records }): number => JSON.parse(String(records[0]!.value)).balance);
  const amount = Math.min(balances[0]!, prng.between(1, 80));
  const id = ++tally.attempts;
  const records = [-amount, amount].map((change, i) => {
    const entry: Entry = { transfer: id, change, balance: balances[i]! + change };
    return { key: keys[i]!, value: JSON.stringify(entry) };
  });
  const unchangedSince = keys.map((key, i) => [key, reads[i]!.nextOffset] as const);
  try {
    await client.produce(LOG, records, { unchangedSince, timeoutMs: PATIENCE_MS });
    tally.acknowledged.push(id);
  } catch (error) {
    if ((error as { code?: string }).code !== 'KEY_CHANGED') throw error;
  }
}

/** Returns the number of index folders that it deleted. */
function deleteIndexFiles({ dataDir }: { dataDir: string }): number {
  const logs = join(dataDir, 'logs');
  const folders = readdirSync(logs).flatMap((uid) =>
    readdirSync(join(logs, uid))
      .filter((name) => /^\d+$/.test(name))
      .map((generation) => join(logs, uid, generation)),
  );
  const indexed = folders.filter((folder) => readdirSync(folder).includes('keys'));
  for (const folder of indexed) rmSync(join(folder, 'keys'), { recursive: true, force: true, maxRetries: 5 });
  return indexed.length;
}

/** Replays the log without the index. Returns the ids of the stored transfers, once for each of their records. */
async function audit(client: Client): Promise<number[]> {
  const balances = new Map<string, number>();
  const stored: number[] = [];
  for (let offset = 0, end = 1; offset < end;) {
    const page = await client.fetch(LOG, { from: { offset }, linearizable: true });
    for (const record of page.records) {
      const { transfer: id, change, balance }: Entry = JSON.parse(String(record.value));
      const expected = (balances.get(String(record.key)) ?? OPENING_BALANCE) + change;
      assert.ok(balance === expected && balance >= 0, `the balance at offset ${record.offset}`);
      balances.set(String(record.key), balance);
      if (id !== 0) stored.push(id);
    }
    [offset, end] = [page.nextOffset, page.committedEnd];
  }
  assert.is(
    [...balances.values()].reduce((sum, balance) => sum + balance),
    ACCOUNTS * OPENING_BALANCE,
  );
  return stored;
}

test('no balance goes negative, no transfer is lost or stored twice, and the total is unchanged', async () => {
  const prng = new Prng(testSeed('transfers'));
  const cluster = await TestCluster.start(3);
  const addresses = cluster.nodes.map(({ address }) => address);
  for (const first of addresses) {
    const address = [first, ...addresses.filter((other) => other !== first)];
    clients.push(await connect({ address, requestTimeoutMs: PATIENCE_MS }));
  }
  await clients[0]!.logs.create(LOG, { keyIndex: true, replication: 3 });
  const value = JSON.stringify({ transfer: 0, change: 0, balance: OPENING_BALANCE });
  for (let first = 0; first < OPENINGS * ACCOUNTS; first += 200) {
    const keys = Array.from({ length: 200 }, (_, i) => `account-${(first + i) % ACCOUNTS}`);
    await clients[0]!.produce(
      LOG,
      keys.map((key) => ({ key, value })),
    );
  }
  const tally: Tally = { attempts: 0, acknowledged: [], isOver: false };
  const writers = Array.from({ length: WRITERS }, async (_, i) => {
    const own = prng.fork();
    while (!tally.isOver) await transfer(clients[i % clients.length]!, own, tally);
  });
  const writing = Promise.all(writers);
  let deletions = 0;
  for (let kills = 0; kills < KILLS; kills++) {
    const wanted = tally.acknowledged.length + 200;
    await Promise.race([writing, until(() => tally.acknowledged.length >= wanted, PATIENCE_MS)]);
    deletions += deleteIndexFiles(prng.pick(cluster.nodes));
    const leader = await until(() => cluster.leaderOf(LOG), PATIENCE_MS);
    await leader.end('SIGKILL');
    if (kills % 2 === 0) deletions += deleteIndexFiles(leader);
    await sleep(prng.next(2_000));
    await leader.start();
  }
  tally.isOver = true;
  await writing;
  const ascending = (a: number, b: number): number => a - b;
  const expected = tally.acknowledged.flatMap((id) => [id, id]).sort(ascending);
  assert.equal((await audit(clients[0]!)).sort(ascending), expected);
  assert.ok(
    deletions > 0 && tally.attempts > tally.acknowledged.length,
    'there were deletions and conflicts',
  );
});

test.run();
