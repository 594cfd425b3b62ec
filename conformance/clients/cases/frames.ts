// Frames and sessions: what the client does with answers that it did not expect, PINGs, and a server that stops.
import { Skip } from '../../engine/failure.ts';
import { goawayFrame, okFrame } from '../../mock/answers.ts';
import { batchOf } from '../../wire/batch.ts';
import { tlv } from '../../wire/codec.ts';
import { FRAME_HEADER_SIZE } from '../../wire/frame.ts';
import type { Tlv } from '../../wire/layouts.ts';
import { OP_NAMES } from '../../wire/layouts.ts';
import type { ClientCase } from '../case.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { APPENDS, LOG, START_MS } from '../context.ts';
import type { Edit, Request } from '../server/request.ts';
import { editFields, refusal, withPayload } from '../server/request.ts';
import { endsConnection, fill, storedOnceOrUnknown } from './help.ts';

const define = clientArea('frames');
const defineSession = clientArea('session');
const UNKNOWN_TLVS = [tlv(0x3a3a, Buffer.from('grease')), tlv(0x6001, Buffer.alloc(0))];
/** More than the kernel's buffers hold of a connection that nobody reads. */
const LARGE_SIZE = 8 << 20;

async function appendsAndReads(t: ClientContext, edit: Edit): Promise<void> {
  t.server.on(OP_NAMES, (request) => request.serve(edit));
  await t.connectAndAppend();
  t.equal((await t.ok(t.append('second'))).offset, 1, 'the offset');
  const { records } = await t.ok(t.send('read', { log: LOG, from: 0 }));
  t.equal(
    records?.map(({ value }) => value),
    ['first', 'second'],
    'the records',
  );
  t.check(
    t.server.connections.every(({ endedBy }) => endedBy === null),
    'the connection',
    'that it goes on',
    'its end',
  );
}

const brokenAnswer = (slug: string, what: string, change: (payload: Buffer) => Buffer): ClientCase =>
  define(slug, 'TYPE-14', `The client ends the connection at an answer that is ${what}.`, async (t) => {
    await t.connectAndAppend();
    const n = t.append('x');
    const request = await t.hold(APPENDS);
    request.serve((frame) => withPayload(frame, change(frame.subarray(FRAME_HEADER_SIZE))));
    await endsConnection(t, request.connection);
    await storedOnceOrUnknown(t, n, 'x');
  });

const outOfOrder = define(
  'out-of-order',
  'FRAME-26',
  'Answers in another order reach their requests.',
  async (t) => {
    fill(t, [batchOf('a', 'b', 'c')], 'other');
    // What a library does at its first append to a log is then behind it.
    await t.connectAndAppend();
    await t.ok(t.append('first', { log: 'other' }));
    const held: Request[] = [];
    t.server.on(APPENDS, (request) => held.push(request));
    const commands = [t.append('x'), t.append('y', { log: 'other' })];
    await t.until('an append', () => held[0]);
    const second = await t.journal.within(t.patienceMs, () => held[1]);
    if (second?.connection !== held[0]!.connection) {
      throw new Skip('pipelining', 'the client has one request at a time on a connection');
    }
    for (const request of held.toReversed()) request.serve();
    const offsets = [(await t.ok(commands[0]!)).offset, (await t.ok(commands[1]!)).offset];
    t.equal(offsets, [1, 4], 'the offsets in the two logs');
  },
);

const readsWhileWriting = define(
  'reads-while-writing',
  'FRAME-29',
  'The client takes a large answer while the server does not take its large request.',
  async (t) => {
    t.server.hello.max_batch = 2 * LARGE_SIZE;
    fill(t, [batchOf('r'.repeat(LARGE_SIZE), 'small')], 'large');
    const { connection } = await t.connectAndAppend();
    if (connection.maxFrame < LARGE_SIZE + 1024)
      throw new Skip('max_frame', 'the client takes no large answer');
    const read = t.send('read', { log: 'large', from: 1 });
    const fetch = await t.hold(['FETCH', 'SUBSCRIBE'], read);
    fetch.connection.stallsAt = 32 << 10;
    const append = t.append('w'.repeat(LARGE_SIZE));
    // A busy suite needs many turns of its event loop to write the command, which is not the client's delay.
    await t.journal.within(START_MS * t.settings.scale, () => t.adapter.unsentSize === 0);
    const isBeside = (): boolean => fetch.connection.isStalled;
    await t.journal.within(t.patienceMs, () => isBeside() || t.adapter.answers.has(append));
    if (!isBeside()) throw new Skip('pipelining', 'the client sends no large request beside a read');
    fetch.serve();
    await t.until('the client to take the answer', () => fetch.connection.unsentSize === 0);
    fetch.connection.resume();
    await t.ok(append);
    t.equal((await t.ok(read)).records?.[0]?.value, 'small', 'the record');
  },
);

