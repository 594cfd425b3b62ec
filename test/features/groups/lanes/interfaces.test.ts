// The settings and lane statistics of fair groups in the client, the command, HTTP and the metrics.
import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { describeGroup } from '../../../../src/cli/groups/describe.ts';
import { Reader, Writer } from '../../../../src/wire/bytes.ts';
import { descriptionOf } from '../../../../src/wire/groups/described-groups.ts';
import { GROUPS_MAX } from '../../../../src/wire/groups/groups.ts';
import { inspectGroupsResponse } from '../../../../src/wire/groups/jobs.ts';
import { ReadAheadPause } from '../../../../src/wire/groups/lanes.ts';
import { send } from '../../../http/support.ts';
import { withClient } from '../../../support/clients.ts';
import { run, serve } from '../../../support/in-process.ts';
import { temporaryFolder, until } from '../../../support/sidecar.ts';
import { withSidecar } from '../../../client/groups/support.ts';

const test = suite('features/groups/lanes/interfaces');
withSidecar(test);

const jobsOf = (...keys) => keys.map((key) => ({ key, value: 'job' }));

function lanesKnown(client, log, count) {
  return until(async () => (await client.groups.describe(log, 'g')).laneCount === count, 30_000);
}

test('the command changes only the settings that it is given', async ({ server, client }) => {
  const group = (verb, ...flags) => run(['group', verb, 'default', 'g', ...flags, '--to', server.address]);
  for (const [command, code, expected] of [
    ['create --fair --max-held-per-key 5', 0, [true, 5]],
    ['create', 0, [true, 5]],
    ['alter --fair --no-fair', 2, [true, 5]],
    ['alter --max-held-per-key none', 0, [true, 0]],
    ['alter --no-fair', 0, [false, 0]],
  ]) {
    assert.is((await group(...command.split(' '))).code, code, command);
    const { fair, maxHeldPerKey } = await client.groups.describe('default', 'g');
    assert.equal([fair, maxHeldPerKey], expected, command);
  }
});

test('any key is shown as text, and no metric has a key', async ({ server, client, jobs }) => {
  const keys = ['acme', '\x1b[2J\n\u202e', '(no key)', undefined, Buffer.of(0xff), '€'.repeat(100)];
  const records = keys.flatMap((key, i) => jobsOf(...Array(keys.length - i).fill(key)));
  const log = await jobs(records, { fair: true });
  await lanesKnown(client, log, keys.length);
  const description = await client.groups.describe(log, 'g');
  const table = describeGroup(description).split('WAITING  RUNNING  KEY\n')[1].split('\n\n')[0];
  assert.equal(table.trimEnd().replace(/ +/g, ' ').split('\n'), [
    '6 0 acme',
    '5 0 "\\u001b[2J\\n\\u202e"',
    '4 0 "(no key)"',
    '3 0 (no key)',
    '2 0 /w== (base64)',
    `1 0 "${'€'.repeat(85)}" (truncated)`,
  ]);
  assert.equal(
    (await send(`http://${server.address}/v1/logs/${log}/groups/g`)).json.lanes,
    description.lanes,
  );
  const metrics = await (await fetch(`http://${server.address}/metrics`)).text();
  assert.match(metrics, `sidelog_group_lanes{log="${log}",group="g"} 6\n`);
  assert.match(metrics, `sidelog_group_read_ahead_paused{log="${log}",group="g"} 0\n`);
  assert.not.match(metrics + (await (await fetch(`http://${server.address}/status`)).text()), 'acme');
});

