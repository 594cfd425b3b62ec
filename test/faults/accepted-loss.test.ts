// A real server with a table, jobs and scheduled records loses a segment of each, and gets the manual's remedy.
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withClient } from '../support/clients.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('faults/accepted-loss');
const COUNT = 60;
const FINISHED = 55;
const LOGS = ['prices', 'jobs', '$schedule.'];
const numbers = Array.from({ length: COUNT }, (_, n) => n);
const record = (n) => ({ key: String(n), value: `<${n}>`.padEnd(50_000) });
const sorted = (keys) => keys.map(Number).sort((a, b) => a - b);

let original: string;

async function post({ address }, path, body, method = 'POST') {
  const response = await fetch(`http://${address}/v1/logs/${path}`, {
    method,
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify(body),
  });
  const result = await response.json();
  assert.ok(response.ok, JSON.stringify(result));
  return result;
}

/** Finishes one job, and returns its key. Returns null if there is none. */
async function work(server) {
  const [job] = (await post(server, 'jobs/groups/mail/claim?wait=1s&limit=1')).records;
  if (job !== undefined) await post(server, 'jobs/groups/mail/settle', [{ token: job.token }]);
  return job?.key ?? null;
}

function segmentsOf(dataDir, name) {
  const folders = readdirSync(join(dataDir, 'logs')).map((uid) => join(dataDir, 'logs', uid));
  const start = name.endsWith('.') ? `"${name}` : `"${name}"`;
  const folder = folders.find((one) => readFileSync(join(one, 'log.json'), 'utf8').includes(start));
  const names = readdirSync(folder, { recursive: true }).filter((file) => file.endsWith('.seg'));
  return names.sort().map((file) => join(folder, file));
}

/** Removes the second segment of each log, and returns the numbers of the records that each log keeps. */
function loseSegments(dataDir) {
  return LOGS.map((name) => {
    const path = segmentsOf(dataDir, name)[1];
    const bytes = readFileSync(path);
    rmSync(path);
    return numbers.filter((n) => !bytes.includes(`<${n}>  `));
  });
}

function copy() {
  const dataDir = join(temporaryFolder(), 'data');
  cpSync(original, dataDir, { recursive: true, filter: (path) => !path.endsWith('/lock') });
  return dataDir;
}

const linesOf = ({ stdout, stderr }, label) => (stdout + stderr).match(new RegExp(`(?<=${label} ).*`, 'g'));

async function expectRest(dataDir, [prices, jobs, scheduled]) {
  const server = await serve({ dataDir });
  await withClient({ address: server.address }, async (client) => {
    const lastLost = numbers.findLast((n) => !prices.includes(n));
    await until(async () => (await client.logs.compaction('prices')).tableStart > lastLost);
    const keys = new Set();
    for await (const event of client.readTable('prices')) {
      if (event.type === 'caughtUp') break;
      if (event.type === 'reset') keys.clear();
      else keys.add(String(event.record.key));
    }
    assert.equal(sorted([...keys]), prices);
    assert.is((await client.schedules.list('jobs', { limit: 1 })).pending, scheduled.length);
    await client.produce('jobs', [record(COUNT)]);
  });
  const runs = [];
  while (runs.at(-1) !== String(COUNT) && runs.length <= COUNT) runs.push(await work(server));
  assert.equal(sorted(runs.filter(Boolean)), [...jobs.filter((n) => n >= FINISHED), COUNT]);
  await server.end();
}

test.before(async () => {
  const server = await serve({ ownProcess: true, args: ['--segment-bytes', '1MiB'] });
  await post(server, 'prices', { compact: true, retainMs: 86_400_000 }, 'PUT');
  await post(server, 'jobs', {}, 'PUT');
  await post(server, 'jobs/groups/mail', {}, 'PUT');
  for (const n of numbers) {
    for (const path of ['prices/records', 'jobs/records', 'jobs/records?after=1h'])
      await post(server, path, [record(n)]);
  }
  for (let n = 0; n < FINISHED; n++) await work(server);
  await server.end('SIGKILL');
  original = server.dataDir;
});

test.after(endAll);

test('verify announces the effects, and after --accept-loss the server has everything else', async () => {
  const dataDir = copy();
  const kept = loseSegments(dataDir);
  const preview = await run(['verify', '--data-dir', dataDir]);
  const remedy = await run(['verify', '--data-dir', dataDir, '--accept-loss']);
  assert.equal([preview.code, remedy.code], [1, 0]);
  for (const feature of ['records', 'keys', 'scheduled records'])
    assert.match(preview.stdout, `EFFECT ${feature}:`);
  assert.equal(linesOf(remedy, 'ACCEPTED'), linesOf(preview, 'EFFECT'));
  const [backup, restored] = ['backup', 'restored'].map((name) => join(temporaryFolder(), name));
  assert.is((await run(['verify', '--data-dir', dataDir])).code, 0);
  assert.is((await run(['backup', backup, '--data-dir', dataDir])).code, 0);
  assert.is((await run(['restore', backup, '--data-dir', restored])).code, 0);
  assert.is((await run(['verify', '--data-dir', restored])).code, 0);
  await expectRest(dataDir, kept);
  await expectRest(restored, kept);
});

test('restore announces the effects of a damaged backup, and then keeps everything else', async () => {
  const [backup, first, second] = ['backup', 'first', 'second'].map((name) => join(temporaryFolder(), name));
  assert.is((await run(['backup', backup, '--data-dir', copy()])).code, 0);
  const kept = loseSegments(backup);
  const preview = await run(['restore', backup, '--data-dir', first]);
  const remedy = await run(['restore', backup, '--data-dir', second, '--accept-loss']);
  assert.equal([preview.code, remedy.code], [1, 0]);
  assert.match(preview.stderr, 'EFFECT prices: keys:');
  assert.equal(JSON.parse(remedy.stdout).accepted.sort(), linesOf(preview, 'EFFECT').sort());
  await expectRest(second, kept);
});

test('verify --accept-loss exits with 1 while a log stays stopped', async () => {
  const dataDir = copy();
  const path = segmentsOf(dataDir, 'jobs')[0];
  writeFileSync(path, readFileSync(segmentsOf(dataDir, 'prices')[0]));
  const { code, stdout } = await run(['verify', '--data-dir', dataDir, '--accept-loss']);
  assert.is(code, 1);
  assert.match(stdout, 'the log stays stopped');
  rmSync(path);
  assert.is((await run(['verify', '--data-dir', dataDir, '--accept-loss'])).code, 0);
});

test.run();
