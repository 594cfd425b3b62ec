// Trace headers inside JSON records do not count in the fingerprint of an Idempotency-Key.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { current, isLatest, testEachRelease } from '../releases/release.ts';
import { serve } from '../support/in-process.ts';
import { endAll } from '../support/sidecar.ts';
import { send } from './support.ts';

const test = suite('http/trace-fingerprint');
const QUERIES = ['', '?after=1h'];

test.after.each(endAll);

/** Returns `duplicate`, or the error code. */
async function append({ address }, query, headers) {
  const url = `http://${address}/v1/logs/default/records${query}`;
  const { json } = await send(url, 'POST', { value: 'v', headers }, { 'Idempotency-Key': `key${query}` });
  return json.duplicate ?? json.code;
}

test('a repeat with another trace or without one is a duplicate, but another header is refused', async () => {
  const server = await serve();
  for (const query of QUERIES) {
    assert.is(await append(server, query, { traceparent: 'one' }), false);
    assert.is(await append(server, query, { traceparent: 'two', Baggage: 'b' }), true);
    assert.is(await append(server, query, undefined), true);
    assert.is(await append(server, query, { traceparent: 'one', task: 't' }), 'IDEMPOTENCY_KEY_REUSED');
  }
});

testEachRelease(
  test,
  'a traced request that the release stored is a duplicate after the upgrade',
  async ({ program }) => {
    const old = await serve({ program });
    for (const query of QUERIES) assert.is(await append(old, query, { traceparent: 'one' }), false);
    await old.end();
    const server = await serve({ program: current.program, dataDir: old.dataDir });
    for (const query of QUERIES) assert.is(await append(server, query, { traceparent: 'one' }), true);
  },
  isLatest,
);

test.run();