const pingWhileReceiving = defineSession(
  'ping-while-receiving',
  'SESS-45',
  'The client sends a PING within idle_ms while a response arrives slowly.',
  async (t) => {
    const idleMs = 8_000;
    const value = 'r'.repeat(10_000);
    t.server.hello.idle_ms = idleMs;
    fill(t, [batchOf(value)], 'slow');
    await t.connectAndAppend();
    const read = t.send('read', { log: 'slow', from: 0 });
    const fetch = await t.hold(['FETCH', 'SUBSCRIBE'], read);
    const isLater = ({ connection, receivedMs }: Request): boolean =>
      connection === fetch.connection && receivedMs > fetch.receivedMs;
    await fetch.connection.throttleDuring(() => {
      fetch.serve();
      return t.journal.until('a PING', idleMs * t.settings.scale, () =>
        t.server.requestsOf(['PING']).find(isLater),
      );
    });
    t.equal((await t.ok(read)).records?.[0]?.value, value, 'the record');
  },
);

const ping = defineSession('ping', 'SESS-6', 'The client answers PINGs, idle or waiting.', async (t) => {
  const { connection } = await t.connectAndAppend();
  const isEchoed = async (on: typeof connection, id: number, data: Buffer): Promise<void> => {
    on.ping(id, data);
    t.equal(await t.until(`the answer to PING ${id}`, () => on.pongs.get(id)), data, 'its data');
  };
  await isEchoed(connection, 7, Buffer.from('are you there'));
  const n = t.append('x');
  const request = await t.hold(APPENDS);
  // The server's ids are its own, so this one may be open the other way too.
  await isEchoed(request.connection, request.id, Buffer.alloc(64, 1));
  request.serve();
  await t.ok(n);
});

/** The client has two addresses. The node that it uses begins to stop, and refuses all from then on. */
async function stopFirstNode(t: ClientContext): Promise<Request['connection']> {
  const { connection } = await t.connectAndAppend({
    addresses: [await t.server.addNode(), await t.server.addNode()],
  });
  t.server.stopListening(connection.node);
  return connection;
}

export const frameCases = [
  define('unknown-flags', 'TYPE-13', "Unknown bits in an answer's flags change nothing.", (t) =>
    appendsAndReads(
      t,
      editFields(({ flags }) => (typeof flags === 'number' ? { flags: flags | 0xf0 } : {})),
    ),
  ),
  define('unknown-tlvs', 'TYPE-24', 'Unknown TLVs in answers change nothing.', (t) =>
    appendsAndReads(
      t,
      editFields(({ ext }, op) => (op === 'PING' ? {} : { ext: [...UNKNOWN_TLVS, ...(ext as Tlv[])] })),
    ),
  ),
  brokenAnswer('short-answer', 'a byte short', (payload) => payload.subarray(0, -1)),
  brokenAnswer('long-answer', 'a byte too long', (payload) => Buffer.concat([payload, Buffer.alloc(1)])),
  outOfOrder,
  define('unknown-id', 'FRAME-27', 'The client ends the connection at an answer to nothing.', async (t) => {
    await t.connectAndAppend();
    t.append('x');
    const request = await t.hold(APPENDS);
    request.connection.send(okFrame(request.op, (request.id + 0x4000_0000) >>> 0, {}));
    request.serve();
    await endsConnection(t, request.connection);
  }),
  readsWhileWriting,
  ping,
  pingWhileReceiving,
  defineSession(
    'goaway',
    'SESS-23',
    'After GOAWAY the client takes its answer, and goes elsewhere.',
    async (t) => {
      await stopFirstNode(t);
      const n = t.append('x');
      const request = await t.hold(APPENDS);
      request.connection.send(goawayFrame('SHUTTING_DOWN', 'by the script', 600_000));
      request.serve();
      await t.ok(n);
      const next = t.append('y');
      const elsewhere = await t.hold(APPENDS);
      t.check(elsewhere.connection !== request.connection, 'the next append', 'another node', 'the same');
      elsewhere.serve();
      t.equal((await t.ok(next)).offset, 2, 'its offset');
    },
  ),
  defineSession(
    'shutting-down',
    'SESS-23',
    'After the answer SHUTTING_DOWN the client goes elsewhere.',
    async (t) => {
      const { node } = await stopFirstNode(t);
      t.server.on(APPENDS, (request) => {
        if (request.connection.node === node) request.refuse(refusal('SHUTTING_DOWN'));
        else request.serve();
      });
      // The library may leave the repeat to its caller.
      if ((await t.answer(t.append('x'))).error !== undefined) await t.ok(t.append('x'));
      t.equal(t.server.values(LOG), ['first', 'x'], 'the log');
    },
  ),
];
