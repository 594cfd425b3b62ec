// Readers in TypeScript, Python and Go on a link that needs longer for one batch than all of their timeouts.
import type { Socket } from 'node:net';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Op } from '../../src/wire/ops.ts';
import { withClient } from '../support/clients.ts';
import { proxyTo } from '../support/proxy.ts';
import { BUILT, endAll, hasProgram, serve, skipUnless } from '../support/sidecar.ts';
import { GO, Program, PYTHON } from './support.ts';

const test = suite('libraries/slow-link');
/** 128 kbit/s. */
const BYTES_PER_SECOND = 16_000;
const VALUE = 'x'.repeat(42 * BYTES_PER_SECOND);

test.after(endAll);

test('each library reads a batch that takes 42 s over one connection, with an idle time of 5 s', async () => {
  if (!skipUnless(hasProgram('python3') && hasProgram('go'), 'it needs python3 and go')) return;
  const programs = [
    [process.execPath, 'test/libraries/program.cjs', BUILT],
    await PYTHON.build(),
    await GO.build(),
  ];
  const server = await serve({ args: ['--idle', '5s'] });
  await withClient(server.address, async (client) => {
    await client.logs.create('prices', { compact: true, retainMs: 3_600_000 });
    await client.produce('prices', [{ key: 'tea', value: VALUE }]);
  });
  const read = async (program: string[]): Promise<number> => {
    const proxy = (await proxyTo(server.address)).throttle(BYTES_PER_SECOND);
    const readers = new Set<Socket>();
    proxy.onRequest = (chunk, { client, upstream }) => {
      readers.add(client);
      upstream.write(chunk);
    };
    const reader = new Program(program, ['read_table', 'prices', ''], { SIDELOG_TO: proxy.address });
    await reader.says('caught up');
    assert.ok(reader.lines.some((line) => line.endsWith(VALUE)));
    return readers.size;
  };
  const results = await Promise.all(programs.map((program) => read(program).catch(String)));
  assert.equal(results, [1, 1, 1]);
});

test('a series of quick frames does not extend the timeout of a read in Python or Go', async () => {
  if (!skipUnless(hasProgram('python3') && hasProgram('go'), 'it needs python3 and go')) return;
  const server = await serve({ args: ['--idle', '5m'] });
  await withClient(server.address, (client) =>
    client.logs.create('prices', { compact: true, retainMs: 3_600_000 }),
  );
  const read = async (program: string[]): Promise<string> => {
    const proxy = await proxyTo(server.address);
    let stalled: Socket | undefined;
    proxy.onRequest = (chunk, { client, upstream }) => {
      if (stalled === undefined && chunk.includes('prices')) {
        stalled = client;
        sendSplitPings(client);
      }
      if (client !== stalled) upstream.write(chunk);
    };
    proxy.onResponse = (chunk, { client }) => void (client === stalled || client.write(chunk));
    await new Program(program, ['read_table', 'prices', ''], { SIDELOG_TO: proxy.address }).says('caught up');
    return 'retried';
  };
  const programs = [await PYTHON.build(), await GO.build()];
  const results = await Promise.all(programs.map((program) => read(program).catch(String)));
  assert.equal(results, ['retried', 'retried']);
});

/** Sends a PING every 10 ms. Each write ends inside a frame, as on a saturated connection. */
function sendSplitPings(socket: Socket): void {
  const header = Buffer.from([0, 0, 0, 14, Op.PING, 0, 0, 0, 0, 0, 0, 1]);
  socket.setNoDelay().write(header);
  const timer = setInterval(() => socket.write(Buffer.concat([Buffer.alloc(6), header])), 10);
  socket.on('close', () => clearInterval(timer));
}

test.run();
