// One queue with the same tasks in TypeScript and in Python (peer.py).
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import * as assert from 'uvu/assert';
import { JobError } from '../../../../src/client/client.ts';
import { start } from '../queues.ts';

export const VALUES = [
  'é🚚\u2028\0"',
  '\ud800',
  2 ** 53 - 1,
  -0.1,
  1e300,
  null,
  false,
  0,
  '',
  { ключ: [null] },
];
export const OPTIONS = { key: 'société 🚚', headers: { note: 'é' } };

/** Returns a function that calls peer.py, with the library of the given checkout. */
export function pythonPeer(address: string, checkout = '.') {
  const env = {
    PATH: process.env.PATH,
    PYTHONPATH: resolve(checkout, 'clients/python'),
    SIDELOG_TO: address,
  };
  return async (name, ...args) => {
    const command = ['-B', 'test/client/tasks/languages/peer.py', 'shared', name, JSON.stringify(args)];
    return JSON.parse((await promisify(execFile)('python3', command, { env, timeout: 120_000 })).stdout);
  };
}

export async function startBoth(options = {}) {
  const { server, client, queue: open } = await start(options);
  const python = pythonPeer(server.address);
  const queue = open('shared');
  const echo = queue.task('echo', (value) => value);
  const relay = queue.task('relay', async (value, job) => {
    // A value outside the steps makes the retry reset the output, and copy the values of the other language.
    await job.emit('start');
    const { key, ...stored } = await job.step('étape 🚚', async ({ idempotencyKey }) => {
      await job.step('inner', () => job.emit('typescript'));
      await job.emit(value);
      return { by: 'typescript', value, key: idempotencyKey };
    });
    await job.step('no value', () => assert.is(stored.by, 'typescript'));
    if (stored.by === 'typescript') throw new JobError('the other language continues', { action: 'dead' });
    assert.type(key, 'string');
    return { ...stored, id: job.id, tenant: job.key, headers: { note: job.headers.note } };
  });
  return { client, queue, echo, relay, python };
}
