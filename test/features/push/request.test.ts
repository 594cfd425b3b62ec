// The request that a job becomes, and what a response means.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { describeReports } from '../../../src/cli/status-reports.ts';
import { jobIdOf, requestOf } from '../../../src/features/push/request.ts';
import { jobErrorOf } from '../../../src/features/push/response.ts';

const test = suite('push/request');

const SETTINGS = {
  url: new URL('https://app.example/mail?v=1'),
  contentType: null,
  keptHeaders: ['x-tenant'],
};
const CREDENTIALS = { headers: {}, signingKeys: [], secrets: [] };

function jobOf({ value = 'x', key = null, headers = {}, ...rest }: Record<string, unknown> = {}) {
  const pairs = Object.entries(headers as object).map(([name, text]) => [name, Buffer.from(text)]);
  const bytes = (text: unknown): Buffer | null => (text === null ? null : Buffer.from(text as string));
  const record = {
    offset: 7,
    appendTime: 1000,
    value: bytes(value),
    key: bytes(key),
    headers: pairs,
    ...rest,
  };
  return { log: 'jobs', group: 'mail', record, attempt: 1, maxAttempts: 3 };
}

const requestFor = (record: Record<string, unknown>) => requestOf(jobOf(record), SETTINGS, CREDENTIALS);

test("a record cannot choose the path, the credentials, the id or the server's own headers", () => {
  const names = ['http-path', 'http-query', 'spool-method', 'host', 'authorization', 'webhook-id'];
  const own = [...names, 'idempotency-key', 'sidelog-attempt', 'sidelog-key', 'x-other'];
  const { path, headers } = requestFor({ headers: Object.fromEntries(own.map((name) => [name, '/mine'])) });
  assert.is(path, '/mail?v=1');
  assert.not.ok(Object.values(headers).includes('/mine'));
});

test('content type, cron headers and the headers of keepHeaders are passed on', () => {
  const kept = {
    'content-type': 'text/plain',
    'x-tenant': 'a',
    'sidelog-cron': 'nightly',
    'sidelog-cron-due': '5',
  };
  const { headers } = requestFor({ value: '{}', headers: kept });
  for (const [name, value] of Object.entries(kept)) assert.is(headers[name], value);
});

test('only a JSON object or array is labeled as JSON', () => {
  const isJson = (value: unknown): boolean =>
    requestFor({ value }).headers['content-type'] === 'application/json';
  assert.equal([' {"a":1}', '[1]', '{oops', 'hello', null].map(isJson), [true, true, false, false, false]);
});

test('a key is percent-encoded, and what HTTP cannot carry is omitted', () => {
  assert.is(requestFor({ key: 'é %\r\n' }).headers['sidelog-key'], '%C3%A9%20%25%0D%0A');
  const { headers } = requestFor({ key: 'k'.repeat(2000), headers: { 'x-tenant': 't'.repeat(9000) } });
  assert.equal([headers['sidelog-key'], headers['x-tenant']], [undefined, undefined]);
  assert.is(headers['sidelog-omitted'], 'headers, key');
});

test('the id depends on log, group, offset, append time and salt, and not on the attempt', () => {
  const job = jobOf();
  assert.is(jobIdOf({ ...job, attempt: 2 }), jobIdOf(job));
  const others = [
    { ...job, log: 'a' },
    { ...job, group: 'a' },
    jobOf({ offset: 8 }),
    jobOf({ appendTime: 1 }),
    { ...job, idSalt: 'a' },
    { ...job, idSalt: 'b' },
  ];
  assert.is(new Set([job, ...others].map(jobIdOf)).size, 7);
});

test('429 snoozes only with Retry-After, for 1 s to 1 h, and Sidelog-Job: dead overrides any status', () => {
  const verdict = (status: number, retryAfterMs: number | null, isDead = false): string => {
    const error = jobErrorOf({ status, retryAfterMs, isDead, body: null, text: () => '' });
    return error === null ? 'done' : `${error.action} ${error.delayMs ?? ''}`.trim();
  };
  assert.equal(
    [0, 5000, 1e9, null].map((ms) => verdict(429, ms)),
    ['snooze 1000', 'snooze 5000', 'snooze 3600000', 'again'],
  );
  assert.equal(
    [verdict(204, null), verdict(503, 5000), verdict(200, null, true)],
    ['done', 'again 5000', 'dead'],
  );
});

test('sidelog status explains why a push is not sending', () => {
  const counts = { openRequests: 0, done: 3, failed: 1, dead: 1, snoozed: 0, released: 8 };
  const push = {
    log: 'jobs',
    group: 'mail',
    target: 'http://app',
    state: 'unreachable',
    lastError: 'refused',
  };
  const text = describeReports({ pushes: [{ ...push, ...counts }] });
  assert.match(text, /jobs\/mail +http:\/\/app +unreachable +0 +3 +2\n/);
  assert.match(text, 'push jobs/mail: jobs wait and use no attempts: refused\n');
  assert.is(describeReports({}), '');
});

test.run();
