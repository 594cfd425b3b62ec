// A line of the audit log says which group, job or scheduled record a request was about, and what it did.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { serve } from '../support/in-process.ts';
import { endAll, temporaryFolder } from '../support/sidecar.ts';

const test = suite('access/audit-fields');
test.after.each(endAll);

type Step = readonly [method: string, path: string, status: number, body?: object];

/** Sends the requests as a client with these permissions, and returns the audit lines about the log. */
async function auditOf(permissions: string[], steps: Step[]): Promise<object[]> {
  const folder = temporaryFolder();
  const [policy, audit] = [join(folder, 'policy'), join(folder, 'audit')];
  writeFileSync(policy, permissions.map((permission) => `p, local, *, ${permission}\n`).join(''));
  const server = await serve({ args: ['--policy', policy, '--audit-log', audit] });
  for (const [method, path, status, body] of steps) {
    const headers = body && { 'Content-Type': 'application/json' };
    const url = `http://${server.address}/v1/logs/default/${path}`;
    const response = await fetch(url, { method, headers, body: JSON.stringify(body) });
    assert.is(response.status, status, `${method} ${path}: ${await response.text()}`);
  }
  await server.end();
  const lines = readFileSync(audit, 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  return lines
    .filter(({ log }) => log === 'default')
    .map(({ time, subject, mechanism, from, log, ...rest }) => rest);
}

test('an allowed change names its group, job and action', async () => {
  const lines = await auditOf(
    ['admin', 'produce', 'consume'],
    [
      ['PUT', 'groups/mail', 201, {}],
      ['POST', 'records', 200, { value: 1 }],
      ['POST', 'groups/mail/jobs/0/cancel', 204],
      ['PATCH', 'groups/mail', 200, { paused: true, maxAttempts: 3 }],
      ['POST', 'groups/mail/purge', 200],
      ['DELETE', 'scheduled', 200],
    ],
  );
  const event = 'allowed';
  assert.equal(lines, [
    { event, op: 'CREATE_GROUP', group: 'mail' },
    { event, op: 'CHANGE_JOB', group: 'mail', job: 0, action: 'cancel' },
    { event, op: 'ALTER_GROUP', group: 'mail', action: 'pause', settings: 'maxAttempts,paused' },
    { event, op: 'PURGE_GROUP', group: 'mail' },
    { event, op: 'CANCEL_SCHEDULED', action: 'cancel', ids: 'all' },
  ]);
});

test('refusals for different jobs are not counted as repeats of each other', async () => {
  const retry: Step = ['POST', 'groups/mail/jobs/7/retry', 403];
  const lines = await auditOf(['consume'], [retry, retry, ['POST', 'groups/mail/jobs/8/discard', 403]]);
  const refused = { event: 'refused', op: 'CHANGE_JOB', group: 'mail' };
  assert.equal(lines, [
    { ...refused, job: 7, action: 'retry' },
    { ...refused, job: 8, action: 'discard' },
    { ...refused, job: 7, action: 'retry', repeated: 1 },
  ]);
});

test.run();
