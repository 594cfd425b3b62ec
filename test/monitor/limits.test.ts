// The warnings about limits that fill slowly, and about lost audit lines.
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { limitUsageOf } from '../../src/replica/limit-usage.ts';
import { SENDERS } from '../../src/replica/modules/forwards/senders.ts';
import { ReplicaState } from '../../src/replica/state.ts';
import { metric } from '../kafka/support/server.ts';
import { withClient } from '../support/clients.ts';
import { serve } from '../support/in-process.ts';
import { endAll, type Server, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('slow limits');
test.after.each(endAll);

async function notesOf({ address }: Server): Promise<string> {
  return ((await (await fetch(`http://${address}/status`)).json()) as { notes: string[] }).notes.join('\n');
}

const shareOf = (server: Server, limit: string): Promise<number> =>
  metric(server, `sidelog_limit_used_ratio{limit="${limit}"}`);
const times = <T>(count: number, start: (n: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, n) => start(n)));

test('positions are reported from 80%, also for a closed log, until one is deleted', async () => {
  let server = await serve();
  await withClient({ address: server.address }, async ({ logs, positions }) => {
    await logs.create('prices');
    await times(8_000, (n) => positions.put('prices', `pod-${n}`, 0));
  });
  const note = /^log prices is at 80% of its limit on positions: .*--kafka-offsets-retention$/;
  assert.match(await notesOf(server), note);
  await server.end();
  server = await serve({ dataDir: server.dataDir });
  assert.match(await until(async () => (await notesOf(server)) || null), note);
  assert.is(await shareOf(server, 'positions'), 0.8);
  await withClient({ address: server.address }, ({ positions }) => positions.delete('prices', 'pod-0'));
  assert.is(await notesOf(server), '');
});

test('the budget, groups, jobs, dead letters, crons, scheduled records and connections are measured', async () => {
  const server = await serve({ args: ['--max-connections', '5'] });
  const clients = await times(4, () => connect(server.address));
  try {
    const client = clients[0]!;
    await client.logs.create('jobs', { budgetBytes: 2 ** 20 });
    await client.groups.create('jobs', 'mail');
    await client.produce(
      'jobs',
      Array.from({ length: 8 }, () => ({ value: 'x'.repeat(110_000) })),
    );
    const claims = await client.claim('jobs', 'mail', { limit: 8, maxBytes: 2 ** 21 });
    await client.settle(
      'jobs',
      'mail',
      claims.slice(0, 2).map(({ token }) => ({ token, action: 'dead' as const })),
    );
    await until(async () => (await shareOf(server, 'jobs')) === 6 / 120_000);
    await client.groups.discardJob('jobs', 'mail', 1);
    await client.schedule('default', { value: 'later' }, { afterMs: 600_000 });
    await times(28, (n) =>
      client.cron.set('default', `c${n}`, { value: 'x'.repeat(32_000) }, { everyMs: 86_400_000 }),
    );
    const shares = [];
    for (const limit of ['groups', 'dead', 'scheduled']) shares.push(await shareOf(server, limit));
    assert.equal(shares, [1 / 100, 1 / 65_000, 1 / 1_000_000]);
    const notes = await notesOf(server);
    assert.match(notes, /log jobs is at 8\d% of its limit on size/);
    assert.match(notes, /log default is at 85% of its limit on crons/);
    assert.match(notes, /this node is at \d+% of its limit on connections/);
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
});

test('only the senders of the last day count', () => {
  const state = new ReplicaState(Buffer.alloc(16));
  state.appliedTime = 25 * 3_600_000;
  for (const hour of [0, 2, 25])
    state.modules.of(SENDERS).apply({ origin: `o${hour}`, identity: '', lastSeen: hour * 3_600_000 });
  const figures = { logStart: 0, committedEnd: 0, fence: 0, bytes: 0, term: 1 };
  assert.is(limitUsageOf({ state, figures }).shares.senders, 2 / 10_000);
});

test('near --max-logs, the status names exactly the empty dead-letter logs that nothing uses', async () => {
  const server = await serve({ args: ['--max-logs', '10'] });
  await withClient({ address: server.address }, async (client) => {
    await client.logs.create('removed');
    await client.groups.create('removed', 'mail');
    await client.logs.delete('removed');
    for (const group of ['live', 'deleted', 'failed']) await client.groups.create('default', group);
    await client.produce('default', { value: 'job' });
    const [claim] = await client.claim('default', 'failed');
    await client.settle('default', 'failed', { token: claim!.token, action: 'dead' });
    await client.fetch('default.failed.dead', { from: 'earliest', maxWaitMs: 30_000 });
    for (const group of ['deleted', 'failed']) await client.groups.delete('default', group);
    assert.is(await notesOf(server), '');
    for (const log of ['default.plain.dead', 'seventh', 'eighth']) await client.logs.create(log);
  });
  assert.match(await notesOf(server), /--max-logs: delete default.deleted.dead, removed.mail.dead$/);
});

test('lost audit lines show in the status and in a metric', async () => {
  const folder = join(temporaryFolder(), 'missing');
  mkdirSync(folder);
  const server = await serve({ args: ['--audit-log', join(folder, 'audit')] });
  rmSync(folder, { recursive: true });
  assert.is(await notesOf(server), '');
  await withClient({ address: server.address }, ({ logs }) => times(2, (n) => logs.create(`log-${n}`)));
  await until(async () => (await metric(server, 'sidelog_audit_lost_lines_total')) === 2);
  assert.match(await notesOf(server), /^the audit log has lost 2 of its lines: check .*missing.audit/);
});

test.run();
