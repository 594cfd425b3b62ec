// The wall clock of a running server jumps: thirty days ahead, a year back, to 2099 for a second; or it is wrong when the
// server starts. No record is trimmed by mistake, and no stamp is poisoned: what comes afterwards has the time of its day.
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, run, serve, temporaryFolder, until } from '../support/sidecar.ts';
import type { Server } from '../support/sidecar.ts';
import { TestClock } from '../support/test-clock.ts';
import { connect } from '../../src/client/client.ts';
import type { Client } from '../../src/client/client.ts';

const test = suite('faults/clock');
const clients: Client[] = [];
test.after(async () => {
  await Promise.all(clients.map((client) => client.close()));
  await endAll();
});

const DAY_MS = 86_400_000;
/** The server looks at retention every five seconds. */
const RETENTION_MS = 6_000;
/** Stamps of this test differ from the real time by no more than it may take. */
const NEAR_MS = 60_000;

interface ClockServer {
  readonly server: Server;
  readonly client: Client;
  /** Moves the server's wall clock to so much off the real one, and lets time run so much faster; resolves when that is done. */
  jump(offsetMs: number, speed?: number): Promise<void>;
}

async function withClock(offsetMs = 0, dataDir = join(temporaryFolder(), 'data')): Promise<ClockServer> {
  const clock = new TestClock(offsetMs);
  const server = await serve({ dataDir, env: clock.env });
  const client = await connect({ address: server.address });
  clients.push(client);
  return {
    server,
    client,
    jump: (ms, speed = 1) => clock.jump(server, ms, speed),
  };
}

test('nothing is trimmed by a clock that jumped, and no stamp of it stays', async () => {
  const { server, client, jump } = await withClock();
  await client.logs.create('aged', { retainMs: 3_600_000, segmentBytes: 1 << 20 });
  const stamps: number[] = [];
  const produce = async (): Promise<void> => {
    stamps.push((await client.produce('aged', { value: Buffer.alloc(500_000, 97) })).appendTime);
  };
  for (let i = 0; i < 6; i++) await produce();
  await jump(30 * DAY_MS);
  await produce();
  // Real time must pass here: that is when it would be trimmed.
  await new Promise((done) => setTimeout(done, RETENTION_MS));
  const { logStart } = await client.logs.describe('aged');
  assert.match(server.output.stderr, /"wall clock jumped","movedMs":259[12]/);
  assert.is(logStart, 0, 'thirty days are over for nobody but that clock');
  await produce();
  await jump(0);
  await produce();
  await jump(-365 * DAY_MS);
  await produce();
  await jump(0);
  await jump(Date.UTC(2099, 0, 1) - Date.now());
  await produce();
  await new Promise((done) => setTimeout(done, 1000));
  await jump(0);
  await produce();
  const now = Date.now();
  for (const [i, stamp] of stamps.entries()) {
    assert.ok(Math.abs(stamp - now) < NEAR_MS, `stamp ${i} is ${new Date(stamp).toISOString()}`);
    assert.ok(i === 0 || stamp >= stamps[i - 1]!, 'I11: append_time never goes down');
  }
  const { records } = await client.fetch('aged', { from: { time: stamps[3]! } });
  assert.ok(records[0]!.offset <= 3, 'times still find their records');
  await client.produce('aged', { value: Buffer.from('last') });
  assert.is((await client.logs.describe('aged')).logStart, 0);
  await client.close();
  assert.is(await server.end(), 0, server.output.stderr);
  assert.is((await run(['verify', '--data-dir', server.dataDir])).code, 0);
});

test('a start with a clock that is ahead trims and stamps nothing wrongly; one after a month lets go what is old, ten minutes later', async () => {
  const first = await withClock();
  const { dataDir } = first.server;
  await first.client.logs.create('week', { retainMs: 7 * DAY_MS, segmentBytes: 1 << 20 });
  for (let i = 0; i < 30; i++) await first.client.produce('week', { value: Buffer.alloc(500_000, 97) });
  const put = async ({ client }: ClockServer): Promise<number> => (await client.produce('week', { value: Buffer.from('x') })).appendTime - Date.now();
  const end = async ({ client, server }: ClockServer): Promise<void> => {
    await client.close();
    assert.is(await server.end(), 0, server.output.stderr);
  };
  await end(first);

  const ahead = await withClock(3650 * DAY_MS, dataDir);
  assert.ok(Math.abs(await put(ahead)) < NEAR_MS, 'time goes on from the last stored time');
  await new Promise((done) => setTimeout(done, RETENTION_MS));
  assert.is((await ahead.client.logs.describe('week')).logStart, 0);
  await end(ahead);

  const month = await withClock(30 * DAY_MS, dataDir);
  assert.ok(Math.abs((await put(month)) - 30 * DAY_MS) < NEAR_MS, 'append times follow a gap of a month');
  assert.is((await month.client.logs.describe('week')).logStart, 0);
  // Minutes pass in a second; then requests may run into their deadlines.
  await month.jump(30 * DAY_MS, 200);
  const start = await until(async () => (await month.client.logs.describe('week').catch(() => null))?.logStart || null, 60_000);
  await month.jump(30 * DAY_MS);
  // How old the one record is that came while the clock was ten years ahead, nobody can tell: it stays for a week from now.
  assert.is(start, 30, 'all that is old goes at once, and what was written since the start stays');
  await end(month);
});

test.run();
