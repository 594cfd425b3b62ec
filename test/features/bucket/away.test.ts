// The errors that clients get while the bucket refuses writes. The test waits for the real ten-second limit.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { S3Mock } from '../../support/s3-mock.ts';
import { endAll, run, until } from '../../support/sidecar.ts';
import { Prefix, post } from './processes.ts';

const test = suite('a bucket that refuses writes');
const CAUSE = 'the bucket has not stored the last writes';
let mock: S3Mock;

test.before(async () => {
  mock = await S3Mock.start();
});
test.after(async () => {
  await endAll();
  mock.close();
});

test('HTTP appends and `sidelog produce` name the bucket as the cause of their failure', async () => {
  const server = await new Prefix(mock, 'shop').serve();
  const base = `http://${server.address}`;
  assert.is((await post(server, 'default', 'stored')).status, 200);
  mock.fault = () => ({ status: 403, code: 'AccessDenied' });
  const waiting = post(server, 'default', 'waits').catch(() => null);
  const produced = run(['produce', 'default', 'waits too', '--timeout', '2s', '--to', server.address]);
  await until(async () => (await fetch(`${base}/readyz`)).status === 503, 30_000);
  // A log notices the outage at its next tick. Until then it accepts appends, which wait like the two above.
  await until(async () => {
    const request = { method: 'POST', body: 'waits perhaps', signal: AbortSignal.timeout(500) };
    return (await fetch(`${base}/v1/stream/default`, request).catch(() => null)) !== null;
  });

  const answers = [
    await post(server, 'default', 'refused'),
    await fetch(`${base}/v1/stream/default`, { method: 'POST', body: 'refused' }),
  ];
  for (const answer of answers) {
    assert.is(answer.status, 503);
    assert.match(await answer.text(), CAUSE);
  }
  assert.match(
    (await produced).stderr,
    /acks wait for the bucket: .*403 AccessDenied|the bucket has not stored/,
  );
  await server.end('SIGKILL');
  await waiting;
});

test.run();
