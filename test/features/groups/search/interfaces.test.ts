// Job searches in the command and over HTTP, with permissions, and across a restore.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../../src/client/client.ts';
import { withClient } from '../../../support/clients.ts';
import { run, serve } from '../../../support/in-process.ts';
import { endAll, temporaryFolder } from '../../../support/sidecar.ts';
import { errorOf, job, offsetsOf, Queue } from './support.ts';

const test = suite('features/groups/search/interfaces');
let server = null;
let client = null;

test.before(async () => {
  server = await serve();
  client = await connect(server.address);
});
test.after(async () => {
  await client.close();
  await endAll();
});

/** The jobs 0 to 2 are dead, and 3 is not reached. */
async function withDead(owner = client) {
  const queue = await Queue.create(
    owner,
    ['acme', 'globex', 'acme', 'acme'].map((key) => job(key, 'invoice')),
  );
  await queue.fail(3, (offset) => `no order ${offset}`);
  return queue;
}

function commandFor({ log }, { address } = server) {
  return (verb, ...args) => run(['job', verb, log, 'mail', ...args, '--to', address]);
}

const rowsOf = ({ stdout }) =>
  stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));

test('the command lists, summarizes and retries the matching jobs', async () => {
  const queue = await withDead();
  const command = commandFor(queue);
  assert.equal(
    rowsOf(await command('list')).map(({ key }) => key),
    ['acme', 'globex', 'acme'],
  );
  assert.equal(offsetsOf(rowsOf(await command('list', '--key', 'acme', '--newest'))), [3, 2, 0]);
  assert.equal(rowsOf(await command('errors')), [{ cause: 'no order #', count: 3 }]);
  assert.is(rowsOf(await command('retry', '--key', 'acme', '--yes'))[0].changed, 2);
  assert.equal(await queue.offsets({ state: 'dead' }), [1]);
});

test('the command changes nothing without a valid filter and a confirmation', async () => {
  const queue = await withDead();
  const command = commandFor(queue);
  const invalid = [
    [],
    ['--key', '', '--task', 'invoice'],
    ['--kye', 'a'],
    ['--key', 'acme', '--key', 'globex'],
    ['--state', 'running'],
    ['1', '--key', 'a'],
  ];
  for (const args of invalid) assert.is((await command('discard', ...args, '--yes')).code, 2, args.join(' '));
  assert.match((await command('discard', '--key', 'acme')).stderr, /2 jobs .* add --yes/);
  assert.equal(await queue.offsets(), [0, 1, 2, 3]);
});

test('HTTP finds jobs, and changes them only by selection', async () => {
  const queue = await withDead();
  const send = async (path, body) => {
    const options = body && { method: 'POST', body: JSON.stringify(body) };
    const response = await fetch(
      `http://${server.address}/v1/logs/${queue.log}/groups/mail/${path}`,
      options,
    );
    return response.ok ? response.json() : response.status;
  };
  const search = 'job-search?keyBase64=YWNtZQ&state=dead,waiting&order=newest';
  const { jobs, next } = await send(`${search}&limit=1`);
  assert.equal(offsetsOf([...jobs, ...(await send(`${search}&cursor=${next}`)).jobs]), [2, 0, 3]);
  const { causes, selection } = await send('job-summary?key=acme&error=ORDER');
  assert.equal(causes, [{ cause: 'no order #', count: 2 }]);
  for (const query of ['key=', 'keyBase64=', 'kye=a', 'state=', 'state=dead,', 'cursor=abc', 'key=a&key=b']) {
    assert.is(await send(`job-summary?${query}`), 400, query);
  }
  for (const body of [{}, { selection: '' }, { selection: null }, { selection, key: 'a' }]) {
    assert.is(await send('discard-jobs', body), 400);
  }
  for (const path of ['discard-dead', 'retry-dead', 'purge'])
    assert.is(await send(`${path}?key=acme`, {}), 400);
  const result = await send('discard-jobs', { selection });
  assert.equal(result, { changed: 2, skipped: 0, left: 0, rest: null, blocked: null });
  assert.equal(await queue.offsets(), [1, 3]);
  assert.equal(await send('jobs?state=retrying'), { jobs: [], next: null });
});

test('dead jobs need consume on both logs, and the command then lists them without keys', async () => {
  const [policy, audit] = ['policy', 'audit'].map((name) => join(temporaryFolder(), name));
  const open = await serve();
  const { log, deadLog, found } = await withClient({ address: open.address }, async (owner) => {
    const queue = await withDead(owner);
    await owner.groups.create(queue.deadLog, 'mail');
    return { ...queue, found: await queue.call('findJobs', { key: 'acme' }) };
  });
  await open.end();
  for (const allowed of [deadLog, log]) {
    writeFileSync(policy, `p, local, ${allowed}, consume\n`);
    const strict = await serve({ dataDir: open.dataDir, args: ['--policy', policy, '--audit-log', audit] });
    await withClient({ address: strict.address }, async (user) => {
      const queue = new Queue(user, allowed);
      const state = allowed === log ? 'dead' : 'waiting';
      const { code, detail } = await errorOf(queue.find({ state }));
      assert.equal([code, detail.field], ['FORBIDDEN', 'log']);
      if (allowed !== log) return;
      assert.equal(await queue.offsets({ state: 'waiting' }), [3]);
      assert.is((await errorOf(queue.call('retryJobs', found))).code, 'FORBIDDEN');
      const command = commandFor(queue, strict);
      assert.equal(
        rowsOf(await command('list')).map((row) => 'key' in row),
        [false, false, false],
      );
      assert.match((await command('list', '--key', 'acme')).stderr, `dead-letter log ${deadLog}`);
    });
    await strict.end();
  }
  assert.match(readFileSync(audit, 'utf8'), '"action":"retry","jobs":"3","letters":"0,2"');
});

test('after a restore, a selection does not reach the jobs that now have its offsets', async () => {
  const [backup, dataDir] = ['backup', 'data'].map((name) => join(temporaryFolder(), name));
  const queue = await Queue.create(client, [job('old')]);
  await queue.fail(1);
  assert.is((await run(['backup', backup, '--data-dir', server.dataDir])).code, 0);
  await queue.add([job('acme'), job('acme')]);
  await queue.fail(1);
  const found = await queue.call('summarizeJobs', { key: 'acme' });
  const { next: cursor } = await queue.call('findJobs', { limit: 1 });
  assert.is((await run(['restore', backup, '--data-dir', dataDir])).code, 0);
  await withClient({ address: (await serve({ dataDir })).address }, async (other) => {
    const restored = new Queue(other, queue.log);
    await restored.add([job('globex'), job('globex')]);
    await restored.fail(1);
    for (const method of ['cancelJobs', 'discardJobs', 'retryJobs']) {
      assert.is((await errorOf(restored.call(method, found))).code, 'WRONG_STATE');
    }
    assert.is((await errorOf(restored.find({ cursor }))).code, 'WRONG_STATE');
    assert.equal(await restored.offsets(), [0, 1, 2]);
    assert.is((await restored.call('retryJobs', await restored.call('findJobs'))).changed, 2);
  });
});

test.run();
