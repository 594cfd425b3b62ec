// Producers that never wait, and readers that never read, at a server with 64 MiB of heap: it slows them down, refuses
// nothing, and its memory does not grow with what passes through (docs/reference/resources.md, "Memory").
import { readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { buildBatch } from '../../src/wire/batch.ts';
import { NONE } from '../../src/wire/limits.ts';
import { produceRequest, subscribeRequest } from '../../src/wire/messages.ts';
import { From, Op } from '../../src/wire/ops.ts';
import { encode, frame } from '../wire/session/support.ts';
import { endAll, residentBytes, serve, skipUnless } from '../support/sidecar.ts';
import { answered, openSession } from './support.ts';

const test = suite('hostile/flood');
test.after(endAll);

const MIB = 1024 * 1024;
const CONNECTIONS = 32;

test('400 MB in large and tiny records are all acked, and the server stays below 256 MiB', async () => {
  const server = await serve({ args: ['--write-buffer', '8MiB'], env: { NODE_OPTIONS: '--max-old-space-size=64' } });
  const stalled = await Promise.all(Array.from({ length: 8 }, () => openSession(server)));
  for (const socket of stalled) socket.pause().write(frame(Op.SUBSCRIBE, 2, encode(subscribeRequest, { log: 'default', from: From.EARLIEST, value: 0, positionName: '', creditBytes: 1024 * MIB })));
  for (const [size, count] of [[100_000, 120], [1, 8000]] as const) {
    const request = encode(produceRequest, { log: 'default', flags: 0, timeoutMs: 120_000, expectedOffset: NONE, fence: 0, batch: buildBatch([{ value: Buffer.alloc(size) }]) });
    const requests = Buffer.concat(Array.from({ length: count }, (_, i) => frame(Op.PRODUCE, i + 2, request)));
    const sockets = await Promise.all(Array.from({ length: CONNECTIONS }, () => openSession(server)));
    // So it finds all sockets full at once, however fast its disk is.
    server.child.kill('SIGSTOP');
    for (const socket of sockets) socket.write(requests);
    server.child.kill('SIGCONT');
    await Promise.all(sockets.map((socket) => answered(socket, count)));
    for (const socket of sockets) socket.destroy();
  }
  for (const socket of stalled) socket.destroy();
  assert.match(await (await fetch(`http://${server.address}/metrics`)).text(), /^sidelog_memory_pauses_total [1-9]/m);
  if (!skipUnless(residentBytes(server.pid) !== null, 'the peak of memory: there is no /proc')) return;
  const peakMib = Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${server.pid}/status`, 'utf8'))![1]) / 1024;
  assert.ok(peakMib < 256, `${peakMib} MiB at the peak`);
});

test.run();
