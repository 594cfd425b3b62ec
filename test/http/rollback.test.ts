// HTTP readers after a log has lost its end, and new records have reused the offsets.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withClient } from '../support/clients.ts';
import { LOSSES, type RollingLog } from '../support/rollback.ts';
import { endAll, serve } from '../support/sidecar.ts';

const test = suite('http/rollback');

test.after.each(endAll);

function send(log: RollingLog, path: string, init: RequestInit = {}): Promise<Response> {
  return fetch(`http://${log.address}/v1/${path}`, {
    ...init,
    headers: { Connection: 'close', ...init.headers },
  });
}

function post(log: RollingLog, headers): Promise<Response> {
  return send(log, 'stream/clicks', {
    method: 'POST',
    body: 'one',
    headers: { 'Content-Type': 'text/plain', ...headers },
  });
}

/** Adds a test for each way in which a log can lose its end. */
function testLosses(name: string, check: (log: RollingLog) => Promise<void>): void {
  for (const [loss, start] of LOSSES) test(`${name} (${loss})`, async () => check(await start()));
}

async function assertChanged(pending: Promise<Response>): Promise<void> {
  const response = await pending;
  assert.is(response.status, 410, response.url);
  if (response.url.includes('/logs/')) assert.is((await response.json()).code, 'LOG_CHANGED');
}

async function offsetOf(pending: Promise<Response>): Promise<string> {
  return (await pending).headers.get('Stream-Next-Offset') ?? 'none';
}

testLosses(
  'a poll, a scan and a position that name the last term get 410, unless their record was kept',
  async (log) => {
    const read = async (query: string) => (await send(log, `logs/clicks/records?${query}`)).json();
    const pages = await Promise.all(['', 'from=next', 'scan=true&key=kept'].map(read));
    const kept = await read('limit=1');
    await log.rollBack();
    for (const { nextOffset: offset, lastTerm: prevTerm } of pages) {
      const from = `from=${offset}&prevTerm=${prevTerm}`;
      await assertChanged(send(log, `logs/clicks/records?${from}`));
      await assertChanged(send(log, `logs/clicks/records?${from}&scan=true&key=kept`));
      const body = JSON.stringify({ offset, prevTerm });
      await assertChanged(send(log, 'logs/clicks/positions/reader', { method: 'PUT', body }));
    }
    assert.is((await read(`from=${kept.nextOffset}&prevTerm=${kept.lastTerm}`)).records.length, 6);
    assert.is(await log.position('reader'), null);
    const body = JSON.stringify({ offset: kept.nextOffset, prevTerm: kept.lastTerm });
    assert.is((await send(log, 'logs/clicks/positions/reader', { method: 'PUT', body })).status, 200);
    assert.is((await send(log, 'logs/clicks/records?prevTerm=1')).status, 400);
  },
);

testLosses("a stream's offset after lost records gets 410, wherever it came from", async (log) => {
  const headers = { 'Content-Type': 'text/plain' };
  const offset = await offsetOf(send(log, 'stream/clicks', { method: 'POST', body: 'lost4', headers }));
  assert.is(await offsetOf(send(log, 'stream/clicks', { method: 'HEAD' })), offset);
  for (const start of ['-1', 'now', offset])
    assert.is(await offsetOf(send(log, `stream/clicks?offset=${start}`)), offset);
  let events = '';
  for await (const bytes of (await send(log, 'stream/clicks?offset=-1&live=sse')).body ?? []) {
    events += Buffer.from(bytes);
    if (events.includes('upToDate')) break;
  }
  assert.equal([...new Set([...events.matchAll(/^id: ?(.*)$/gm)].map(([, id]) => id))], [offset]);

  await log.rollBack();
  for (const live of ['', '&live=long-poll', '&live=sse'])
    await assertChanged(send(log, `stream/clicks?offset=${offset}${live}`));
  await assertChanged(
    send(log, 'stream/clicks?offset=-1&live=sse', { headers: { 'Last-Event-ID': offset } }),
  );
  const end = await offsetOf(send(log, 'stream/clicks?offset=-1'));
  const expected = { ...headers, 'Stream-Expected-Offset': end };
  assert.is(
    (await send(log, 'stream/clicks', { method: 'POST', body: 'new7', headers: expected })).status,
    204,
  );
  assert.match(await (await send(log, `stream/clicks?offset=${end}`)).text(), /^new7\n?$/);
});

testLosses('an empty read returns the offset that it was given, even after a trim', async (log) => {
  const offset = await offsetOf(send(log, 'stream/clicks?offset=-1'));
  await withClient(log.address, (client) => client.logs.trim('clicks', 4));
  assert.is(await offsetOf(send(log, `stream/clicks?offset=${offset}`)), offset);
});

testLosses(
  'GET, HEAD and POST give the same offset for the end of a trimmed log, also after a restart',
  async (log) => {
    const head = () => offsetOf(send(log, 'stream/clicks', { method: 'HEAD' }));
    const offset = await offsetOf(post(log, { 'Idempotency-Key': 'once' }));
    assert.is(await head(), offset);
    assert.is(await offsetOf(post(log, { 'Idempotency-Key': 'once' })), offset);
    await withClient(log.address, (client) => client.logs.trim('clicks', 5));
    assert.is(await head(), offset);
    for (const start of ['-1', 'now'])
      assert.is(await offsetOf(send(log, `stream/clicks?offset=${start}`)), offset);
    const { dataDir, address } = log.server;
    await log.server.end();
    log.server = await serve({ dataDir, listen: address });
    assert.is(await offsetOf(send(log, `stream/clicks?offset=${offset}`)), await head());
    assert.is((await post(log, { 'Stream-Expected-Offset': offset })).status, 204);
  },
);

testLosses(
  'a condition fails if a rollback has replaced the last record, although the log has the same end',
  async (log) => {
    const { headers } = await send(log, 'stream/clicks', { method: 'HEAD' });
    const [offset, tag] = [headers.get('Stream-Next-Offset'), headers.get('ETag')];
    await log.rollBack(['new1', 'new2', 'new3']);
    for (const key of [{}, { 'Idempotency-Key': 'once' }]) {
      const refusal = await post(log, { 'Stream-Expected-Offset': offset, ...key });
      assert.is(refusal.status, 409);
      assert.is((await post(log, { 'If-Match': tag, ...key })).status, 412);
    }
    assert.is(
      (await send(log, 'stream/clicks', { method: 'HEAD', headers: { 'If-None-Match': tag } })).status,
      200,
    );
    const current = (await send(log, 'stream/clicks', { method: 'HEAD' })).headers;
    assert.match(current.get('Stream-Next-Offset'), /_0+4_/);
    assert.is((await post(log, { 'If-Match': current.get('ETag') })).status, 204);
  },
);

test.run();
