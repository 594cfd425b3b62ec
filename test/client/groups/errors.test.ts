// What a dead letter is told of a failure.
import { spawnSync } from 'node:child_process';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { stderrSummary } from '../../../src/cli/groups/stderr-summary.ts';
import { JobError } from '../../../src/client/client.ts';
import { errorText, failureText } from '../../../src/client/groups/error-text.ts';
import { shortError } from '../../../src/wire/groups/described-groups.ts';

const test = suite('client/groups/errors');

test('an error is told with its code, its members and its causes', () => {
  const refused = Object.assign(new Error('no route'), { code: 'EHOSTUNREACH' });
  const error = new TypeError('fetch failed', { cause: new AggregateError([refused, 'timeout']) });
  assert.is(
    errorText(new JobError('no mail', { cause: error })),
    'no mail; caused by TypeError: fetch failed; caused by AggregateError [Error: no route (EHOSTUNREACH); timeout]',
  );
  assert.is(errorText({ code: 'CARD_DECLINED' }), "{ code: 'CARD_DECLINED' }");
});

test('a cycle of causes ends, and a getter that throws does no harm', () => {
  const cycle = new Error('a');
  cycle.cause = cycle;
  assert.is(errorText(cycle), 'Error: a; caused by …');
  const hostile = Object.defineProperty(new Error(), 'message', { get: () => assert.unreachable() });
  assert.match(errorText(hostile), 'has no text');
});

test('a failure has its message first, then whole frames within 1,024 bytes', () => {
  const lookUpCustomer = (message) => new Error(message);
  assert.match(failureText(lookUpCustomer('no customer')), /^Error: no customer\n +at lookUpCustomer /);
  const long = failureText(lookUpCustomer('é'.repeat(5_000)));
  assert.ok(Buffer.byteLength(long) <= 1_024);
  assert.match(long, /^Error: é.*é\n +at lookUpCustomer .*\d\)?$/s);
  assert.is(failureText('plain'), 'plain');
  assert.is(failureText(new JobError('no mail')), 'no mail');
  assert.match(
    failureText(new JobError('no mail', { cause: lookUpCustomer('x') })),
    /^no mail; .*\n +at lookUpCustomer /,
  );
});

test('of a long stderr the error stays, and the frames go', () => {
  // Node 22 and later collapse repeated frames, so each call has its own position.
  const fail = "throw new Error(['no', 'mailbox'].join(' '));";
  const calls = `${'(() => {\n'.repeat(80)}${fail}${'\n})()'.repeat(80)}`;
  const script = `Error.stackTraceLimit = 100; console.error('starting'); ${calls}`;
  const { stderr } = spawnSync(process.execPath, ['-e', script], { encoding: 'utf8' });
  assert.ok(stderr.length > 1_024);
  assert.match(shortError(stderrSummary(stderr)), /^starting\n.*Error: no mailbox\nNode\.js/s);
  assert.is(stderrSummary('a\n\n  b\r\n'), 'a\n  b');
});

test.run();
