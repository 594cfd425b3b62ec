// The client against the mock: the four calls, and answers that must never pass for a success or an absence.
import { readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { openStore } from '../../../../src/features/bucket/stores/s3/open.ts';
import type { ClosableStore } from '../../../../src/features/bucket/stores/http/store.ts';
import { AUTHORITY, Pki, SERVER } from '../../../support/authority.ts';
import { type Fault, S3Mock } from '../../../support/s3-mock.ts';
import { hasProgram, skipUnless } from '../../../support/sidecar.ts';
import { checkContract, failureOf, keysOf, ODD_PREFIX } from './contract.ts';

const test = suite('features/bucket/stores/store');
const BYTES = Buffer.from('some bytes');

let mock: S3Mock;
let store: ClosableStore;

test.before.each(async () => {
  mock = await S3Mock.start();
  store = openStore(mock.url('shop'), mock.env);
});

test.after.each(() => {
  store.close();
  mock.close();
});

const calls = () => [store.create('a', BYTES), store.get('a'), store.list(''), store.delete('a')];

test('objects are created once, read, listed and deleted, under any prefix', async () => {
  mock.objects.set('shopping/other', { bytes: BYTES, modifiedMs: 0 });
  assert.is(store.dateMs(), null);
  await checkContract(store);
  await checkContract(openStore(mock.url(ODD_PREFIX), mock.env));
  assert.equal(mock.keysUnder(''), [`${ODD_PREFIX}/packs/1`, 'shop/packs/1', 'shopping/other']);
});

test('a listing has all pages, or fails', async () => {
  const keys = Array.from({ length: 10 }, (_, i) => `packs/${i}`);
  for (const key of [...keys, 'packs/']) await store.create(key, BYTES);
  mock.pageSize = 3;
  assert.equal(await keysOf(store, 'packs/'), keys);
  assert.equal(await keysOf(store, 'packs/', 'packs/2'), keys.slice(3));
  let pages = 0;
  mock.fault = () => (++pages === 3 ? { status: 500 } : undefined);
  assert.is((await failureOf(store.list('packs/'))).failure, 'unknown');
});

test('no failure passes for an absent object, an empty listing or a write', async () => {
  const faults: [Fault, string][] = [
    ['reset', 'unknown'],
    ['lose-answer', 'unknown'],
    [{ status: 500, code: 'InternalError' }, 'unknown'],
    [{ status: 409, code: 'ConditionalRequestConflict' }, 'unknown'],
    [{ status: 400, code: 'RequestTimeout' }, 'unknown'],
    [{ status: 403, code: 'AccessDenied' }, 'refused'],
    [{ status: 404, code: 'NoSuchBucket' }, 'refused'],
    [{ status: 404, body: '<html>Not Found</html>' }, 'refused'],
    [{ status: 501, code: 'NotImplemented' }, 'refused'],
    [{ status: 307, headers: { location: '/acme/elsewhere' } }, 'refused'],
  ];
  for (const [fault, failure] of faults) {
    mock.fault = () => fault;
    mock.requests.length = 0;
    const errors = await Promise.all(calls().map(failureOf));
    assert.equal([...new Set(errors.map((error) => error.failure))], [failure], JSON.stringify(fault));
    assert.is(mock.requests.length, 4, 'nothing is sent twice');
  }
});

test("a 200 that is not the store's, or that breaks off, is no answer", async () => {
  await store.create('a', BYTES);
  const listing = (inner: string) => `<ListBucketResult>${inner}</ListBucketResult>`;
  const complete = '<IsTruncated>false</IsTruncated>';
  const entry = '<Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified>';
  const bodies = [
    '<html>Please log in</html>',
    listing(''),
    listing('<IsTruncated>true</IsTruncated>'),
    listing(complete).slice(0, -3),
    listing(`${complete}<Contents><Key>shop/a</Key></Contents>`),
    listing(`${complete}<Contents><Key>other/a</Key>${entry}</Contents>`),
  ];
  for (const fault of ['cut' as const, ...bodies.map((body) => ({ status: 200, body }))]) {
    mock.fault = () => fault;
    await Promise.all([store.get('a'), store.list('')].map(failureOf));
  }
  await failureOf(store.create('b', BYTES));
  mock.fault = () => ({ status: 403, body: Buffer.alloc(2 << 20) });
  assert.match((await failureOf(store.delete('a'))).message, 'the response has over 1048576 bytes');
});

test('a listing that never ends is given up', async () => {
  const more = '<IsTruncated>true</IsTruncated><NextContinuationToken>x</NextContinuationToken>';
  mock.fault = () => ({ status: 200, body: `<ListBucketResult>${more}</ListBucketResult>` });
  assert.match((await failureOf(store.list(''))).message, 'repeats a continuation token');
});

test('a store that hangs meets the timeout, and closing ends what is under way', async () => {
  mock.fault = () => 'hang';
  const impatient = openStore(mock.url('shop'), mock.env, { timeoutMs: 50 });
  assert.match((await failureOf(impatient.get('a'))).message, /^GET s3:\/\/acme\/shop\/a at .* within 50ms/);
  const hanging = Promise.all(calls().map(failureOf));
  await mock.until(() => mock.requests.some(({ method }) => method === 'PUT'));
  store.close();
  await hanging;
  assert.match((await failureOf(store.get('a'))).message, 'canceled');
});

test('after a slow-down all requests wait as long as it asks', async () => {
  store = openStore(mock.url('shop'), mock.env, { throttleRetryMs: 0 });
  mock.fault = () => ({ status: 503, code: 'SlowDown', headers: { 'retry-after': '0.3' } });
  const startMs = performance.now();
  assert.is((await failureOf(store.create('a', BYTES))).failure, 'unknown');
  mock.fault = () => undefined;
  await Promise.race([store.get('b'), store.list('')]);
  assert.ok(performance.now() - startMs > 290);
});

test("a wrong clock is corrected by the store's, also when that jumps", async () => {
  for (const aheadMs of [3_600_000, -86_400_000]) {
    mock.clockAheadMs = aheadMs;
    assert.is(await store.create(`at${aheadMs}`, BYTES), 'created');
    assert.ok(Math.abs(store.dateMs()! - mock.nowMs) < 30_000);
  }
});

test('a refusal says what helps, and none of the secrets that it echoes', async () => {
  const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret } = mock.env;
  const token = 'Zq8wXk3JvB7/ty+Lm2';
  mock.keys.set(id!, { secret: secret!, token });
  const withToken = openStore(mock.url('shop'), { ...mock.env, AWS_SESSION_TOKEN: token });
  const said = `<Message>${id} ${encodeURIComponent(secret!)}\n\x1b[31m${token}</Message>`;
  const body = `<Error><Code>AccessDenied</Code>${said}<CanonicalRequest>signed</CanonicalRequest></Error>`;
  mock.fault = () => ({ status: 403, body });
  const { message } = await failureOf(withToken.get('a'));
  assert.match(
    message,
    /^GET s3:\/\/acme\/shop\/a: 403 AccessDenied: \[hidden\].*s3:ListBucket on the whole bucket$/,
  );
  for (const shown of [id!, 'Key0123', 'Zq8wXk', '\x1b', 'signed']) assert.not.match(message, shown);
  mock.fault = () => ({ status: 301, headers: { 'x-amz-bucket-region': 'eu-west-3' } });
  assert.match((await failureOf(withToken.get('a'))).message, 'set AWS_REGION=eu-west-3');
});

test('over TLS the certificate is checked, and the host style works', async () => {
  if (!skipUnless(hasProgram('openssl'), 'it needs openssl')) return;
  const pki = new Pki();
  pki.issue('ca', 'ca', AUTHORITY);
  pki.issue('store', 'ca', `${SERVER},DNS:acme.localhost`);
  const [cert, key] = ['pem', 'key'].map((end) => readFileSync(pki.path(`store.${end}`), 'utf8'));
  const secured = await S3Mock.start({ cert: cert!, key: key! });
  assert.match((await failureOf(openStore(secured.url('x'), secured.env).list(''))).message, 'AWS_CA_BUNDLE');
  const env = {
    ...secured.env,
    AWS_CA_BUNDLE: pki.path('ca.pem'),
    AWS_ENDPOINT_URL: `https://localhost:${secured.port}`,
    AWS_S3_ADDRESSING_STYLE: 'virtual',
  };
  await checkContract(openStore(secured.url('x'), env, { lookUp: async () => ['127.0.0.1'] }));
  assert.is(secured.requests[0]!.headers.host, `acme.localhost:${secured.port}`);
  secured.close();
});

test.run();
