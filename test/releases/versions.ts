// What needs a higher active version, and how a release is turned away from a directory that has one.
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import * as assert from 'uvu/assert';
import { run } from '../support/sidecar.ts';
import { current, withClient } from './release.ts';

export async function activeVersionAt(address) {
  return (await (await fetch(`http://${address}/status`)).json()).activeVersion;
}

export function upgrade(address, ...more) {
  return run(['upgrade', 'finalize', '--to', address, ...more]);
}

export async function checkNotUpgraded(release, address) {
  assert.is(await activeVersionAt(address), release.activeVersion);
}

/** Makes the log `jobs` with a cursor at 2, and a group that has done one of two records. */
export function writeNewState(address) {
  return withClient(current, address, async (client) => {
    await client.logs.create('jobs');
    await client.groups.create('jobs', 'mail', { from: 'earliest' });
    await client.origins.append('jobs', [{ value: 'a' }, { value: 'b' }], {
      origin: 'edge',
      expected: null,
      next: 2,
    });
    const [{ token }] = await client.claim('jobs', 'mail');
    await client.settle('jobs', 'mail', { token });
  });
}

export function checkNewState(address) {
  return withClient(current, address, async (client) => {
    assert.is((await client.origins.get('jobs', 'edge')).next, 2);
    const { done, backlog } = await client.groups.describe('jobs', 'mail');
    assert.equal([done, backlog], [1, 1]);
  });
}

function digestOf(folder) {
  const digest = createHash('sha256');
  for (const name of readdirSync(folder, { recursive: true }).sort()) {
    const path = join(folder, name);
    if (!name.startsWith('lock') && statSync(path).isFile()) digest.update(name).update(readFileSync(path));
  }
  return digest.digest('hex');
}

/** The release says what to do, and changes no file. `commands` are tried besides `serve`. */
export async function checkTurnedAway({ program }, dataDir, commands = []) {
  const before = digestOf(dataDir);
  for (const command of [['serve', '--listen', '127.0.0.1:0'], ...commands]) {
    const { code, stdout, stderr } = await run([...command, '--data-dir', dataDir], { program });
    assert.ok(code > 0, `${command} ended with ${code}`);
    assert.match(stdout + stderr, 'use a newer sidelog', `${command}: ${stdout}${stderr}`);
    assert.is(digestOf(dataDir), before, `${command} has changed a file`);
  }
}
