// /metrics of a real server that has something to tell: Prometheus must take it, and the figures must be true.
import { spawnSync } from 'node:child_process';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { metricFaults } from '../support/prometheus.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, hasProgram, skipUnless } from '../support/sidecar.ts';
import type { Server } from '../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';

const test = suite('http/metrics');

const LONG_NAME = `-.${'x'.repeat(198)}`;
let server: Server;

const scrape = async (): Promise<string> => (await fetch(`http://${server.address}/metrics`)).text();

test.before(async () => {
  server = await serve({ args: ['--node-name', '"a\\b"{x="1"}'] });
  const to = ['--to', server.address];
  await run(['produce', 'default', ...to], { input: 'a\nb\nc\n' });
  await run(['consume', 'default', ...to]);
  const client = await connect({ address: server.address });
  for (const log of [LONG_NAME, 'le', '1']) await client.logs.create(log);
  await client.produce(LONG_NAME, { value: Buffer.from('x') });
  await client.positions.put(LONG_NAME, LONG_NAME, 0);
  await client.positions.put('default', 'slow', 1);
  await client.positions.put('default', 'done', 3);
  await client.close();
});
test.after(endAll);

test('the text keeps the rules, whatever nodes, logs and positions are called', async () => {
  const text = await scrape();
  assert.equal(metricFaults(text), []);
  assert.match(text, 'node="\\"a\\\\b\\"{x=\\"1\\"}"');
  assert.match(text, `sidelog_log_records{log="${LONG_NAME}"} 1\n`);
});

test('promtool finds nothing', async () => {
  if (!skipUnless(hasProgram('promtool'), 'promtool check metrics: there is no promtool')) return;
  const { status, stdout, stderr } = spawnSync('promtool', ['check', 'metrics'], { input: await scrape(), encoding: 'utf8' });
  assert.is(`${stdout}${stderr}`, '');
  assert.is(status, 0);
});

test('what a consumer ends by itself is no error, a refusal is one', async () => {
  assert.not.match(await scrape(), /^sidelog_errors_total\{/m);
  assert.is((await run(['consume', 'nowhere', '--to', server.address])).code, 1);
  assert.match(await scrape(), /^sidelog_errors_total\{code="LOG_NOT_FOUND"\} \d+$/m);
});

test('small records count as written to the disk', async () => {
  const written = async (): Promise<number> => Number(/^sidelog_disk_written_bytes_total (\d+)$/m.exec(await scrape())![1]);
  const client = await connect({ address: server.address });
  // The first records make room ahead, which counts too.
  for (let i = 0; i < 3; i++) await client.produce('le', { value: 'x' });
  const before = await written();
  await client.produce('le', { value: 'x'.repeat(1000) });
  await client.close();
  assert.ok((await written()) - before > 1000);
});

test('readers say how far they are behind: in metrics, status and the list, as a table at a terminal', async () => {
  const to = ['--to', server.address];
  const text = await scrape();
  assert.match(text, 'sidelog_position_lag_records{log="default",position="slow"} 2\n');
  assert.match(text, 'sidelog_position_lag_records{log="default",position="done"} 0\n');
  const status = JSON.parse((await run(['status', ...to])).stdout) as { readers: unknown[] };
  assert.equal(status.readers[0], { log: 'default', position: 'slow', offset: 1, lag: 2 });
  const list = (await run(['position', 'list', 'default', ...to])).stdout.trim().split('\n').map((line) => JSON.parse(line) as Record<string, unknown>);
  assert.equal(list.map(({ name, offset, lag }) => [name, offset, lag]), [['done', 3, 0], ['slow', 1, 2]]);
  if (!skipUnless(hasTerminal, 'tables at a terminal: there is no script(1)')) return;
  const [shown, listed] = await Promise.all([onTerminal(['status', ...to]), onTerminal(['position', 'list', 'default', ...to])]);
  assert.is(shown.code, 0);
  assert.match(shown.screen, /^state +ready$/m);
  assert.match(shown.screen, /^default +slow +2$/m);
  assert.match(listed.screen, /^POSITION +OFFSET +RECORDS BEHIND +STORED$/m);
  assert.match(listed.screen, /^slow +1 +2 +20\d\d-/m);
});

test.run();