test('the largest statistics fit in a response, and a pause is explained', async ({ client, jobs }) => {
  const lane = { key: Buffer.alloc(65_535, 'k'), waiting: 10_000_000, running: 1 };
  const group = {
    ...(await client.groups.describe(await jobs([]), 'g')),
    flags: 0,
    blocked: 0,
    blockedReason: '',
    resultsMs: 1_000,
    readAheadPause: ReadAheadPause.MEMORY,
    lanes: Array(50).fill(lane),
  };
  for (const count of [1, GROUPS_MAX]) {
    const w = new Writer();
    inspectGroupsResponse.write(w, { logUid: Buffer.alloc(16), groups: Array(count).fill(group) });
    const decoded = descriptionOf('jobs', inspectGroupsResponse.read(new Reader(w.view())).groups.at(-1));
    assert.equal([decoded.readAheadPaused, decoded.lanes.length], ['memory', count === 1 ? 10 : 0]);
    assert.match(describeGroup(decoded), /read-ahead +paused at the node's memory budget/);
  }
});

test('only an identity with consume sees the keys', async () => {
  const tokens = { worker: `sl_0123456789ab_${'a'.repeat(43)}`, app: `sl_0123456789ac_${'b'.repeat(43)}` };
  const hashOf = (token) => createHash('sha256').update(token).digest('hex');
  const lines = Object.entries(tokens).map(
    ([name, token]) => `${token.slice(3, 15)}, ${name}, ${hashOf(token)}, never\n`,
  );
  const [tokenFile, policyFile] = ['tokens.csv', 'policy.csv'].map((name) => join(temporaryFolder(), name));
  writeFileSync(tokenFile, lines.join(''));
  writeFileSync(policyFile, 'p, worker, *, consume\np, app, *, produce\np, app, *, admin\n');
  const { address } = await serve({
    args: ['--no-local-identity', '--tokens', tokenFile, '--policy', policyFile],
  });
  await withClient({ address, token: tokens.app }, async (client) => {
    await client.groups.create('default', 'g', { fair: true });
    await client.produce('default', jobsOf('acme'));
    await lanesKnown(client, 'default', 1);
    assert.equal((await client.groups.describe('default', 'g')).lanes, []);
  });
  for (const [name, token] of Object.entries(tokens)) {
    const headers = { Authorization: `Bearer ${token}` };
    const { lanes } = await (await fetch(`http://${address}/v1/logs/default/groups/g`, { headers })).json();
    assert.equal(
      lanes.map(({ key }) => key),
      name === 'worker' ? ['acme'] : [],
    );
  }
});

test('/status and group delete account for jobs that finished out of order', async (context) => {
  const { server, client, jobs } = context;
  const log = await jobs(jobsOf('slow', 'slow', 'slow', 'a', 'b'), { fair: true, maxHeldPerKey: 1 });
  await lanesKnown(client, log, 3);
  const tokens = (await client.claim(log, 'g', { limit: 9 })).map(({ token }) => ({ token, action: 'done' }));
  await client.settle(log, 'g', tokens);
  await client.produce(log, jobsOf('c', 'd'));
  await client.groups.cancelJob(log, 'g', 6);
  const { groups } = await (await fetch(`http://${server.address}/status`)).json();
  const { end, backlog } = groups.find((group) => group.log === log);
  assert.equal({ end, backlog }, { end: 7, backlog: 3 });
  const { stderr } = await run(['group', 'delete', log, 'g', '--yes', '--to', server.address]);
  assert.match(stderr, 'would repeat 3 finished jobs\n');
});

test('job list shows the waiting jobs, or says how many it omits', async ({ server, jobs }) => {
  const list = async (log, ...flags) => {
    const { stdout, stderr } = await run(['job', 'list', log, 'g', ...flags, '--to', server.address]);
    return [stdout.match(/"key":"acme"/g)?.length ?? 0, stderr];
  };
  const [fair, plain] = [
    await jobs(jobsOf('acme', 'acme'), { fair: true }),
    await jobs(jobsOf('acme', 'acme')),
  ];
  assert.equal(await Promise.all([list(fair), list(plain, '--state', 'waiting'), list(plain)]), [
    [2, ''],
    [2, ''],
    [0, 'sidelog: the list omits 2 waiting jobs; see: --state waiting\n'],
  ]);
});

test.run();
