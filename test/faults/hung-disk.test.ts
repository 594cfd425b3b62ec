// A real single node whose syncs stop returning.
import { rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BUILT, endAll, run, serve, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('faults/hung-disk');
test.after(endAll);

test('a single node reports a stalled disk everywhere, stays ready, and then acknowledges the append', async () => {
  const dataDir = join(temporaryFolder(), 'data');
  const program = [process.execPath, '--require', resolve('test/support/hung-syncs.cjs'), BUILT];
  const { address, output } = await serve({ dataDir, program });
  const get = (path) => fetch(`http://${address}${path}`);
  writeFileSync(`${dataDir}.hang`, '');
  const append = fetch(`http://${address}/v1/logs/default/records`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '[{"value":"a"}]',
  });
  await until(() => output.stderr.includes('disk stalled'), 25_000);
  const [, seconds] = /^sidelog_disk_oldest_operation_seconds (.*)/m.exec(
    await (await get('/metrics')).text(),
  );
  assert.ok(Number(seconds) >= 5, seconds);
  assert.match((await (await get('/status')).json()).diskProblem, 'its disk is stalled');
  const { isWell, problem } = JSON.parse((await run(['cluster', 'status', '--to', address])).stdout);
  assert.is(isWell, false);
  assert.match(problem, 'its disk is stalled');
  assert.is((await get('/readyz')).status, 200);
  rmSync(`${dataDir}.hang`);
  assert.ok((await append).ok);
});

test.run();
