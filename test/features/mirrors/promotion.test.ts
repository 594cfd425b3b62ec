// A promotion creates the positions, groups and crons that the mirror has described.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, until } from '../../support/sidecar.ts';
import { positionsAt, promote, startStandby, untilReaders, work } from './promotion-support.ts';
import { Site } from './support.ts';

const test = suite('features/mirrors/promotion');
test.after.each(endAll);

async function settingsOf({ user }: Site, group: string): Promise<unknown[]> {
  const [shown] = await user.json(`group show jobs ${group}`);
  return ['maxAttempts', 'leaseMs', 'byKey', 'paused', 'fair', 'deadLog'].map((key) => shown![key]);
}

test('a queue moves to its standby and back, with its groups, position and cron', async () => {
  const east = await Site.start();
  await east.user.lines('log create jobs');
  // The trim makes the offsets of the two sites differ.
  await east.append('jobs', 'trimmed');
  await east.user.lines('log trim jobs end');
  await east.user.lines('group create jobs ship --attempts 3');
  await east.user.lines('group alter jobs ship --attempts 1');
  await east.user.lines('group create jobs bill --by-key --lease 7s');
  await east.ask((client) => client.cron.set('jobs', 'report', { value: 'report' }, { everyMs: 86_400_000 }));
  await east.append('jobs', 'dead', 'done', 'open');
  await east.ask(async (client) => {
    const [job] = await client.claim('jobs', 'ship', { limit: 1 });
    await client.settle('jobs', 'ship', { token: job!.token, action: 'dead' });
  });
  await work(east, 'jobs', 'ship', 1);
  await east.user.lines('position put jobs audit 2');
  const west = await startStandby(east, 'jobs');
  await untilReaders(west, 'jobs', { audit: 1, ship: 2, bill: 0, report: null });
  assert.equal([await positionsAt(west, 'jobs'), await west.user.lines('group list jobs')], [{}, []]);
  const settings = [await settingsOf(east, 'ship'), await settingsOf(east, 'bill')];
  await east.server.end();

  const promotion = await promote(west, 'jobs');
  assert.equal(promotion.created, ['position audit 1', 'group bill 0', 'group ship 2', 'cron report']);
  assert.match(promotion.leftBehind, 'The group ship of jobs has 1 dead job at the source.');
  assert.is(promotion.warnings, '');
  assert.equal([await settingsOf(west, 'ship'), await settingsOf(west, 'bill')], settings);
  // An application repeats the creation with its original settings.
  await west.user.lines('group create jobs ship --attempts 3 --from earliest');
  assert.equal(await work(west, 'jobs', 'ship'), ['open']);

  await west.user.lines('group delete jobs bill --yes');
  assert.equal(await promote(west, 'jobs'), promotion);
  await west.append('jobs', 'later');
  const newEast = await startStandby(west, 'jobs');
  await untilReaders(newEast, 'jobs', { audit: 1, ship: 3, report: null });
  await west.server.end();
  assert.equal((await promote(newEast, 'jobs')).created, ['position audit 1', 'group ship 3', 'cron report']);
  await newEast.user.lines('group create jobs ship --attempts 3');
  assert.equal(await work(newEast, 'jobs', 'ship'), ['later']);
});

test("a promotion keeps the mirror's own readers, and runs an overdue cron once", async () => {
  const hub = await Site.start();
  await hub.append('default', 'a', 'b');
  await hub.user.lines('position put default billing 2');
  await hub.user.lines('group create default ship --from 2');
  const at = { everyMs: 3_000 };
  await hub.ask((client) => client.cron.set('default', 'tick', { value: 'tick' }, at));
  const site = await startStandby(hub, 'default');
  await untilReaders(site, 'default', { billing: 2, ship: 2, tick: null });
  await hub.server.end();
  await site.user.lines('position put default billing 1');
  await site.user.lines('group create default ship');
  const copied = (await site.values('default')).length;
  const stoppedMs = Date.now();
  await until(() => Date.now() > stoppedMs + at.everyMs);

  const { created, warnings } = await promote(site, 'default');
  assert.equal(created, ['cron tick']);
  assert.match(warnings, 'the position billing (at 1 here, and at 2 according to the source)');
  assert.match(warnings, 'the group ship (at 0 here, and at 2 according to the source)');
  const [cron] = await site.ask((client) => client.cron.list('default'));
  assert.ok(cron!.lastOffset! >= copied, 'the overdue run is appended by the promotion');
});

test.run();
