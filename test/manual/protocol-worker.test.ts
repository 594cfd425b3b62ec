// The worker in docs/reference/minimal-client.md runs as printed.
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withClient } from '../support/clients.ts';
import { blocksOf } from '../support/manual.ts';
import { serve } from '../support/in-process.ts';
import { endAll, hasProgram, skipUnless, temporaryFolder } from '../support/sidecar.ts';

const test = suite('manual/protocol-worker');
test.after(endAll);

const FAILS_THEN_OUTLASTS_ITS_LEASE = `
import time
from worker import *
calls = []
def handler(value):
    calls.append(value)
    if len(calls) == 1: raise ValueError("first attempt")
    time.sleep(3.5)
work(socket.create_connection(tuple(sys.argv[1].split(":"))), "default", "demo", handler)
print(calls)`;

test('the worker reads values, retries a failed job and extends its lease', async () => {
  if (!skipUnless(hasProgram('python3'), 'needs python3')) return;
  const cwd = temporaryFolder();
  const [clientSource, workerSource] = blocksOf('docs/reference/minimal-client.md', 'python');
  writeFileSync(join(cwd, 'client.py'), clientSource);
  writeFileSync(join(cwd, 'worker.py'), workerSource);
  const { address } = await serve();
  const python = (...args) => promisify(execFile)('python3', [...args, address], { cwd, timeout: 60_000 });

  await withClient(address, async (client) => {
    const headers = Object.entries({ x: '1', y: '' });
    await client.produce('default', [{ value: 'a' }, { key: 'k', headers, value: 'b' }]);
    assert.is((await python('worker.py')).stdout, "b'a'\nb'b'\n");

    await client.produce('default', [{ value: 'c' }]);
    assert.is((await python('-c', FAILS_THEN_OUTLASTS_ITS_LEASE)).stdout, "[b'c', b'c']\n");
    const { done, attempts, expiredLeases } = await client.groups.describe('default', 'demo');
    assert.equal({ done, attempts, expiredLeases }, { done: 3, attempts: 4, expiredLeases: 0 });
  });
});

test.run();
