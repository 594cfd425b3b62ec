// Questions with large answers that nobody reads, put to a server with a small heap: what a few KB of
// requests cost is bounded, and everybody else goes on.
import type { Socket } from 'node:net';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { NONE } from '../../src/wire/limits.ts';
import { From, Op } from '../../src/wire/ops.ts';
import {
  describeLogRequest, fetchRequest, findOffsetRequest, listLogsRequest, listPositionsRequest, putPositionRequest,
} from '../../src/wire/messages.ts';
import { encode, frame } from '../wire/session/support.ts';
import { endAll, memoryFolder, serve } from '../support/sidecar.ts';
import type { Server } from '../support/sidecar.ts';
import { answered, Bystander, boundedMemory, open, openSession } from './support.ts';

const test = suite('hostile/small heap');
const LOGS = 300;
const POSITIONS = 2000;
const ASKED = 1000;
/** So many answers are read in the end. */
const READ = 50;
const LONG = 'x'.repeat(190);

let server: Server;
let bystander: Bystander;

test.before(async () => {
  const dataDir = `${memoryFolder()}/data`;
  server = await serve({ dataDir });
  const client = await connect({ address: server.address });
  await client.logs.create('positions');
  await Promise.all(Array.from({ length: LOGS }, (_, i) => client.logs.create(`log-${i}-${LONG}`)));
  await client.produce('positions', { value: Buffer.alloc(10_000) });
  await client.close();
  const socket = await openSession(server);
  const stored = answered(socket, POSITIONS);
  socket.write(many(POSITIONS, Op.PUT_POSITION, (i) => encode(putPositionRequest, { log: 'positions', name: `${i}-${LONG}`, offset: 1, expected: NONE })));
  await stored;
  socket.destroy();
  // Started anew it has no log open: what is asked of one waits for that.
  assert.is(await server.end(), 0);
  server = await serve({ dataDir, env: { NODE_OPTIONS: '--max-old-space-size=48' } });
  bystander = await Bystander.arrive(server, 'bystander');
});

test.after(async () => {
  await bystander.leave();
  const isAlive = server.child.exitCode === null && server.child.signalCode === null;
  await endAll();
  assert.ok(isAlive, server.output.stderr.slice(0, 500));
});

function many(count: number, op: number, payload: (i: number) => Buffer): Buffer {
  return Buffer.concat(Array.from({ length: count }, (_, i) => frame(op, i + 2, payload(i))));
}

/** One request, read to its end. */
async function ask(op: number, payload: Buffer): Promise<void> {
  const socket = await openSession(server);
  const all = answered(socket, 1);
  socket.write(frame(op, 2, payload));
  await all;
  socket.removeAllListeners('close').destroy();
}

const list = encode(listLogsRequest, { prefix: '' });
const positions = encode(listPositionsRequest, { log: 'positions' });
const describe = encode(describeLogRequest, { log: `log-7-${LONG}` });
const find = encode(findOffsetRequest, { log: 'positions', time: 5 });
const fetch_ = encode(fetchRequest, {
  log: 'positions', from: From.EARLIEST, value: 0, positionName: '', flags: 0, minBytes: 1, maxBytes: 4 * 1024 * 1024, maxWaitMs: 0,
});

for (const [name, op, payload, connections] of [
  ['LIST_LOGS', Op.LIST_LOGS, list, 1],
  ['LIST_POSITIONS', Op.LIST_POSITIONS, positions, 1],
  ['FETCH', Op.FETCH, fetch_, 80],
  ['DESCRIBE_LOG', Op.DESCRIBE_LOG, describe, 80],
  ['FIND_OFFSET', Op.FIND_OFFSET, find, 80],
] as const) {
  test(`a thousand ${name} that nobody reads stop nobody, and are answered when somebody does`, async () => {
    const sockets: Socket[] = [];
    // Later all logs are known, and a thousand answers are made as fast as they are asked for.
    if (connections === 1) await ask(op, payload);
    // They would be 100 MB and more.
    await boundedMemory(server, connections === 1 ? 50 * 1024 * 1024 : Infinity, async () => {
      sockets.push(...await Promise.all(Array.from({ length: connections }, () => openSession(server))));
      for (const socket of sockets) socket.pause();
      const requests = many(ASKED, op, () => payload);
      for (const socket of sockets) socket.write(requests);
      for (let i = 0; i < 5; i++) await bystander.check();
    });
    const all = answered(sockets[0]!, READ);
    sockets[0]!.resume();
    await all;
    await bystander.check();
    for (const socket of sockets) socket.destroy();
  });
}

test('a thousand pages asked for in one piece over HTTP are not made', async () => {
  for (const path of ['/metrics', '/status']) {
    const socket = await open(server);
    socket.pause();
    socket.write(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`.repeat(ASKED));
    for (let i = 0; i < 3; i++) await bystander.check();
    let heard = '';
    socket.on('data', (chunk: Buffer) => (heard += chunk.toString('latin1')));
    socket.resume();
    await new Promise((done) => socket.once('close', done));
    assert.equal(heard.match(/^HTTP\/1.1 \d+/gm), ['HTTP/1.1 200', 'HTTP/1.1 503'], 'one page, and a word');
  }
});

test.run();
